/** Probes an etcd cluster at least once a minute, for metrics, readiness, the API and maintenance. */
import type { ClusterConfig } from '../../config/types.ts';
import type { FailedProbe } from '../../doctor/assessment/facts.ts';
import { missingVotersOf } from '../../doctor/members/presence.ts';
import { asError, errorDetails } from '../../errors.ts';
import {
  absentOf,
  hasOnlyDeadEndpoints,
  knownQuorum,
  lastingDivergence,
  partitionedIn,
  statusesOf,
} from '../../etcd/cluster/cluster-view.ts';
import { isRejection, isUnknown } from '../../etcd/cluster/voters.ts';
import { probeFailureOf } from '../../etcd/error-causes.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView, Divergence, MemberStatus } from '../../etcd/types.ts';
import { quotaOf } from '../../maintenance/observe/metrics-parser.ts';
import { PartitionTimer } from '../../maintenance/partition-timer.ts';
import { FileGrowthTracker, forecast, soonest } from '../../maintenance/planner/forecast.ts';
import { isOutOfRoom, pausesWholeCluster } from '../../maintenance/planner/free-pages.ts';
import { crossedThresholds, type Crossing } from '../../maintenance/planner/thresholds.ts';
import type { AlarmState, Quota } from '../../maintenance/planner/types.ts';
import type { SamplesFile } from '../../maintenance/samples.ts';
import type { Samples } from '../../maintenance/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Metrics } from '../../telemetry/metrics.ts';
import { maximum, maxOf } from '../../util/values.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { ClusterContext } from './context.ts';

export type Observe = (cluster: ClusterConfig, signal: AbortSignal, logger: Logger) => Promise<ClusterView>;

/** Loads the etcd client on the first probe, so that an idle daemon needs less memory. */
export const observeWithClient: Observe = async (cluster, signal, logger) => {
  const [{ probeHealth }, { accessOf }, { rememberMembers }] = await Promise.all([
    import('../../etcd/cluster/write-probe.ts'),
    import('../../etcd/client/access.ts'),
    import('../../etcd/cluster/known-members.ts'),
  ]);
  const access = accessOf(cluster);
  const view = await probeHealth(access, { signal });
  // The samples already warn about a state directory that cannot be written.
  await rememberMembers(access, view, signal).catch((error: unknown) =>
    logger.debug({ error: asError(error) }, 'cannot remember the members'),
  );
  return view;
};

/** What a probe indicates about the need for maintenance. */
export interface ClusterSignals {
  readonly noSpace: boolean;
  readonly corrupt: boolean;
  /** The crossed thresholds, as stable keys such as `near-quota m1`. */
  readonly crossed: readonly string[];
  /** With one or two voters: a file is about to reach its quota although it has free pages, and grows at this rate. */
  readonly outOfRoom?: { readonly fileBytesPerSecond: number };
  readonly reachable: readonly string[];
  /** No probe has found a quorum for longer than an election takes. */
  readonly noQuorum: boolean;
}

export interface MemberWithQuota {
  readonly status: MemberStatus;
  readonly quota: Quota;
}

export interface Observation {
  readonly view: ClusterView;
  /** Only the members that respond, and are not cut off from the quorum. */
  readonly members: readonly MemberWithQuota[];
  readonly alarms: readonly AlarmState[];
  readonly crossings: readonly Crossing[];
  /** The longest time for which one voter has been missing without a break. */
  readonly absenceMs?: number;
  /** The configured endpoints, if all members respond, but two probes in a row have reached none of these. */
  readonly deadEndpoints?: readonly string[] | undefined;
}

/** The forecast for the member that will reach its quota first. */
export interface QuotaForecast {
  /** The member ID. */
  readonly member: string;
  /** Negative if the database shrinks. */
  readonly bytesPerDay: number;
  /** In Unix milliseconds. Undefined if the database is not growing. */
  readonly reachedMs: number | undefined;
}

export interface ObserverContext extends ClusterContext {
  readonly observe: Observe;
  readonly readQuota: ReadQuota;
  readonly samples: SamplesFile;
  readonly onSignals: (signals: ClusterSignals) => void;
  /** Called after each successful probe. */
  readonly onView: (view: ClusterView) => void;
}

