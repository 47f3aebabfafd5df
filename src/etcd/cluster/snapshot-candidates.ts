/**
 * Ranks the members as snapshot sources. Every member that responds is a candidate, because a poor backup is better
 * than none. The manifest lists the drawbacks.
 */
import { maxOf } from '../../util/values.ts';
import { bugAffecting } from '../known-bugs.ts';
import { loadBalancerWarningPrefix } from '../../format/stored-texts.ts';
import { hex } from '../ids.ts';
import type { Candidate, ClusterView, MemberStatus } from '../types.ts';
import { statusesOf } from './cluster-view.ts';
import { MAX_LAG } from './voters.ts';

/** Each weight exceeds the sum of all lighter ones. */
interface Drawback {
  readonly weight: number;
  readonly reason: string;
}

const WEIGHT = { role: 1, learner: 2, badRelease: 4, lagging: 8, leaderless: 16, corrupt: 32, cannot: 64 } as const;

/**
 * @param preference `leader`, `follower`, `learner`, or the address or name of a member
 * @returns the reachable members of the view's cluster, best first
 */
export function chooseMembers(view: ClusterView, preference: string): Candidate[] {
  const statuses = statusesOf(view);
  const highestIndex = statuses.reduce((index, status) => maxOf(index, status.raftIndex, status.raftAppliedIndex), 0n);
  const rated = statuses.map((status) => ({
    status,
    drawbacks: drawbacksOf(status, { view, statuses, highestIndex, preference }),
  }));
  return rated
    .map((one) => ({ ...one, sum: one.drawbacks.reduce((sum, drawback) => sum + drawback.weight, 0) }))
    .sort((a, b) => a.sum - b.sum) // the sort is stable, so the configured order breaks ties
    .map(({ status, drawbacks }): Candidate => {
      const suspect = suspectReason(status, statuses);
      return { status, drawbacks: drawbacks.map((drawback) => drawback.reason), ...(suspect === undefined ? {} : { suspect }) };
    });
}

interface RankingContext {
  readonly view: ClusterView;
  readonly statuses: readonly MemberStatus[];
  readonly highestIndex: bigint;
  readonly preference: string;
}

function drawbacksOf(status: MemberStatus, { view, statuses, highestIndex, preference }: RankingContext): Drawback[] {
  const drawbacks: Drawback[] = [];
  const label = status.name || status.endpoint;
  const role = preferenceDrawback(status, preference);
  if (role !== undefined) drawbacks.push(role);
  const noSnapshot = status.role === 'learner' ? bugAffecting('learnerSnapshot', status.version) : undefined;
  if (noSnapshot !== undefined) drawbacks.push({ weight: WEIGHT.cannot, reason: `${label} is a learner: ${noSnapshot}` });
  if (status.balanced === true)
    drawbacks.push({
      weight: 0,
      reason: `${loadBalancerWarningPrefix(status.endpoint)}: the snapshot may come from a member other than ${label}`,
    });
  const lag = highestIndex - status.raftAppliedIndex;
  if (lag >= MAX_LAG) drawbacks.push({ weight: WEIGHT.lagging, reason: `${label} is ${lag} raft entries behind` });
  if (!view.quorum) {
    const voters = statuses.some((other) => other.role !== 'learner');
    drawbacks.push({
      weight: 0,
      reason: voters
        ? 'the cluster has no quorum: writes that reached only the lost members are missing'
        : 'only learners respond, and they do not know whether the cluster has quorum: the latest writes may be missing',
    });
  } else if (status.leader === 0n) {
    const withLeader = statuses.find((other) => other.leader !== 0n && other.role !== 'learner');
    drawbacks.push({
      weight: WEIGHT.leaderless,
      reason: `${label} has no leader, but ${withLeader?.name || withLeader?.endpoint || 'another member'} does: ${label} may be partitioned`,
    });
  }
  const suspect = suspectReason(status, statuses);
  if (suspect !== undefined) drawbacks.push({ weight: WEIGHT.corrupt, reason: suspect });
  else {
    const elsewhere = corruptAlarms(statuses)[0];
    // The alarm proves that members differ, but not which member is correct.
    if (elsewhere !== undefined) drawbacks.push({ weight: 0, reason: `the CORRUPT alarm is active for member ${hex(elsewhere)}` });
  }
  const bad = bugAffecting('data', status.version);
  if (bad !== undefined) drawbacks.push({ weight: WEIGHT.badRelease, reason: bad });
  return drawbacks;
}

function preferenceDrawback(status: MemberStatus, preference: string): Drawback | undefined {
  const label = status.name || status.endpoint;
  if (preference === 'leader' || preference === 'follower' || preference === 'learner') {
    if (status.role === preference) return undefined;
    // A learner may still be catching up, so prefer a voter.
    const weight = status.role === 'learner' ? WEIGHT.learner : WEIGHT.role;
    return { weight, reason: `${label} is ${roleWithArticle(status.role)}, not ${roleWithArticle(preference)}` };
  }
  if (matchesPreference(status, preference)) return undefined;
  return { weight: status.role === 'leader' ? WEIGHT.role : WEIGHT.learner, reason: `${label} is not the preferred member ${preference}` };
}

/** A CORRUPT alarm names one member. Since 3.4.23 and 3.5.7 the member ID may be 0 (etcd #14849), which makes all members suspect. */
function suspectReason(status: MemberStatus, statuses: readonly MemberStatus[]): string | undefined {
  const alarmed = corruptAlarms(statuses);
  if (alarmed.includes(status.memberId)) return `the CORRUPT alarm is active for ${status.name || status.endpoint}`;
  return alarmed.includes(0n) ? 'a CORRUPT alarm without a member ID is active' : undefined;
}

function corruptAlarms(statuses: readonly MemberStatus[]): bigint[] {
  return statuses.flatMap((status) => status.alarms.flatMap((alarm) => (alarm.type === 'CORRUPT' ? [alarm.memberId] : [])));
}

function matchesPreference(status: MemberStatus, preference: string): boolean {
  const bare = status.endpoint.replace(/^https?:\/\//, '');
  const wanted = preference.replace(/^https?:\/\//, '').replace(/\/$/, '');
  return status.name === preference || bare === wanted || bare === `${wanted}:2379`;
}

function roleWithArticle(role: string): string {
  return role === 'leader' ? 'the leader' : `a ${role}`;
}
