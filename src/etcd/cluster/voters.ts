/** Shared rules about members: which vote, which are healthy, which lag, which can lead next, and which are down. Pure. */
import { count, plural } from '../../util/words.ts';
import { hex } from '../ids.ts';
import type { ClusterView, Member, MemberError, Stray } from '../types.ts';

/**
 * The number of raft entries by which a member may lag. Members respond at slightly different times, so a busy cluster
 * shows a few hundred without any real lag. At 5000, etcd itself returns "too many requests" (v3_server.go,
 * maxGapBetweenApplyAndCommitIndex). For a promotion, etcd requires 90 % of the leader's log, which allows little lag
 * on a new log and a lot on a long one.
 */
export const MAX_LAG = 1_000n;

/** etcd's default election timeout. A voter that responds more slowly would be a poor leader. */
export const SLOW_READ_MS = 1_000;

/** Maintenance probes with shorter timeouts, and must see a member that a defragmentation blocks as unresponsive. */
const MIN_HANG_MS = 5_000;

/** With these errors, the member responded but rejected etcd-warden. The certificates check reports the details. */
const REJECTION_CODES = new Set(['tls-failed', 'login-failed', 'permission-denied']);

export const REACH_HINT =
  'list an address of every member that is reachable from this host in --endpoints, or run etcd-warden on a host that reaches all members';

/** A member serves no request during a defragmentation, which continues after its client has gone. */
export const BLOCKED_HINT =
  'a defragmentation blocks a member until it ends: if the etcd log shows one, wait, and do not restart the member';

export function majority(voters: number): number {
  return Math.floor(voters / 2) + 1;
}

/** For example `2 of 3 voters respond, 2 are needed`. */
export function countText(healthy: number, voters: number): string {
  const needed = majority(voters);
  const verb = healthy === 1 || voters === 1 ? 'responds' : 'respond';
  return `${healthy} of ${count(voters, 'voter')} ${verb}, ${needed} ${plural(needed, 'is', 'are')} needed`;
}

export function votersOf({ members }: Pick<ClusterView, 'members'>): Member[] {
  return members.filter(({ learner }) => !learner);
}

export function healthyOf(view: Pick<ClusterView, 'members'>): Member[] {
  return votersOf(view).filter(isHealthy);
}

/** A healthy voter serves linearizable reads. Learners serve none, so a learner is healthy if it has a leader. */
export function isHealthy({ learner, readMs, status }: Member): boolean {
  return learner ? status !== undefined && status.leader !== 0n : readMs !== undefined;
}

export function hasMajority(members: readonly Member[]): boolean {
  return healthyOf({ members }).length >= majority(votersOf({ members }).length);
}

/**
 * Whether a voter has no leader or is in an earlier term, while one of the witnesses has a leader. A member whose disk
 * hangs keeps reporting the leader of an earlier term, which may be itself.
 */
export function isLeftBehind<Voter extends { readonly raftTerm: bigint }>(
  voter: Voter,
  witnesses: readonly Voter[],
  hasLeader: (voter: Voter) => boolean,
): boolean {
  return witnesses.filter(hasLeader).some(({ raftTerm }) => !hasLeader(voter) || voter.raftTerm < raftTerm);
}

interface SuccessorCandidate {
  readonly readMs: number | undefined;
  /** The number of raft entries that the voter lacks. A lagging voter would first have to catch up. */
  readonly lag: bigint;
  /** Whether the voter is itself due for a defragmentation or another pause. */
  readonly due?: boolean;
}

/** Picks the next leader: a voter that serves reads, needs no pause itself, and lags the least. */
export function successorAmong<T>(voters: readonly T[], candidateOf: (voter: T) => SuccessorCandidate): T | undefined {
  return voters
    .map((voter) => ({ voter, ...candidateOf(voter) }))
    .filter(({ readMs }) => readMs !== undefined)
    .toSorted((a, b) => Number(a.due ?? false) - Number(b.due ?? false) || Number(a.lag - b.lag) || (a.readMs ?? 0) - (b.readMs ?? 0))[0]
    ?.voter;
}

export function successorIn(view: Pick<ClusterView, 'members'>, leader: Pick<Member, 'id'>): Member | undefined {
  const others = healthyOf(view).filter(({ id }) => id !== leader.id);
  return successorAmong(others, ({ readMs, lag = 0n }) => ({ readMs, lag }));
}

