/**
 * Limits what etcd loads for a request that only informs. No request has a limit in bytes, and no size is known before
 * the value is loaded. So the limit is a number of values, each of which may be as large as etcd allows.
 *
 * - A Range loads one value more than its limit, even if it returns only keys (server/etcdserver/txn).
 * - A watch from an old revision loads all later revisions of all keys at once, under a lock that writes need
 *   (syncWatchers in server/storage/mvcc). Ending the watch early saves nothing.
 */

/** The default of etcd's --max-request-bytes. It limits a value, and all values of one revision. */
const MAX_WRITE_BYTES = 1.5 * 2 ** 20;
const MAX_LOADED_VALUES = 64;
const MAX_LOADED_BYTES = MAX_LOADED_VALUES * MAX_WRITE_BYTES;

/** Leaves room for etcd's extra value, and for a comparison that requests one more key from other members. */
export const MAX_PAGE_KEYS = MAX_LOADED_VALUES - 2;

/** Whether a watch from any old revision stays within the limit. */
export function isReplayBounded(inUseBytes: number): boolean {
  return inUseBytes <= MAX_LOADED_BYTES;
}

/** Only a comparison that an operator waits for requests several pages at once. */
export const MAX_CONCURRENT_PAGES = 8;

/**
 * Whether a page of any length at `revision` stays within the limit. The sizes in a backup cannot show that, because
 * values may have grown since. Neither can a member that lags behind, or a server that reports no size.
 */
export function isAnyPageBounded(member: { readonly dbSizeInUse: number; readonly revision: bigint }, revision: bigint): boolean {
  const isSizeKnown = member.dbSizeInUse > 0 && member.revision >= revision;
  return isSizeKnown && member.dbSizeInUse <= MAX_LOADED_BYTES;
}
