/** Observes one member: its status, its metrics, and whether it is compacting. */
import { setTimeout as sleep } from 'node:timers/promises';
import { asError } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { type PortState, probePort } from '../../etcd/cluster/address-probes.ts';
import { isStopped } from '../../etcd/cluster/cluster-view.ts';
import { isDropped, isHang, isUnknown, REACH_HINT, reachHint, unknownText } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, Member, MemberStatus } from '../../etcd/types.ts';
import { minimum } from '../../util/values.ts';
import { rateOf } from '../planner/defrag-rate.ts';
import type { MaintenanceHistory, MemberGauges, MemberState } from '../planner/types.ts';
import { type MetricsReading, quotaOf } from './metrics-parser.ts';
import type { MetricsReader } from './metrics.ts';

export interface MemberProbeContext {
  readonly access: ClusterAccess;
  readonly metrics: MetricsReader;
  readonly past: MaintenanceHistory;
  /** `maintenance.quota`, in bytes. */
  readonly configuredQuota: number | undefined;
}

/** A listed member or, if there is no member list, an endpoint that does not respond. */
export interface ProbeTarget extends Pick<Member, 'status' | 'askedAt' | 'readMs' | 'error' | 'presence'> {
  readonly id: string;
  readonly name: string;
  readonly voter: boolean;
  readonly neverStarted: boolean;
  readonly unknown?: MemberState['unknown'];
}

export function probeTargetsOf(view: ClusterView): ProbeTarget[] {
  const { members, listed, silent } = view;
  const known = members.map((member): ProbeTarget => {
    const { id, name, learner, status, askedAt, readMs, error, presence } = member;
    const unknown = unknownOf(member, view);
    // A member publishes its name when it starts.
    const neverStarted = name === '';
    return {
      id: hex(id),
      name: name || hex(id),
      voter: !learner,
      neverStarted,
      status,
      askedAt,
      readMs,
      error,
      unknown,
      ...(presence && { presence }),
    };
  });
  if (listed !== undefined) return known;
  // These endpoints may be voters, so the members that respond may not be the whole cluster.
  const unknown = silent.map(({ endpoint, error }): ProbeTarget => {
    const absent = { neverStarted: false, status: undefined, readMs: undefined, error };
    return { id: endpoint, name: endpoint, voter: true, askedAt: endpoint, ...absent };
  });
  return [...known, ...unknown];
}

function unknownOf(member: Member, view: ClusterView): MemberState['unknown'] {
  const { status, presence } = member;
  if (status?.balanced === true)
    return { message: `responds only through the proxy or load balancer ${status.endpoint}`, hint: REACH_HINT, isRunning: true };
  return isUnknown(member, view)
    ? { message: unknownText(member), hint: reachHint(member), isRunning: presence === 'connected' }
    : undefined;
}

export interface ObservedMember {
  readonly state: MemberState;
  readonly compactRevision: bigint | undefined;
}

/** While clients write, etcd commits and updates its metrics at least every 100 ms. */
const READING_INTERVAL_MS = 250;
/** A snapshot outlasts this many readings, and most other reads do not. */
const MAX_READINGS = 4;
/**
 * Every commit changes the bytes in use by a few pages. A compaction frees far more: a thousand revisions every 10 ms,
 * each of at least a few hundred bytes.
 */
const COMPACTION_DROP_BYTES = 256 * 1024;

/** @throws only when the signal aborts */
export async function probeMember(target: ProbeTarget, context: MemberProbeContext, signal: AbortSignal): Promise<ObservedMember> {
  const { status } = target;
  // During defragmentation a member does not respond to Status, but it still serves its metrics, which show the reason.
  const [metrics, port] = await Promise.all([fetchReadings(target, context, signal), probeAbsentPort(target, signal)]);
  const last = metrics.readings.at(-1);
  // A second status would wait for the failed authentication again.
  const canAsk = status !== undefined && status.balanced !== true && target.error?.code !== 'login-needs-quorum';
  const compacting = canAsk && (await isCompacting(context.access, status, last, signal));
  signal.throwIfAborted();
  // The metric is -1 before the first compaction.
  const compacted = status === undefined ? undefined : last?.compactRevision;
  return {
    state: stateOf(target, { ...metrics, compacting, ...absenceOf(target, port) }, context),
    compactRevision: compacted === undefined ? undefined : BigInt(Math.max(0, compacted)),
  };
}

/** @returns the state of the client port; undefined if the member responds, or was not queried */
async function probeAbsentPort({ status, askedAt, error }: ProbeTarget, signal: AbortSignal): Promise<PortState | undefined> {
  if (status !== undefined || askedAt === undefined) return undefined;
  if (isStopped(error)) return 'refused';
  if (isDropped(error)) return 'unknown';
  return probePort(askedAt, signal);
}

/** Tells a blocked member from a dead one. A member is neither if the evidence is not enough. */
function absenceOf({ error, presence, unknown }: ProbeTarget, port: PortState | undefined): Pick<MemberState, 'silent' | 'stopped'> {
  // A blocked process still holds its port. A proxy also accepts connections for a dead member, but then closes them.
  const silent = port === 'open' && isHang(error);
  const hasExited = port === 'refused' && unknown === undefined;
  // A firewall can hide a healthy member from this host, so its peers must have lost it too.
  const isHostGone = port === 'unknown' && presence === 'disconnected';
  return { silent, stopped: hasExited || isHostGone };
}

interface Readings {
  readonly readings: readonly MetricsReading[];
  readonly gaugesError: string | undefined;
}

