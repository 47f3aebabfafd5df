/**
 * Detects members with different data from their statuses alone. Every member applies the same raft entries, so members
 * at the same applied index have the same revision. docs/contributing/decisions/backups-and-proof.md explains the rule.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterView, Divergence, MemberStatus, Side } from '../types.ts';
import { hasOneRevision, labelOf, statusesOf } from './cluster-view.ts';
import { majority, MAX_LAG } from './voters.ts';

const CONFIRMATIONS = 3;
const MAX_SAMPLES = 6;
const SAMPLE_INTERVAL_MS = 100;

/**
 * etcd reads the revision first and the indexes later, without a lock. Only an applied index from an earlier status is
 * certain to be included in the revision.
 */
interface Sample extends MemberStatus {
  readonly appliedBefore: bigint;
}

/** @param fetchStatus resolves to undefined if the member does not respond in time */
export async function detectDivergence(
  view: Pick<ClusterView, 'members' | 'voters'>,
  fetchStatus: (endpoint: string) => Promise<MemberStatus | undefined>,
  signal?: AbortSignal,
): Promise<Divergence | undefined> {
  const known = statusesOf(view).filter(({ balanced }) => balanced !== true);
  if (hasOneRevision(known)) return undefined;
  const sample = async ({ endpoint, clusterId, memberId, name }: MemberStatus): Promise<Sample[]> => {
    const before = await fetchStatus(endpoint);
    const status = before && (await fetchStatus(endpoint));
    const isSameMember = [before, status].every((one) => one?.clusterId === clusterId && one.memberId === memberId);
    return before && status && isSameMember ? [{ ...status, name, appliedBefore: before.raftAppliedIndex }] : [];
  };
  const rounds: Sample[][] = [];
  while (rounds.length < MAX_SAMPLES) {
    const round = (await Promise.all(known.map(sample))).flat();
    rounds.push(round.filter(isSettled));
    // On a busy host a member can miss a sample, and without it there may be no majority.
    const suspected = sidesOf(rounds, 1);
    if (suspected.length === 0 && (round.length === known.length || rounds.length > 1)) return undefined;
    const confirmed = sidesOf(rounds, CONFIRMATIONS);
    if (confirmed.flat().length === known.length && confirmed.length === suspected.length) break;
    await sleep(SAMPLE_INTERVAL_MS, undefined, { signal }).catch(() => undefined);
  }
  const sides = sidesOf(rounds, CONFIRMATIONS);
  return sides.length === 0 ? undefined : ranked(sides, view.voters);
}

/** A member that is starting or installing a raft snapshot has no leader, or is far behind its own log. */
function isSettled({ leader, raftIndex, appliedBefore }: Sample): boolean {
  return leader !== 0n && appliedBefore > 0n && raftIndex - appliedBefore < MAX_LAG;
}

/** Each entry adds at most one revision, so the entries that `low` has not applied explain at most that many. */
function isBehind(low: Sample, high: Sample): boolean {
  const unapplied = high.raftIndex > low.appliedBefore ? high.raftIndex - low.appliedBefore : 0n;
  return low.leader === high.leader && low.raftTerm === high.raftTerm && low.revision + unapplied < high.revision;
}

/** Members that contradict the same members form a side. A member that contradicts none belongs to no side. */
function sidesOf(rounds: readonly (readonly Sample[])[], confirmations: number): Sample[][] {
  const latest = [...new Map(rounds.flat().map((sample) => [sample.memberId, sample])).values()];
  const contradicts = (a: Sample, b: Sample): boolean => {
    const confirming = rounds.filter((round) => {
      const [x, y] = [a, b].map((member) => round.find(({ memberId }) => memberId === member.memberId));
      return x !== undefined && y !== undefined && (isBehind(x, y) || isBehind(y, x));
    });
    return confirming.length >= confirmations;
  };
  const sides = Map.groupBy(latest, (a) => latest.flatMap((b) => (contradicts(a, b) ? [b.memberId] : [])).join());
  sides.delete('');
  return [...sides.values()];
}

function ranked(groups: readonly (readonly Sample[])[], voters: number): Divergence {
  const sides = groups.map((group): Side => ({
    members: group.map(({ memberId: id, name }) => ({ id, name: labelOf({ id, name }) })).sort((a, b) => a.name.localeCompare(b.name)),
    revision: group[0]!.revision,
    raftIndex: group[0]!.raftAppliedIndex,
    isMajority: group.filter(({ role }) => role !== 'learner').length >= majority(voters),
  }));
  return sides.sort((a, b) => Number(b.isMajority) - Number(a.isMajority) || Number(b.revision - a.revision));
}