/** A hung member costs one timeout at its configured address, and another at the address that it advertises. */
const PROBE_TIMEOUT_MS = 45_000;
/** Longer than an election. */
const NO_QUORUM_MS = 30_000;
const SAMPLE_INTERVAL_MS = 10 * 60_000;

export class Observer {
  readonly #context: ObserverContext;
  readonly #quotas: QuotaCache;
  readonly #fileGrowth = new FileGrowthTracker();
  #config: ClusterConfig;
  #probing: Promise<void> | undefined;
  #rerunRequested = false;
  #observation: Observation | undefined;
  #forecast: QuotaForecast | undefined;
  #signals: ClusterSignals | undefined;
  /** This time and the next are on the monotonic clock. */
  #noQuorumSinceMs: number | undefined;
  #sampledMs = -Infinity;
  #samplesFailed = false;
  /** Undefined if the last probe succeeded. */
  #probeError: Error | undefined;
  #memberCount: number | undefined;
  #failedProbe: FailedProbe | undefined;
  readonly #partitions = new PartitionTimer();
  readonly #absences = new PartitionTimer();
  #divergence: Divergence | undefined;

  constructor(config: ClusterConfig, context: ObserverContext) {
    this.#context = context;
    this.#config = config;
    this.#quotas = new QuotaCache(context.readQuota, context.logger);
  }

  configure(config: ClusterConfig): void {
    this.#config = config;
  }

  /** Undefined if the last probe failed. */
  get observation(): Observation | undefined {
    return this.#observation;
  }

  get failedProbe(): FailedProbe | undefined {
    return this.#failedProbe;
  }

  /** For how long each voter has been cut off from its peers, by member ID. */
  get partitionedMs(): Readonly<Record<string, number>> {
    return this.#partitions.durationsAt(this.#context.clock.monotonicMs());
  }

  get forecast(): QuotaForecast | undefined {
    return this.#forecast;
  }

  /**
   * Probes the cluster. If a probe is already running, one more follows it. Never rejects.
   * @param sample take a sample even if none is due
   */
  probe(sample = false): Promise<void> {
    if (sample) this.#sampledMs = -Infinity;
    this.#rerunRequested = this.#probing !== undefined;
    this.#probing ??= this.#probeWhileRequested().finally(() => (this.#probing = undefined));
    return this.#probing;
  }

  async #probeWhileRequested(): Promise<void> {
    do {
      this.#rerunRequested = false;
      try {
        await this.#probeOnce();
      } catch (error) {
        this.#context.logger.error({ error: asError(error) }, 'unexpected error while probing the cluster');
      }
      // TypeScript does not know that a concurrent call may have changed this flag.
    } while (this.#rerunRequested as boolean);
  }

