/** What all rules need to know about the cluster, computed once. */
import { majority, MAX_LAG } from '../../etcd/cluster/voters.ts';
import { memberArgument } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import type { AlarmState, ClusterState, MemberState, Policy, RoundRequest } from './types.ts';

export interface View {
  readonly state: ClusterState;
  readonly policy: Policy;
  readonly request: RoundRequest;
  /** Sorted by ID, so that two daemons choose the same member. */
  readonly members: readonly MemberState[];
  readonly voters: readonly MemberState[];
  /** `up` holds the voters that respond, and `down` those that do not. */
  readonly up: readonly MemberState[];
  readonly down: readonly MemberState[];
  readonly quorum: number;
  /** Defined only if all voters report the same voter as the leader. */
  readonly leader: MemberState | undefined;
  /** NOSPACE alarms, without orphans. */
  readonly noSpace: readonly AlarmState[];
  readonly orphans: readonly AlarmState[];
  /** The round recovers from NOSPACE. The cluster rejects writes until then, so no step waits. */
  readonly recovering: boolean;
  /** Recovery continues although a member is down, because an operator has confirmed it or the daemon is allowed to. */
  readonly degraded: boolean;
}

export function viewOf(state: ClusterState, policy: Policy, request: RoundRequest): View {
  const members = [...state.members].sort(byId);
  const voters = members.filter(({ voter }) => voter);
  const up = voters.filter(({ reachable }) => reachable);
  const reportedLeaders = new Set(up.map(({ leader }) => leader));
  const alarms = state.alarms.filter(({ type }) => type === 'NOSPACE').sort((a, b) => byId({ id: a.memberId }, { id: b.memberId }));
  // Disarming ID 0 would disarm the alarms of all members, so it never counts as an orphan.
  const orphans = alarms.filter(({ memberId }) => !isZeroId(memberId) && !members.some(({ id }) => id === memberId));
  const noSpace = alarms.filter((alarm) => !orphans.includes(alarm));
  const recovering = isRecoveryRequest(request) && noSpace.length > 0;
  const down = voters.filter(({ reachable }) => !reachable);
  const quorum = majority(voters.length);
  // The daemon continues only if every missing voter is certainly down (gates-degraded.ts).
  const isMinorityStopped = down.length > 0 && up.length >= quorum && down.every(({ stopped, neverStarted }) => stopped && !neverStarted);
  return {
    state,
    policy,
    request,
    members,
    voters,
    up,
    down,
    quorum,
    leader: reportedLeaders.size === 1 ? voters.find(({ id }) => reportedLeaders.has(id)) : undefined,
    noSpace,
    orphans,
    recovering,
    degraded: recovering && (request.kind === 'defrag' ? request.degraded && request.yes : isMinorityStopped),
  };
}

/** Whether this request means the full recovery under NOSPACE. */
export function isRecoveryRequest(request: RoundRequest): boolean {
  return request.kind === 'routine' || (request.kind === 'defrag' && request.members === 'all' && !request.worthwhile);
}

/** Whether an operator has confirmed the defragmentation. */
export function isConfirmed({ request }: Pick<View, 'request'>): boolean {
  return request.kind === 'defrag' && request.yes;
}

/**
 * Formats a member command for a hint. Under NOSPACE etcd grants no lock, so without --no-coordinate the command would
 * leave the work to the active daemon.
 */
export function memberCommand(
  kind: 'remove' | 'replace',
  { id, name }: Pick<MemberState, 'id' | 'name'>,
  { noSpace }: Pick<View, 'noSpace'>,
): string {
  return `\`${command('etcd-warden', 'member', kind, memberArgument(name, id), ...(noSpace.length > 0 ? ['--no-coordinate'] : []))}\``;
}

/** Explains why recovery may continue although a member is down. */
export function whyDegraded({ request }: Pick<View, 'request'>): string {
  return request.kind === 'routine' ? 'it is certainly down, and the cluster rejects writes anyway' : '--degraded allows this';
}

/** Only metrics distinguish a member that is being defragmented from one that hangs forever. */
export function mayBeDefragmenting({ silent: unresponsive, gauges }: MemberState): boolean {
  return unresponsive && gauges?.defragInflight !== false;
}

export function isZeroId(memberId: string): boolean {
  return /^0*$/.test(memberId);
}

export function isStreaming({ gauges }: Pick<MemberState, 'gauges'>): boolean {
  return (gauges?.snapshotStreams ?? 0) > 0;
}

/** Counts the raft entries that another member has and this member has not applied. */
export function lagOf({ raftAppliedIndex }: MemberState, { members }: Pick<View, 'members'>): bigint {
  const newest = members.reduce((max, { reachable, raftIndex }) => (reachable && raftIndex > max ? raftIndex : max), raftAppliedIndex);
  return newest - raftAppliedIndex;
}

export function isHealthy(member: MemberState, view: View): boolean {
  return member.reachable && member.readMs !== undefined && lagOf(member, view) <= MAX_LAG;
}

export function isDone(member: MemberState, view: View): boolean {
  return wasInRound(view.state.past.defrags[member.id]?.atMs, view);
}

export function isCompacted(view: View): boolean {
  return wasInRound(view.state.past.compaction?.atMs, view);
}

export function wasInRound(atMs: number | undefined, { request }: Pick<View, 'request'>): boolean {
  return atMs !== undefined && atMs >= request.since;
}

const CLOCK_SETBACK_WINDOW_MS = 3_600_000;

/**
 * If the clock was set back during the round, everything from the last hour counts as done in this round. Leaving a
 * step to the next round does less harm than running it twice.
 */
export function withClockSetBack(request: RoundRequest, { nowMs }: Pick<ClusterState, 'nowMs'>): RoundRequest {
  return nowMs < request.since ? { ...request, since: nowMs - CLOCK_SETBACK_WINDOW_MS } : request;
}

/**
 * Whether this time is less than `spanMs` away. Times in the future come from a wrong clock. They count for no longer
 * than the span, so a clock jump can neither skip a delay nor extend it for years.
 */
export function happenedWithin(atMs: number, spanMs: number, nowMs: number): boolean {
  return Math.abs(nowMs - atMs) < spanMs;
}

export function byId(a: { readonly id: string }, b: { readonly id: string }): number {
  return a.id < b.id ? -1 : a.id > b.id ? 1 : 0;
}

/** Returns `m1, m2`, sorted by ID, so that the same state always produces the same message. */
export function namesOf(members: readonly MemberState[]): string {
  return [...members]
    .sort(byId)
    .map(({ name }) => name)
    .join(', ');
}
