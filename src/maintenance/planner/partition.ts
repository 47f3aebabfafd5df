/**
 * A voter that is cut off from its peers still responds to Status, with the size and the revision that it had then. It
 * adds nothing to the quorum, and applies no compaction. Maintenance treats it like a member that does not respond.
 */
import { isLeftBehind } from '../../etcd/cluster/voters.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { MemberState } from './types.ts';

/** No election takes this long while the other voters have a leader. */
export const PARTITION_CERTAIN_MS = 30_000;

/**
 * Returns the voters that do not follow the leader, if another voter proves the quorum with a linearizable read.
 * Counting responses would fail through a tunnel.
 */
export function partitionedAmong(members: readonly MemberState[]): MemberState[] {
  const voters = members.filter(({ voter, reachable }) => voter && reachable);
  const inQuorum = voters.filter(({ readMs }) => readMs !== undefined);
  const others = voters.filter(({ readMs }) => readMs === undefined);
  return others.filter((voter) => isLeftBehind(voter, inQuorum, ({ leader }) => leader !== ''));
}

/** @param partitionedMsOf for how long a voter has been seen in this state */
export function withoutPartitioned(members: readonly MemberState[], partitionedMsOf: (id: string) => number): readonly MemberState[] {
  const partitioned = partitionedAmong(members);
  return members.map((member) => (partitioned.includes(member) ? disregarded(member, partitionedMsOf(member.id)) : member));
}

function disregarded(member: MemberState, partitionedMs: number): MemberState {
  const isCertain = partitionedMs >= PARTITION_CERTAIN_MS;
  const duration = isCertain ? `for ${formatDurationShort(partitionedMs)} ` : '';
  return {
    ...member,
    reachable: false,
    partitioned: true,
    stopped: isCertain,
    compacting: false,
    error: `it has not followed a leader ${duration}while the other voters have quorum`,
    dbSize: 0,
    dbSizeInUse: 0,
  };
}
