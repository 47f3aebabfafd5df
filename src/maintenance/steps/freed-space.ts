/** Reports what a compaction has freed. A member that sends a snapshot, as for a backup, frees nothing until that ends. */
import { maximum } from '../../util/arrays.ts';
import { formatBytes } from '../../util/units.ts';
import { holdsPages } from '../planner/quota/settled-sizes.ts';
import type { ClusterState, MemberState } from '../planner/types.ts';
import { memberOf } from './step-context.ts';

interface FreedSpace {
  /** The most bytes that a member has freed. */
  readonly freed: number;
  /** The members that will free theirs later. */
  readonly pendingOn?: readonly string[];
}

export function freedSpaceOf(before: ClusterState, after: ClusterState): FreedSpace {
  const members = after.members.filter(({ reachable }) => reachable);
  const gains = members.map((member) => {
    const earlier = memberOf(before, member.id);
    return earlier?.reachable === true ? freeBytesOf(member) - freeBytesOf(earlier) : 0;
  });
  const pendingOn = members.filter(holdsPages).map(({ name }) => name);
  return { freed: maximum([0, ...gains]), ...(pendingOn.length > 0 && { pendingOn }) };
}

export function freedText({ freed, pendingOn }: FreedSpace): string {
  const text = `freed ${formatBytes(freed)} inside the database file`;
  return pendingOn === undefined ? text : `${text}; on ${pendingOn.join(', ')}, the space becomes free when the running snapshot ends`;
}

function freeBytesOf({ dbSize, dbSizeInUse }: MemberState): number {
  return dbSize - dbSizeInUse;
}
