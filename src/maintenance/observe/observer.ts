/**
 * Observes everything that the planner needs to know about a cluster. A probe changes nothing. Each call has a deadline
 * of at most two seconds, so that a blocked member shows up as slow instead of delaying the probe.
 */
import { windowAt } from '../../config/time-window.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import { interruption } from '../../etcd/client/call-errors.ts';
import { type MemberClient, withMember } from '../../etcd/client/member-client.ts';
import { divergenceText, namesIn, notesOf, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { type RecordedDifference, unrepaired } from '../../etcd/hashkv/recorded-difference.ts';
import { hex } from '../../etcd/ids.ts';
import type { MaintenanceClient } from '../../etcd/kv/maintenance-client.ts';
import { ownKey, ownRange } from '../../etcd/kv/own-keys.ts';
import type { Alarm, ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { WAIT_LEASE } from '../../mvcc/patroni.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { getOrCreate, minimum } from '../../util/values.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { PartitionTimer } from '../partition-timer.ts';
import { hasBacklog, isKubernetesCompacting } from '../planner/compactor.ts';
import { pausesWholeCluster } from '../planner/free-pages.ts';
import { partitionedAmong, withoutPartitioned } from '../planner/gates-members.ts';
import { isLimitedByQuota, needsLiveCount } from '../planner/quota/pressure.ts';
import { isFragmented, isNearQuota, sizesOf } from '../planner/thresholds.ts';
import type { AlarmState, ClusterState, MaintenanceHistory, MemberState, RevisionMark } from '../planner/types.ts';
import type { Observation } from '../types.ts';
import { readAutoCompaction } from './auto-compaction.ts';
import type { ReadDisks } from './local-members.ts';
import { type ObservedMember, probeMember, probeTargetsOf } from './member-probe.ts';
import { openMetrics } from './metrics.ts';

export interface ObserverOptions {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly maintenanceClient: MaintenanceClient;
  /** Used for the first probe if the caller has just probed the cluster with reads. */
  readonly first?: ClusterView | undefined;
  /** `past` and `marks` take the cluster ID in hex. */
  readonly past: (clusterId: string) => MaintenanceHistory;
  readonly marks: (clusterId: string) => readonly RevisionMark[];
  readonly disagreement: () => RecordedDifference | 'unknown' | undefined;
  readonly growth?: (state: ClusterState) => ClusterState['growth'];
  /** For how long the daemon has seen each voter cut off from its peers, by member ID. */
  readonly partitionedMs?: Readonly<Record<string, number>> | undefined;
  readonly readDisks?: ReadDisks | undefined;
  /** An operator has requested a defragmentation, whatever the thresholds say. */
  readonly defragments?: boolean;
  readonly lock: () => ClusterState['lock'];
  readonly now: () => Date;
  readonly logger: Logger;
}

export interface Observer {
  /** @throws WardenError when no member responds, or members of several clusters do; `timeout`, `interrupted` */
  probe(signal: AbortSignal): Promise<Observation>;
  close(): void;
}

/** The timeout of each call, unless a shorter one is configured. */
const CALL_TIMEOUT_MS = 2_000;
/** After a leadership transfer, a voter learns of the new leader within this time. */
const LEADERLESS_GRACE_MS = 500;
/** The timeout of the whole probe, which makes a few calls in sequence. */
const PROBE_TIMEOUT_MS = 20_000;
/** Kubernetes and Calico coordinate their compactions with this key (storage/etcd3/compact.go). */
const KUBERNETES_KEY = 'compact_rev_key';

/** Cached because each access object authenticates separately, which costs the members a password check. */
const shortTimeoutAccesses = new WeakMap<ClusterAccess, ClusterAccess>();

export function openObserver(options: ObserverOptions): Observer {
  const access = withShortTimeouts(options.access);
  const metrics = openMetrics(access, options.cluster.maintenance.metrics);
  const closed = new AbortController();
  const partitions = new PartitionTimer(performance.now(), options.partitionedMs);
  let { first } = options;
  let retentions: Promise<Partial<ClusterState>> | undefined;

  async function probe(signal: AbortSignal): Promise<Observation> {
    const stop = abortAfter(PROBE_TIMEOUT_MS, signal, closed.signal);
    try {
      return await probeOnce(stop);
    } catch (error) {
      if (stop.aborted) throw interruption(stop, `the probe of ${access.name}`);
      throw error;
    }
  }

  async function probeOnce(signal: AbortSignal): Promise<Observation> {
    const { cluster, logger, maintenanceClient } = options;
    const view = first ?? (await probeCluster(access, { signal, logger, reads: true, leaderlessGraceMs: LEADERLESS_GRACE_MS }));
    first = undefined;
    const notes = notesOf(view);
    const clusterId = hex(view.clusterId);
    const past = options.past(clusterId);
    const context = { access, metrics, past, configuredQuota: cluster.maintenance.quota };
    const [observed, alarms, compactRevision, kubernetesKey] = await Promise.all([
      Promise.all(probeTargetsOf(view).map((one) => probeMember(one, context, signal))),
      fetchAlarms(access, view, signal),
      view.quorum ? maintenanceClient.compactRevision(signal) : undefined,
      // A namespace hides the key of Kubernetes.
      view.quorum && view.proxy?.namespaced !== true ? readKubernetesKey(maintenanceClient, notes, signal) : undefined,
    ]);
    // Finding the disks reads a file for every process, which a healthy cluster does not need.
    const isDue = ({ state }: ObservedMember): boolean =>
      [isNearQuota, isFragmented].some((crosses) => crosses(sizesOf(state), cluster.maintenance));
    const mayDefragment = options.defragments === true || alarms.length > 0 || past.ended !== undefined || observed.some(isDue);
    const disks = mayDefragment ? await options.readDisks?.(view, signal) : undefined;
    const members = disregardPartitioned(observed.map(({ state }) => state)).map((state) => {
      const disk = disks?.get(state.id);
      return disk === undefined ? state : { ...state, disk };
    });
    for (const { name, gaugesError } of members)
      if (gaugesError !== undefined) notes.push(`cannot read the metrics of ${name}: ${gaugesError}`);
    const nowMs = options.now().getTime();
    const { window } = cluster.maintenance;
    const recorded = options.disagreement();
    const { open, nextMs } = windowAt(window, nowMs);
    const revision = newest(members.map((member) => member.revision)) ?? 0n;
    const marks = options.marks(clusterId);
    const state: ClusterState = {
      nowMs,
      clusterId,
      members,
      alarms,
      revision,
      // A compaction that one member has applied will reach all members.
      compactRevision: compactRevision ?? newest(observed.map((one) => one.compactRevision)),
      kubernetes: kubernetesKey && isKubernetesCompacting(kubernetesKey.modRevision, { marks, revision, nowMs }),
      kubernetesRevision: kubernetesKey?.modRevision,
      ignoredRetention: past.retention?.ignored,
      marks,
      disagreement: disagreementOf(view, recorded),
      window: { configured: window !== undefined, open, nextMs },
      lock: options.lock(),
      past,
    };
    return { state: await withDetails({ ...state, growth: options.growth?.(state) }, view, signal), notes };
  }

  function disregardPartitioned(members: readonly MemberState[]): readonly MemberState[] {
    const ids = partitionedAmong(members).map(({ id }) => id);
    partitions.observe(ids, performance.now());
    const durations = partitions.durationsAt(performance.now());
    return withoutPartitioned(members, (id) => durations[id] ?? 0);
  }

  /** Adds the facts that most rounds do not need. */
  async function withDetails(state: ClusterState, view: ClusterView, signal: AbortSignal): Promise<ClusterState> {
    const { maintenance, keyPrefix } = options.cluster;
    if (!view.quorum || state.alarms.length > 0) return state;
    const mayCompact = hasBacklog(state) || needsLiveCount(state) || isLimitedByQuota(state);
    if (mayCompact && state.kubernetes === false)
      retentions ??= readAutoCompaction(access, view, state.ignoredRetention, signal).catch(() => ({}));

    const voters = state.members.filter(({ voter }) => voter);
    const mayPauseCluster = pausesWholeCluster(voters) && voters.some((member) => isNearQuota(sizesOf(member), maintenance));
    const leases = mayPauseCluster ? await fetchLeases(access, keyPrefix, state, signal) : undefined;
    return { ...state, leases, ...(await retentions) };
  }

  return { probe, close: () => closed.abort() };
}

function disagreementOf(view: ClusterView, recorded: RecordedDifference | 'unknown' | undefined): ClusterState['disagreement'] {
  const { divergence } = view;
  if (divergence !== undefined) return { members: namesIn(...divergence), reason: divergenceText(divergence) };
  return recorded === 'unknown' ? recorded : unrepaired(recorded, view);
}

function withShortTimeouts(access: ClusterAccess): ClusterAccess {
  return getOrCreate(shortTimeoutAccesses, access, () => ({
    ...access,
    requestTimeoutMs: Math.min(access.requestTimeoutMs, CALL_TIMEOUT_MS),
    dialTimeoutMs: Math.min(access.dialTimeoutMs, CALL_TIMEOUT_MS),
  }));
}

/** With quorum, reads the alarms from the leader or one other voter. Otherwise takes them from the statuses of all members. */
async function fetchAlarms(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<AlarmState[]> {
  const voters = statusesOf(view)
    .filter(({ role, leader }) => role !== 'learner' && leader !== 0n)
    .sort((a, b) => Number(b.role === 'leader') - Number(a.role === 'leader'));
  for (const { endpoint } of view.quorum ? voters.slice(0, 2) : []) {
    try {
      return alarmStates(await withMember(access, endpoint, (client) => client.alarms(signal)));
    } catch (error) {
      if (signal.aborted) throw error;
    }
  }
  return alarmStates(view.alarms);
}

function alarmStates(alarms: readonly Alarm[]): AlarmState[] {
  return alarms.map(({ type, memberId }) => ({ type, memberId: hex(memberId) }));
}

/** Returns undefined if the key cannot be read. */
async function readKubernetesKey(
  maintenanceClient: MaintenanceClient,
  notes: string[],
  signal: AbortSignal,
): Promise<{ readonly modRevision: bigint | undefined } | undefined> {
  try {
    return { modRevision: await maintenanceClient.readModRevision(KUBERNETES_KEY, signal) };
  } catch (error) {
    if (signal.aborted) throw error;
    notes.push(`cannot determine whether Kubernetes compacts this cluster: ${asError(error).message}`);
    return undefined;
  }
}

function newest(revisions: readonly (bigint | undefined)[]): bigint | undefined {
  return revisions.reduce((max, one) => (one !== undefined && (max === undefined || one > max) ? one : max), undefined);
}

// Finds the shortest lease of the cluster's clients, which limits how long the whole cluster may pause.

/** The leader lists the leases in the order of their expiry (Leases in lease/lessor.go), so the short ones come first. */
const MAX_LEASES = 100;

/** @returns undefined if the leases cannot be read */
export async function fetchLeases(
  access: ClusterAccess,
  keyPrefix: string,
  { members }: Pick<ClusterState, 'members'>,
  signal: AbortSignal,
): Promise<ClusterState['leases']> {
  const leader = members.find((member) => member.id === member.leader);
  if (leader === undefined) return undefined;
  try {
    return await withMember(access, leader.endpoint, async (client) => {
      const ids = await client.leases(MAX_LEASES, signal);
      const own = await fetchOwnLeases(client, keyPrefix, signal);
      const leases = await Promise.all(ids.filter((id) => !own.has(id) && id !== WAIT_LEASE).map((id) => client.leaseTtl(id, signal)));
      const ttlsMs = leases.filter(({ left }) => left >= 0n).map(({ granted }) => Number(granted) * 1000);
      return { shortestTtlMs: ttlsMs.length === 0 ? undefined : minimum(ttlsMs) };
    });
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** The lock's lease is chosen to outlast the pause, and a daemon that loses its lease campaigns again. */
async function fetchOwnLeases(client: MemberClient, prefix: string, signal: AbortSignal): Promise<ReadonlySet<bigint>> {
  const [key, rangeEnd] = ownRange(prefix, 'leader');
  const pages = await Promise.all([
    client.page({ key: Buffer.from(ownKey(prefix, 'lock')) }, signal),
    client.page({ key, rangeEnd, limit: BigInt(MAX_LEASES) }, signal),
  ]);
  return new Set(pages.flatMap(({ records }) => records.map((record) => parseKeyValue(record).lease)));
}
