/** Derives quorum and the leader from the member statuses. Pure. */
import type { ClusterView, ListedMember, Member, MemberStatus } from '../types.ts';
import { compareNames } from '../../util/values.ts';
import { labelOf } from './cluster-view.ts';
import { isLeftBehind } from './voters.ts';

/**
 * Returns undefined if only learners respond and some voter cannot be queried from this host. A learner cannot
 * determine quorum, because it keeps reporting a dead leader.
 */
export function knownQuorum({ quorum, listed, members }: Pick<ClusterView, 'quorum' | 'listed' | 'members'>): boolean | undefined {
  const responding = members.filter(({ reachable }) => reachable);
  if (quorum || responding.length === 0 || responding.some(({ learner }) => !learner)) return quorum;
  return listed === undefined ||
    members.some(({ learner, started, askedAt, presence }) => !learner && started && (askedAt === undefined || presence === 'connected'))
    ? undefined
    : false;
}

export const QUORUM_UNKNOWN = 'only learners respond, and they cannot determine whether the cluster has quorum';

export function isVoter({ role }: Pick<MemberStatus, 'role'>): boolean {
  return role !== 'learner';
}

export function onlyLearnersNote(list: readonly ListedMember[], listed: ClusterView['listed']): string {
  if (listed === undefined) return `${QUORUM_UNKNOWN}: specify a voter with --endpoints`;
  const voters = list
    .filter(({ learner }) => !learner)
    .map((member) => `${labelOf(member)} (${member.clientUrls.join(', ') || 'never started'})`)
    .toSorted(compareNames);
  return `${QUORUM_UNKNOWN}. The voters are ${voters.join(', ')}: specify them with --endpoints`;
}

/**
 * A follower drops its leader after an election timeout without heartbeats, and a leader without followers steps down.
 * So a voter that reports a leader had quorum at most a few election timeouts ago; `confirmQuorum` closes that gap. A
 * learner never campaigns (tickElection in raft.go), and keeps reporting a dead leader.
 */
export function hasLeader(members: readonly Member[]): boolean {
  return members.some(({ status }) => status !== undefined && isVoter(status) && status.leader !== 0n);
}

/** Returns the voters without a leader or in an earlier term, if another voter has a leader. Their sizes and alarms are stale. */
export function partitionedIn({ members }: Pick<ClusterView, 'members'>): MemberStatus[] {
  const voters = members.flatMap(({ status }) => (status !== undefined && isVoter(status) ? [status] : []));
  return voters.filter((voter) => isLeftBehind(voter, voters, ({ leader }) => leader !== 0n));
}

/** Returns the leader that most voters report. If possible, only voters in the quorum count. */
export function leaderOf(members: readonly Member[]): bigint | undefined {
  const voters = members.filter(({ learner }) => !learner);
  const inQuorum = voters.filter(({ readMs }) => readMs !== undefined);
  const reported = (inQuorum.length > 0 ? inQuorum : voters).flatMap(({ status }) =>
    status === undefined || status.leader === 0n ? [] : [status.leader],
  );
  const counts = [...Map.groupBy(reported, (id) => id)].toSorted(([, a], [, b]) => b.length - a.length);
  return counts[0]?.[0];
}
