/** The maintenance section of `status`: the next step, and when a member will reach its quota. */
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { abortAfter, isTimeUp } from '../util/timeouts.ts';
import { policyOf, previewMaintenance } from './maintain.ts';
import { forecast, type SizeSample, soonest } from './planner/forecast.ts';
import { type AlertedMember, alertedMembers } from './planner/defragmentation.ts';
import { recoveryAdviceOf } from './planner/plan.ts';
import type { MemberState, Plan } from './planner/types.ts';
import { samplesFile } from './samples.ts';
import type { Samples, Observation } from './types.ts';
import type { Prefetched } from './resources.ts';

export interface MaintenanceReport {
  readonly observation: Observation;
  readonly plan: Plan;
  /** Whether the daemon runs maintenance automatically. */
  readonly enabled: boolean;
  readonly window?: ClusterConfig['maintenance']['window'];
  /** The samples taken by a daemon on this host. */
  readonly samples: Samples;
  /** The members for which etcd's own fragmentation alert fires. */
  readonly fragmented?: readonly AlertedMember[];
  /** Why NOSPACE only needs to be disarmed. Undefined if it is not active, or if more must be done. */
  readonly disarmOnly?: string | undefined;
}

/** The quota forecast for the member that will reach its quota first. */
export interface QuotaForecast {
  readonly member: string;
  /** Negative if the database shrinks. */
  readonly bytesPerDay: number;
  /** Undefined if the database is not growing. */
  readonly reachedMs: number | undefined;
  readonly from: 'samples' | 'backups';
}

const PLAN_TIMEOUT_MS = 30_000;

/** @throws WardenError when no member responds in time */
export async function reportMaintenance(cluster: ClusterConfig, context: JobContext, prefetched: Prefetched): Promise<MaintenanceReport> {
  const signal = abortAfter(PLAN_TIMEOUT_MS, context.signal);
  // The caller reads the stores concurrently and shows that progress instead.
  const quiet: JobContext = { ...context, signal, progress: () => undefined };
  try {
    const [{ observation, plan }, samples] = await Promise.all([
      previewMaintenance({ cluster: cluster.name, work: { kind: 'routine' }, elected: false }, quiet, prefetched),
      samplesFile(context.config.stateDir, cluster.name).read(),
    ]);
    const policy = policyOf(cluster.maintenance, false);
    const fragmented = alertedMembers(observation.state, policy);
    const recovery = recoveryAdviceOf(observation.state, policyOf(cluster.maintenance, true));
    const disarmOnly = recovery.kind === 'command' ? recovery.disarmOnly : undefined;
    const { enabled, window } = cluster.maintenance;
    return { observation, plan, enabled, window, samples, fragmented, disarmOnly };
  } catch (error) {
    context.signal.throwIfAborted();
    if (!isTimeUp(signal)) throw error;
    throw new WardenError('timeout', `planning did not finish within ${PLAN_TIMEOUT_MS / 1000} s`, { cause: error });
  }
}

/** Backups are less frequent than samples, and a forecast needs six of them. */
const BACKUP_FORECAST_WINDOW_MS = 30 * 24 * 3_600_000;

/**
 * @param catalog if there are no samples, backup sizes show the growth
 * @returns undefined if there are too few samples and too few backups
 */
export function quotaForecastOf(
  { observation, samples }: MaintenanceReport,
  catalog: Pick<Catalog, 'backups'> | undefined,
  nowMs: number,
): QuotaForecast | undefined {
  const { clusterId, members } = observation.state;
  const sizes = samples.clusterId === clusterId ? samples.sizes : [];
  const backups = (catalog?.backups ?? [])
    .filter(({ manifest }) => manifest.clusterId === clusterId)
    .map(({ timeMs, manifest }): SizeSample => ({ timeMs, dbSize: manifest.plain.bytes }));
  const forecastFrom = (
    from: QuotaForecast['from'],
    sizesOf: (member: MemberState) => readonly SizeSample[],
    windowMs?: number,
  ): QuotaForecast | undefined =>
    soonest(
      members
        .filter(({ voter, reachable }) => voter && reachable)
        .flatMap((member): QuotaForecast[] => {
          const found = forecast(sizesOf(member), member.quota.bytes, nowMs, windowMs);
          return found === undefined ? [] : [{ member: member.name, bytesPerDay: found.bytesPerDay, reachedMs: found.reachedMs, from }];
        }),
    );
  return (
    forecastFrom('samples', ({ id, name }) => sizes.filter(({ member }) => member === id || member === name)) ??
    forecastFrom('backups', () => backups, BACKUP_FORECAST_WINDOW_MS)
  );
}