  async #probeOnce(): Promise<void> {
    const { clock, metrics, onSignals, onView, stopping } = this.#context;
    const config = this.#config;
    const probed = await this.#observe();
    if (stopping.aborted) return;
    if (probed !== undefined) this.#divergence = lastingDivergence(this.#divergence, probed);
    const view = probed && this.#divergence ? { ...probed, divergence: this.#divergence } : probed;
    const probedMs = clock.monotonicMs();
    const isQuorumLost = view === undefined || knownQuorum(view) === false;
    this.#noQuorumSinceMs = isQuorumLost ? (this.#noQuorumSinceMs ?? probedMs) : undefined;
    const noQuorum = probedMs - (this.#noQuorumSinceMs ?? Infinity) >= NO_QUORUM_MS;
    this.#failedProbe = this.#reportableFailure(noQuorum);
    // After an outage, each voter gets the full time to start. A single failed probe changes nothing.
    if (noQuorum) this.#absences.observe([], probedMs);
    if (view === undefined) {
      this.#observation = undefined;
      this.#partitions.observe([], probedMs);
      // The alarms are probably still active.
      if (this.#signals === undefined) return;
      onSignals((this.#signals = { ...this.#signals, reachable: [], noQuorum }));
      return;
    }
    const partitioned = partitionedIn(view);
    const partitionedIds = partitioned.map(({ memberId }) => hex(memberId));
    this.#partitions.observe(partitionedIds, probedMs);
    const current = statusesOf(view).filter((status) => !partitioned.includes(status));
    const members = await Promise.all(
      current.map(async (status) => ({ status, quota: await this.#quotas.fetch(config, status, probedMs, stopping) })),
    );
    const alarms = view.alarms.map(({ type, memberId }): AlarmState => ({ type, memberId: hex(memberId) }));
    const sizes = members.map(({ status: { memberId, name, role, dbSize, dbSizeInUse }, quota }) => ({
      id: hex(memberId),
      name,
      voter: role !== 'learner',
      dbSize,
      dbSizeInUse,
      quotaBytes: quota.bytes,
    }));
    const crossings = crossedThresholds(sizes, alarms, config.maintenance);
    this.#fileGrowth.observe(sizes, probedMs);
    const outOfRoom = this.#outOfRoomOf(view, members);
    const deadEndpoints = this.#deadEndpointsIn(view);
    this.#observation = { view, members, alarms, crossings, deadEndpoints, absenceMs: this.#measureAbsence(view, probedMs) };
    recordQuota(metrics, config.name, members);
    await this.#sample(view, members);
    this.#signals = {
      noSpace: alarms.some(({ type }) => type === 'NOSPACE'),
      corrupt: alarms.some(({ type }) => type === 'CORRUPT'),
      crossed: crossings.flatMap(({ what, member }) => (member === undefined ? [] : [`${what} ${member}`])),
      ...(outOfRoom && { outOfRoom }),
      reachable: sizes.map(({ id }) => id),
      noQuorum,
    };
    onSignals(this.#signals);
    onView(view);
  }

  /** One probe is not enough, because a load balancer may only be restarting. */
  #deadEndpointsIn(view: ClusterView): Observation['deadEndpoints'] {
    const hasLasted = this.#observation?.view.fallback !== undefined;
    return hasLasted && hasOnlyDeadEndpoints(view) ? this.#config.endpoints : undefined;
  }

  /** Each voter has its own time, so that a rolling restart does not add up. */
  #measureAbsence(view: ClusterView, probedMs: number): number {
    const missing = missingVotersOf(view).map(({ id }) => hex(id));
    if (view.quorum) this.#absences.observe(missing, probedMs);
    return maximum([0, ...Object.values(this.#absences.durationsAt(probedMs))]);
  }

  #outOfRoomOf(view: ClusterView, members: readonly MemberWithQuota[]): ClusterSignals['outOfRoom'] {
    if (!pausesWholeCluster(view.members.map(({ learner }) => ({ voter: !learner })))) return undefined;
    const fileBytesPerSecond = this.#fileGrowth.bytesPerSecond;
    const voters = members.filter(({ status }) => status.role !== 'learner');
    const isUrgent = voters.some(({ status, quota }) => isOutOfRoom({ ...status, quota }, fileBytesPerSecond, this.#config.maintenance));
    return isUrgent ? { fileBytesPerSecond } : undefined;
  }

  /** A restart of etcd explains neither a rejection, nor endpoints that this host has never reached. */
  #reportableFailure(hasLasted: boolean): FailedProbe | undefined {
    const error = this.#probeError;
    if (error === undefined) return undefined;
    const wasNeverReached = probeFailureOf(error) === 'cut-off' && this.#signals === undefined;
    return hasLasted || isRejection(errorDetails(error)) || wasNeverReached ? { endpoints: this.#config.endpoints, error } : undefined;
  }

  async #observe(): Promise<ClusterView | undefined> {
    const { observe, logger, metrics, stopping } = this.#context;
    const cluster = this.#config.name;
    try {
      const view = await observe(this.#config, abortAfter(PROBE_TIMEOUT_MS, stopping), logger);
      this.#logFallback(view);
      this.#probeError = undefined;
      this.#memberCount = view.members.length;
      recordView(metrics, cluster, view);
      return view;
    } catch (error) {
      if (stopping.aborted) return undefined;
      logger.debug({ error: asError(error) }, 'the cluster does not respond');
      this.#probeError = asError(error);
      recordFailedProbe(metrics, cluster, this.#probeError, this.#memberCount ?? this.#config.endpoints.length);
      return undefined;
    }
  }

  #logFallback({ fallback }: ClusterView): void {
    if (fallback === this.#observation?.view.fallback) return;
    const { logger } = this.#context;
    const { endpoints } = this.#config;
    const work = fallback === 'confirmed' ? 'all work continues' : 'backups continue, without pruning and maintenance,';
    if (fallback === undefined) logger.info({ endpoints }, 'a configured endpoint responds again');
    else logger.warn({ endpoints }, `no configured endpoint responds; ${work} through the members that were discovered earlier`);
  }

  /** Samples feed the forecast. Maintenance also uses them to determine the age of a revision. */
  async #sample(view: ClusterView, members: readonly MemberWithQuota[]): Promise<void> {
    const { clock, samples, logger, metrics } = this.#context;
    const monotonicMs = clock.monotonicMs();
    if (members.length === 0 || monotonicMs - this.#sampledMs < SAMPLE_INTERVAL_MS) return;
    this.#sampledMs = monotonicMs;
    const timeMs = clock.now();
    try {
      const all = await samples.add({
        timeMs,
        clusterId: hex(view.clusterId),
        revision: members.reduce((newest, { status }) => maxOf(newest, status.revision), 0n),
        sizes: members.map(({ status: { memberId, dbSize, dbSizeInUse }, quota }) => ({
          member: hex(memberId),
          dbSize,
          dbSizeInUse,
          quota,
        })),
      });
      this.#samplesFailed = false;
      this.#forecast = forecastOf(all, members, timeMs);
      recordForecast(metrics, this.#config.name, this.#forecast);
    } catch (error) {
      if (!this.#samplesFailed)
        logger.warn(
          { error: asError(error) },
          'cannot write samples, so there is no quota forecast, and maintenance cannot retain history by time',
        );
      this.#samplesFailed = true;
    }
  }
}

function forecastOf(samples: Samples, members: readonly MemberWithQuota[], nowMs: number): QuotaForecast | undefined {
  const forecasts = members
    .filter(({ status }) => status.role !== 'learner')
    .flatMap(({ status, quota }): QuotaForecast[] => {
      const member = hex(status.memberId);
      const sizes = samples.sizes.filter((size) => size.member === member);
      const found = forecast(sizes, quota.bytes, nowMs);
      return found === undefined ? [] : [{ member, ...found }];
    });
  return soonest(forecasts);
}

/** If this host is cut off or rejected, the members may be healthy. */
function recordFailedProbe(metrics: Metrics, cluster: string, error: Error, members: number): void {
  const areDown = probeFailureOf(error) === 'down';
  metrics.set('etcd_warden_etcd_quorum', { cluster }, 0);
  metrics.set('etcd_warden_etcd_members', { cluster, state: 'reachable' }, 0);
  metrics.set('etcd_warden_etcd_members', { cluster, state: 'unreachable' }, areDown ? members : 0);
  metrics.set('etcd_warden_etcd_members', { cluster, state: 'unknown' }, areDown ? 0 : members);
}

function recordView(metrics: Metrics, cluster: string, view: ClusterView): void {
  const statuses = statusesOf(view);
  const largest = statuses.toSorted((a, b) => b.dbSize - a.dbSize)[0];
  const unreachable = absentOf(view).filter(({ hint }) => hint === undefined);
  const countAlarms = (type: 'NOSPACE' | 'CORRUPT'): number => view.alarms.filter((alarm) => alarm.type === type).length;
  metrics.set('etcd_warden_etcd_members', { cluster, state: 'reachable' }, statuses.length);
  metrics.set('etcd_warden_etcd_members', { cluster, state: 'unreachable' }, unreachable.length);
  metrics.set('etcd_warden_etcd_members', { cluster, state: 'unknown' }, view.members.filter((member) => isUnknown(member, view)).length);
  metrics.forgetCluster(cluster, /^etcd_warden_etcd_member_info$/);
  for (const { id } of view.members) metrics.set('etcd_warden_etcd_member_info', { cluster, server_id: hex(id) }, 1);
  metrics.set('etcd_warden_etcd_quorum', { cluster }, knownQuorum(view) === false ? 0 : 1);
  metrics.set('etcd_warden_etcd_alarms', { cluster, alarm: 'nospace' }, countAlarms('NOSPACE'));
  metrics.set('etcd_warden_etcd_alarms', { cluster, alarm: 'corrupt' }, countAlarms('CORRUPT'));
  if (largest === undefined) return;
  metrics.set('etcd_warden_etcd_db_size_bytes', { cluster }, largest.dbSize);
  metrics.set('etcd_warden_etcd_db_in_use_bytes', { cluster }, largest.dbSizeInUse);
}

/** Records the member that is nearest to its quota. */
function recordQuota(metrics: Metrics, cluster: string, members: readonly MemberWithQuota[]): void {
  const shares = members.flatMap(({ status, quota: { bytes, source } }) =>
    bytes === undefined ? [] : [{ bytes, source, share: status.dbSize / Math.max(1, bytes) }],
  );
  const nearest = shares.sort((a, b) => b.share - a.share)[0];
  for (const source of ['status', 'metrics', 'configured', 'default'] as const)
    if (source !== nearest?.source) metrics.remove('etcd_warden_etcd_quota_bytes', { cluster, source });
  if (nearest === undefined) {
    metrics.remove('etcd_warden_etcd_quota_share', { cluster });
    return;
  }
  metrics.set('etcd_warden_etcd_quota_bytes', { cluster, source: nearest.source }, nearest.bytes);
  metrics.set('etcd_warden_etcd_quota_share', { cluster }, nearest.share);
}

function recordForecast(metrics: Metrics, cluster: string, found: QuotaForecast | undefined): void {
  if (found?.reachedMs === undefined) metrics.remove('etcd_warden_etcd_quota_reached_timestamp_seconds', { cluster });
  else metrics.set('etcd_warden_etcd_quota_reached_timestamp_seconds', { cluster }, found.reachedMs / 1000);
}

// Determines each member's quota with few requests. Since etcd 3.6.6, members report it in their status.

/** Reads the metrics endpoint of one member. */
export type ReadQuota = (
  cluster: ClusterConfig,
  endpoint: string,
  signal: AbortSignal,
) => Promise<{ readonly memberId: string | undefined; readonly quotaBytes?: number | undefined }>;

export const readQuotaFromMetrics: ReadQuota = async (cluster, endpoint, signal) => {
  const [{ openMetrics }, { accessOf }] = await Promise.all([
    import('../../maintenance/observe/metrics.ts'),
    import('../../etcd/client/access.ts'),
  ]);
  return openMetrics(accessOf(cluster), cluster.maintenance.metrics).read(endpoint, { signal });
};

/** A quota changes only when its member restarts, and reading the metrics takes several milliseconds. */
const CACHE_TTL_MS = 10 * 60_000;

class QuotaCache {
  readonly #read: ReadQuota;
  readonly #logger: Logger;
  /** Per member. Failed attempts are cached too, so that unavailable metrics are not requested every minute. */
  readonly #cache = new Map<bigint, { readonly atMs: number; readonly quotaBytes?: number | undefined }>();

  constructor(read: ReadQuota, logger: Logger) {
    this.#read = read;
    this.#logger = logger;
  }

  /**
   * Never rejects.
   * @returns the configured quota, or etcd's default, if the member does not report one
   */
  async fetch(cluster: ClusterConfig, status: MemberStatus, monotonicMs: number, signal: AbortSignal): Promise<Quota> {
    const { endpoint, memberId: id, dbSizeQuota } = status;
    const before = this.#cache.get(id);
    if (dbSizeQuota === undefined && (before === undefined || monotonicMs - before.atMs >= CACHE_TTL_MS)) {
      let quotaBytes = before?.quotaBytes;
      try {
        const found = await this.#read(cluster, endpoint, signal);
        // Behind a load balancer, a different member may have responded.
        if (found.memberId === undefined || found.memberId === id.toString(16)) quotaBytes = found.quotaBytes;
      } catch (error) {
        this.#logger.debug({ endpoint, error: asError(error) }, "cannot read a member's metrics, so its quota is unknown");
      }
      this.#cache.set(id, { atMs: monotonicMs, quotaBytes });
    }
    return quotaOf(status, { quotaBytes: this.#cache.get(id)?.quotaBytes }, cluster.maintenance.quota);
  }
}