async function fetchReadings(
  { id, askedAt: probedAt, status, error: failure }: ProbeTarget,
  { metrics }: MemberProbeContext,
  signal: AbortSignal,
): Promise<Readings> {
  const readings: MetricsReading[] = [];
  if (probedAt === undefined || isDropped(failure)) return { readings, gaugesError: undefined };
  const member = { id, isSilent: status === undefined };
  try {
    do {
      if (readings.length > 0) await sleep(READING_INTERVAL_MS, undefined, { signal });
      readings.push(await metrics.read(probedAt, { signal, member }));
    } while (needsAnotherReading(readings) && readings.length < MAX_READINGS);
    return { readings, gaugesError: undefined };
  } catch (error) {
    return { readings, gaugesError: readings.length > 0 ? undefined : asError(error).message };
  }
}

/**
 * Uses the member's counters, or else compares two size readings. Neither detects the first second of a large
 * compaction, which etcd spends on its index.
 */
async function isCompacting(
  access: ClusterAccess,
  before: MemberStatus,
  reading: MetricsReading | undefined,
  signal: AbortSignal,
): Promise<boolean> {
  const counted = reading === undefined ? undefined : isCompactionRunning(reading);
  if (counted !== undefined) return counted;
  try {
    await sleep(READING_INTERVAL_MS, undefined, { signal });
    const after = await withMember(access, before.endpoint, (client) => client.status(signal));
    return before.dbSizeInUse - after.dbSizeInUse > COMPACTION_DROP_BYTES;
  } catch {
    // The member responded a moment ago. The next probe will show what is wrong.
    return false;
  }
}

function stateOf(
  { id, name, voter, neverStarted, status, readMs, error, unknown }: ProbeTarget,
  { readings, gaugesError, compacting, silent, stopped }: Readings & Pick<MemberState, 'compacting' | 'silent' | 'stopped'>,
  { past, configuredQuota }: MemberProbeContext,
): MemberState {
  const { leader, ...reported } = status ?? ABSENT;
  return {
    id,
    name,
    voter,
    neverStarted: neverStarted && status === undefined,
    reachable: status !== undefined,
    silent,
    stopped,
    ...(unknown && { unknown }),
    error: error?.message,
    endpoint: reported.endpoint,
    version: reported.version,
    storageVersion: reported.storageVersion,
    dbSize: reported.dbSize,
    dbSizeInUse: reported.dbSizeInUse,
    raftIndex: reported.raftIndex,
    raftAppliedIndex: reported.raftAppliedIndex,
    raftTerm: reported.raftTerm,
    revision: reported.revision,
    leader: leader === 0n ? '' : hex(leader),
    readMs,
    quota: quotaOf(status, readings.at(-1), configuredQuota),
    gauges: readings.length === 0 ? undefined : gaugesOf(readings),
    gaugesError: status && gaugesError,
    compacting,
    keys: readings.at(-1)?.keys,
    rate: rateOf(past, id),
  };
}

const ABSENT = {
  endpoint: '',
  version: '',
  storageVersion: undefined,
  dbSize: 0,
  dbSizeInUse: 0,
  raftIndex: 0n,
  raftAppliedIndex: 0n,
  raftTerm: 0n,
  revision: 0n,
  leader: 0n,
} as const;

// Interprets consecutive readings of one member's /metrics.

/** etcd always keeps one read transaction open. */
const BASELINE_OPEN_READS = 1;

/** @param readings at least one, oldest first, some 250 ms apart */
export function gaugesOf(readings: readonly MetricsReading[]): MemberGauges {
  const last = readings.at(-1);
  if (last === undefined) throw new RangeError('no reading');
  const { hashCalls, defragInflight, defragmentCalls, snapshotsApplied, snapshotsSent, snapshotsReceived, startedSeconds } = last;
  return {
    snapshotStreams: streamsOf(readings),
    hashCalls,
    // Only the call count includes calls that are queued behind another defragmentation.
    defragInflight: anyPositive(defragInflight, defragmentCalls),
    raftSnapshotInflight: anyPositive(snapshotsApplied, snapshotsSent, snapshotsReceived),
    startedMs: startedSeconds === undefined ? undefined : startedSeconds * 1000,
  };
}

export function needsAnotherReading(readings: readonly MetricsReading[]): boolean {
  return readings.every(({ snapshotCalls, openReads = 0 }) => snapshotCalls === undefined && openReads > BASELINE_OPEN_READS);
}

/** After a member restarts, both counters start from zero with the next compaction. */
export function isCompactionRunning({ compactionsBegun, compactionsEnded }: MetricsReading): boolean | undefined {
  return compactionsBegun === undefined || compactionsEnded === undefined ? undefined : compactionsBegun > compactionsEnded;
}

/**
 * The Snapshot call count is exact. etcd versions without it expose only the open read transactions, which etcd counts
 * at each commit. Without writes that gauge is stale: 3.4.23 showed a stream that had finished, and 3.6.16 missed one
 * until it finished. Clients that read large ranges raise it too (measured with 10 000 keys: 2 or 3 for several
 * seconds). The lowest of several readings is therefore used.
 */
function streamsOf(readings: readonly MetricsReading[]): number | undefined {
  const calls = readings.at(-1)?.snapshotCalls;
  if (calls !== undefined) return calls;
  const open = readings.flatMap(({ openReads }) => openReads ?? []);
  return open.length === 0 ? undefined : Math.max(0, minimum(open) - BASELINE_OPEN_READS);
}

function anyPositive(...counts: readonly (number | undefined)[]): boolean | undefined {
  const known = counts.filter((one) => one !== undefined);
  return known.length === 0 ? undefined : known.some((one) => one > 0);
}
