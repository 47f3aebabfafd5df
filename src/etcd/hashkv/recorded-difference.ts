import { hex } from '../ids.ts';
import type { ClusterView } from '../types.ts';

/** The data mismatch found by the latest backup that was compared with the members. */
export interface RecordedDifference {
  readonly members: readonly string[];
  readonly reason: string;
  /** The members whose data differs from the majority of voters. Absent if they could not be determined. */
  readonly wrong?: readonly { readonly id?: string; readonly name: string }[] | undefined;
}

/**
 * Returns undefined if the members with wrong data have since been replaced. A new member has a new ID, and gets its
 * data from the other members.
 */
export function unrepaired<T extends RecordedDifference>(
  recorded: T | undefined,
  view: Pick<ClusterView, 'members' | 'listed'> | undefined,
): T | undefined {
  // Without a member list, an unreachable member may still belong to the cluster.
  if (view?.listed === undefined) return recorded;
  const ids = recorded?.wrong?.map(({ id }) => id) ?? [undefined];
  return ids.some((id) => id === undefined || view.members.some((member) => hex(member.id) === id)) ? recorded : undefined;
}
