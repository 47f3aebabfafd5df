/** What all rules share: the facts about the cluster, computed once, and the form of their verdicts. */
import { majority, MAX_LAG } from '../../etcd/cluster/voters.ts';
import { memberArgument } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import type { Action, AlarmState, ClusterState, Gate, MemberState, Policy, RoundRequest, Rule } from './types.ts';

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
  // The daemon continues only if every missing voter is certainly down (gates.ts).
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

/** `defrag` includes the leadership transfer. `orphans` means disarming the alarms of removed members. */
export type Purpose = 'defrag' | 'compaction' | 'disarm' | 'orphans';

/** Commands that would not be refused now, in backticks. A field is undefined if its command would be refused. */
export interface ManualCommands {
  /** `defrag --all`, under NOSPACE with all the flags that recovery needs. */
  readonly all: string | undefined;
  /** `defrag`, for the members that cross a threshold. */
  readonly due: string | undefined;
}

/** A hint that suggests a command is a function, so that it can omit a command that would also be refused. */
export type Hint = string | ((commands: ManualCommands) => string | undefined);

export interface RuleCheck extends Gate {
  readonly hint?: Hint | undefined;
  /** When the refusal may clear automatically. */
  readonly againMs?: number | undefined;
}

export interface Decision {
  readonly action?: Action;
  /** All rules that were evaluated, in a stable order. */
  readonly checks: readonly RuleCheck[];
  /** The checks that explain why something is not done. */
  readonly reasons: readonly RuleCheck[];
  /** Nothing is left to do. */
  readonly complete?: boolean;
}

type CheckDetails = Partial<Pick<RuleCheck, 'member' | 'hint' | 'againMs'>>;

export function checkOf(rule: Rule, verdict: Gate['verdict'], message: string, details: CheckDetails = {}): RuleCheck {
  return { rule, member: undefined, verdict, message, ...details };
}

export function passedCheck(rule: Rule, message: string): RuleCheck {
  return checkOf(rule, 'passed', message);
}

export function refusedCheck(rule: Rule, message: string, details: CheckDetails = {}): RuleCheck {
  return checkOf(rule, 'refused', message, details);
}

export function isRefused({ verdict }: RuleCheck): boolean {
  return verdict === 'refused';
}

/** Downgrades a refusal to a warning, for steps that it does not stop. */
export function asWarning(check: RuleCheck): RuleCheck {
  return isRefused(check) ? { ...check, verdict: 'warned' } : check;
}

/** Returns the decision that follows from the refusals among these checks, or undefined if there are none. */
export function refusalAmong(checks: readonly RuleCheck[]): Decision | undefined {
  const reasons = checks.filter(isRefused);
  return reasons.length === 0 ? undefined : { checks, reasons };
}

export function unlessRefused(action: Action, checks: readonly RuleCheck[]): Decision {
  return refusalAmong(checks) ?? { action, checks, reasons: [] };
}

/** Returns all of `first`, plus those of `others` whose rule is not in `first`. */
export function mergeChecks(first: readonly RuleCheck[], others: readonly RuleCheck[]): readonly RuleCheck[] {
  return [...first, ...others.filter(({ rule }) => !first.some((each) => each.rule === rule))];
}