export interface PeerLinks {
  readonly id: bigint;
  readonly hasLeader: boolean;
  readonly isLeader: boolean;
  readonly connected: readonly bigint[];
}

export interface PresenceFacts extends Pick<ClusterView, 'members' | 'quorum'> {
  readonly links: readonly PeerLinks[];
  readonly waitedMs: number;
}

/**
 * Decides whether a member is down, or only unreachable from this host.
 * @param member a member that was started and does not respond
 */
export function presenceOf({ id, error }: Member, { members, quorum, links, waitedMs }: PresenceFacts): Member['presence'] {
  const hangs = isHang(error);
  const peers = links.filter((one) => members.some((member) => member.id === one.id));
  // A member without a leader is itself cut off, and the leader knows best.
  const witnesses = peers.filter(({ hasLeader, isLeader }) => (peers.some((one) => one.isLeader) ? isLeader : hasLeader));
  if (witnesses.some((one) => one.id === id || one.connected.includes(id))) {
    if (!hangs) return 'connected';
    // Its process accepts the connection but is blocked, or something in between swallows the request.
    return isBriefHang(error, waitedMs) ? undefined : 'unknown';
  }
  if (isRejection(error)) return undefined;
  if (witnesses.length > 0) return 'disconnected';
  if (!quorum || hangs) return undefined;
  // A refused connection means a stopped process only where the addresses of most members work.
  const voters = votersOf({ members });
  const reachesMajority = voters.filter(({ reachable }) => reachable).length >= majority(voters.length);
  return error?.connection === 'refused' && reachesMajority ? undefined : 'unknown';
}

/** Whether the member hangs, and this host has not waited long enough for the metrics of its peers to change that verdict. */
export function isBriefHang(error: MemberError | undefined, waitedMs: number): boolean {
  return isHang(error) && waitedMs < MIN_HANG_MS;
}

export function isHang(error: MemberError | undefined): boolean {
  return error?.code === 'timeout' || error?.connection === 'dial-timeout';
}

export function isRejection(error: MemberError | undefined): boolean {
  return REJECTION_CODES.has(error?.code ?? '');
}

/** Whether this host cannot query the member, and nothing shows that it is down. It counts neither as up nor as down. */
export function isUnknown(member: Member, view: Pick<ClusterView, 'strays'>): boolean {
  const { reachable, askedAt, started, error, presence } = member;
  if (reachable || !started || presence === 'disconnected' || strayOf(member, view) !== undefined) return false;
  return presence !== undefined || askedAt === undefined || isRejection(error);
}

export function strayOf({ id, name }: Member, { strays }: Pick<ClusterView, 'strays'>): Stray | undefined {
  return strays.find(({ advertisedBy, removed }) => !removed && advertisedBy === (name || hex(id)));
}

/** Describes an unknown member. The text follows its name. */
export function unknownText({ error, presence }: Pick<Member, 'error' | 'presence'>): string {
  const state = presence === 'connected' ? 'is connected to its peers, but cannot' : 'may be running, but cannot';
  return `${state} be queried from this host: ${error?.message ?? 'no response'}`;
}

export function reachHint({ error, presence }: Pick<Member, 'error' | 'presence'>): string {
  if (isRejection(error) && error?.hint !== undefined) return error.hint;
  if (isHang(error)) return `${BLOCKED_HINT}. Otherwise, ${REACH_HINT}`;
  return presence === 'unknown'
    ? `${REACH_HINT}. With maintenance.metricsUrl, the metrics of its peers show whether it is down`
    : REACH_HINT;
}

/** Whether a majority of the voters is down and no election can succeed, so that any call that needs quorum would only time out. */
export function isMajorityDown(view: Pick<ClusterView, 'members' | 'quorum' | 'strays'>): boolean {
  const voters = votersOf(view);
  const possible = voters.filter((member) => member.reachable || isUnknown(member, view));
  // Without authentication there is no member list. But a login that failed for lack of quorum has waited for an election.
  const hasLoginFailed = voters.some(({ reachable, error }) => reachable && error?.code === 'login-needs-quorum');
  return !view.quorum && voters.length > 0 && (hasLoginFailed || possible.length < majority(voters.length));
}

/** Whether the host did not even complete a TCP handshake. Another connection would wait for another timeout. */
export function isDropped(error: MemberError | undefined): boolean {
  return error?.connection === 'dropped';
}
