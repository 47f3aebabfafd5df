/** The maintenance section of `status`: the next step, and when a member will reach its quota. */
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { type Known, previewMaintenance } from './maintain.ts';
import { forecast, type SizeSample, soonest } from './planner/forecast.ts';
import type { MemberState, Plan } from './planner/types.ts';
import { samplesFile } from './samples.ts';
import type { Samples, Sight } from './types.ts';

export interface MaintenanceReport {
  readonly sight: Sight;
  readonly plan: Plan;
  /** Whether the daemon runs maintenance automatically. */
  readonly enabled: boolean;
  /** The samples taken by a daemon on this host. */
  readonly samples: Samples;
}

/** The quota forecast for the member that will reach its quota first. */
export interface Outlook {
  readonly member: string;
  /** Negative if the database shrinks. */
  readonly bytesPerDay: number;
  /** Undefined if the database is not growing. */
  readonly reachedMs: number | undefined;
  readonly from: 'samples' | 'backups';
}

const LONGEST_MS = 30_000;

/** @throws WardenError when no member responds in time */
export async function reportMaintenance(cluster: ClusterConfig, context: JobContext, known: Known): Promise<MaintenanceReport> {
  const late = AbortSignal.timeout(LONGEST_MS);
  const signal = AbortSignal.any([context.signal, late]);
  // The caller reads the stores concurrently and shows that progress instead.
  const quiet: JobContext = { ...context, signal, progress: () => undefined };
  try {
    const [{ sight, plan }, samples] = await Promise.all([
      previewMaintenance({ cluster: cluster.name, work: { kind: 'routine' }, elected: false }, quiet, known),
      samplesFile(context.config.stateDir, cluster.name).read(),
    ]);
    return { sight, plan, enabled: cluster.maintenance.enabled, samples };
  } catch (error) {
    context.signal.throwIfAborted();
    if (!late.aborted) throw error;
    throw new WardenError('timeout', `planning did not finish within ${LONGEST_MS / 1000} s`, { cause: error });
  }
}

/** Backups are less frequent than samples, and a forecast needs six of them. */
const BACKUPS_OVER_MS = 30 * 24 * 3_600_000;

/**
 * @param catalog if there are no samples, backup sizes show the growth
 * @returns undefined if there are too few samples and too few backups
 */
export function outlookOf(
  { sight, samples }: MaintenanceReport,
  catalog: Pick<Catalog, 'backups'> | undefined,
  nowMs: number,
): Outlook | undefined {
  const { clusterId, members } = sight.state;
  const sizes = samples.clusterId === clusterId ? samples.sizes : [];
  const backups = (catalog?.backups ?? [])
    .filter(({ manifest }) => manifest.clusterId === clusterId)
    .map(({ timeMs, manifest }): SizeSample => ({ timeMs, dbSize: manifest.plain.bytes }));
  const outlook = (from: Outlook['from'], sizesOf: (member: MemberState) => readonly SizeSample[], overMs?: number): Outlook | undefined =>
    soonest(
      members
        .filter(({ voter, reachable }) => voter && reachable)
        .flatMap((member): Outlook[] => {
          const found = forecast(sizesOf(member), member.quota.bytes, nowMs, overMs);
          return found === undefined ? [] : [{ member: member.name, bytesPerDay: found.bytesPerDay, reachedMs: found.reachedMs, from }];
        }),
    );
  return (
    outlook('samples', ({ id, name }) => sizes.filter(({ member }) => member === id || member === name)) ??
    outlook('backups', () => backups, BACKUPS_OVER_MS)
  );
}
