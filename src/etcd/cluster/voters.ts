/** Shared rules about members: which vote, which are healthy, which lag, and which can become the next leader. Pure. */
import { count, plural } from '../../util/plural.ts';
import type { ClusterView, Member } from '../types.ts';

/**
 * The number of raft entries by which a member may lag. Members respond at slightly different times, so a busy cluster
 * shows a few hundred without any real lag. At 5000, etcd itself returns "too many requests" (v3_server.go,
 * maxGapBetweenApplyAndCommitIndex). For a promotion, etcd requires 90 % of the leader's log, which allows little lag
 * on a new log and a lot on a long one.
 */
export const MAX_LAG = 1_000n;

/** etcd's default election timeout. A voter that responds more slowly would be a poor leader. */
export const SLOW_READ_MS = 1_000;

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
