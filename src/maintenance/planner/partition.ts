/**
 * A voter that is cut off from its peers still responds to Status, with the size and the revision that it had then. It
 * adds nothing to the quorum, and applies no compaction. Maintenance treats it like a member that does not respond.
 */
import { formatDurationShort } from '../../util/units.ts';
import type { MemberState } from './types.ts';

/** No election takes this long while the other voters have a leader. */
export const PARTITION_CERTAIN_MS = 30_000;

/**
 * Returns the voters that do not follow the leader, if another voter proves the quorum. Counting responses would fail
 * through a tunnel. A member whose disk hangs keeps reporting the leader of an earlier term, which may be itself.
 */
export function partitionedAmong(members: readonly MemberState[]): MemberState[] {
  const voters = members.filter(({ voter, reachable }) => voter && reachable);
  const inQuorum = voters.filter(({ readMs, leader }) => readMs !== undefined && leader !== '');
  const isLeftBehind = ({ leader, raftTerm }: MemberState): boolean => inQuorum.some((other) => leader === '' || raftTerm < other.raftTerm);
  return voters.filter((member) => member.readMs === undefined && isLeftBehind(member));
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
