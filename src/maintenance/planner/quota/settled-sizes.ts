/**
 * After a compaction, some members report their old size for a while. That size would call for one cut after another.
 * But all members store the same data, so the others show what is left.
 */
import { MAX_LAG } from '../../../etcd/cluster/voters.ts';
import { SNAPSHOT_WAIT_TIMEOUT_MS } from '../nospace-recovery.ts';
import type { MemberState } from '../types.ts';
import { isStreaming, happenedWithin, lagOf, type View } from '../view.ts';
import { maximum } from '../../../util/arrays.ts';

/**
 * Returns the reachable members, each with the bytes that it will have in use once it has settled.
 * @returns undefined if no member has settled
 */
export function settledSizesOf(view: View): readonly MemberState[] | undefined {
  const reachable = view.members.filter((member) => member.reachable);
  const settled = reachable.filter((member) => !holdsPages(member) && !isBehind(member, view));
  if (settled.length === 0) return undefined;
  const mostBytes = maximum(settled.map(({ dbSizeInUse }) => dbSizeInUse));
  return reachable.map((member) => ({ ...member, dbSizeInUse: Math.min(member.dbSizeInUse, mostBytes) }));
}

/** A snapshot is one read transaction, and no page is freed until it ends. Its reader is a client, or another member. */
export function holdsPages(member: MemberState): boolean {
  return isStreaming(member) || member.gauges?.raftSnapshotInflight === true;
}

function isBehind(member: MemberState, view: View): boolean {
  const { past, nowMs } = view.state;
  const hasFailedRead = member.voter && member.readMs === undefined;
  // Without metrics, only the result of the last step shows it.
  const freedLess = past.cut?.freedLess?.includes(member.id) === true && happenedWithin(past.cut.atMs, SNAPSHOT_WAIT_TIMEOUT_MS, nowMs);
  return member.compacting || hasFailedRead || lagOf(member, view) > MAX_LAG || freedLess;
}
