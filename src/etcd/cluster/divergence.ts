/** Describes and compares the sides of members that have different data. Pure. */
import type { ClusterView, Divergence, MemberStatus, Side } from '../types.ts';
import { statusesOf } from './cluster-view.ts';

export function hasOneRevision(statuses: readonly MemberStatus[]): boolean {
  return new Set(statuses.map(({ revision }) => revision)).size <= 1;
}

export function sideOf(divergence: Divergence | undefined, memberId: bigint): Side | undefined {
  return divergence?.find(({ members }) => members.some(({ id }) => id === memberId));
}

/** A majority with a lower revision may have lost its data (etcd #13532), so it decides nothing. */
export function leadingMajority(divergence: Divergence): Side | undefined {
  return divergence.find(({ isMajority, revision }) => isMajority && divergence.every((other) => other.revision <= revision));
}

export function namesIn(...sides: readonly Side[]): string[] {
  return sides.flatMap(({ members }) => members.map(({ name }) => name));
}

export function divergenceText(divergence: Divergence): string {
  const each = divergence.map((side) => `${namesIn(side).join(', ')} at revision ${side.revision} (raft index ${side.raftIndex})`);
  return `the same raft entries led to different revisions: ${each.join('; ')}`;
}

/**
 * A probe can miss a divergence while a member restarts, or while writes outpace a small gap. An earlier one therefore
 * lasts until its members have left the cluster, or report the same revision.
 */
export function lastingDivergence(earlier: Divergence | undefined, view: ClusterView): Divergence | undefined {
  if (view.divergence !== undefined || earlier === undefined) return view.divergence;
  const listed = view.members.filter(({ id }) => sideOf(earlier, id) !== undefined);
  if (view.listed !== undefined && new Set(listed.map(({ id }) => sideOf(earlier, id))).size < 2) return undefined;
  const statuses = statusesOf({ members: listed });
  const isEverySideSeen = new Set(statuses.map(({ memberId }) => sideOf(earlier, memberId))).size === earlier.length;
  return isEverySideSeen && hasOneRevision(statuses) ? undefined : earlier;
}
