/**
 * Says where the raft log of a restored cluster starts, and counts the entries since that start. Pure.
 *
 * A login token contains the raft index of its login, and etcd waits for that index before it rejects the token
 * (server/auth/simple_token.go, 3.4 to 3.7). The log of data with authentication therefore starts above the old one:
 *
 *   cluster             revision          raft index            entries
 *   original            100               140                   140
 *   restored            1 000 000 100     1 000 000 000 001     1
 *   restored once more  2 000 000 100     2 000 000 000 001     1
 */

/** No log gets this many entries: at 10 000 per second, that takes three years. */
const INDEXES_PER_RANGE = 10n ** 12n;
/** Each default bump leads to the next range. */
const REVISIONS_PER_RANGE = 10n ** 9n;
/** Readers of a raft log, and Prometheus, keep an index in a double. */
const LAST_RANGE = BigInt(Number.MAX_SAFE_INTEGER) / INDEXES_PER_RANGE - 1n;

/** Returns the index after which the log of data with authentication starts, once it is bumped to this revision. */
export function logOffsetAt(revision: bigint): bigint {
  const range = revision / REVISIONS_PER_RANGE;
  return range > LAST_RANGE ? 0n : range * INDEXES_PER_RANGE;
}

/** Whether the log of data that is bumped to `revision` starts above that of every cluster which has reached only `seen`. */
export function startsAboveOldLogs(revision: bigint, seen: bigint): boolean {
  return logOffsetAt(revision) > (seen / REVISIONS_PER_RANGE) * INDEXES_PER_RANGE;
}

/** Returns the raft index without the offset of a restore. A rule that recognizes a restore by its short log must use this. */
export function entriesUpTo(raftIndex: bigint): bigint {
  return raftIndex % INDEXES_PER_RANGE;
}

/** Shows the offset apart, for a message that compares entries. */
export function raftIndexText(raftIndex: bigint): string {
  const entries = entriesUpTo(raftIndex);
  return entries === raftIndex ? String(raftIndex) : `${raftIndex - entries} + ${entries}`;
}
