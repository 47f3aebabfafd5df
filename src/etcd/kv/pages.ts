/** Reads a range of keys in order, in pages that limit what etcd loads for each request. */
import { WardenError } from '../../errors.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { pushAll } from '../../util/values.ts';
import { isTooLargeError } from '../error-causes.ts';
import type { PageRequest, RangePage } from '../transport/codecs.ts';

// Limits what etcd loads for a request that only informs. No request has a limit in bytes, and no size is known before
// the value is loaded. So the limit is a number of values, each of which may be as large as etcd allows.
//
// - A Range loads one value more than its limit, even if it returns only keys (server/etcdserver/txn).
// - A watch from an old revision loads all later revisions of all keys at once, under a lock that writes need
//   (syncWatchers in server/storage/mvcc). Ending the watch early saves nothing.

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

/** etcd treats this as the lowest key, and as "no upper bound" in a range end (RangeRequest in api/etcdserverpb). */
export const NUL = Buffer.alloc(1);

export type Range = (request: PageRequest) => Promise<Pick<RangePage, 'count' | 'more' | 'records'>>;

export interface Span {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

export interface Page {
  /** All keys in `span`, which may be none. */
  readonly records: readonly Buffer[];
  /** Begins where the span of the previous page has ended. */
  readonly span: Span;
}

/** The usual size of a page of large values. */
export const PAGE_BYTES = 4 * 2 ** 20;
const FIRST_PAGE_KEYS = 16;
/** Counting the keys of this many pages takes etcd about as long as serving one. */
const MAX_COUNTED_PAGES = 64;

/**
 * For each page, etcd counts all keys up to the end of the range, so small pages of a large range take quadratic time.
 * A request therefore ends with the keys that share the first `depth` bytes of its start. With a million keys, the page
 * after /jobs/0012345 ends at /jobs/0013. Only the page that starts there counts further, to /jobs/002.
 */
export async function* readPages(
  range: Range,
  { key: first, rangeEnd: last }: Span,
  maxKeys: number = MAX_PAGE_KEYS,
): AsyncGenerator<Page, void, undefined> {
  let limit = FIRST_PAGE_KEYS;
  let depth = 0;
  let widening = 1;
  for (let key: Buffer | undefined = first; key !== undefined;) {
    const end = endOf(key.subarray(0, depth), last);
    const rangeEnd = end ?? last;
    const page = await fetchIfSmallEnough(range, { key, rangeEnd, limit: BigInt(limit) });
    if (page === undefined) {
      limit = Math.ceil(limit / 8);
      continue;
    }

    const { records, more, count } = page;
    const lastRecord = records.at(-1);
    if (lastRecord !== undefined) limit = fittingKeysOf(records, maxKeys);
    if (more && lastRecord !== undefined) {
      const next: Buffer = Buffer.concat([keyOf(lastRecord), NUL]);
      yield { records, span: { key, rangeEnd: next } };
      if (count > MAX_COUNTED_PAGES * maxKeys) depth = narrowed(depth, sharedLengthOf(keyOf(records[0]!), keyOf(lastRecord)));
      widening = 1;
      key = next;
    } else {
      yield { records, span: { key, rangeEnd } };
      depth = Math.max(0, Math.min(depth, end?.length ?? 0) - widening);
      widening *= 2;
      key = end;
    }
  }
}

/** @returns undefined if the response exceeds the limit of this client or of a proxy */
async function fetchIfSmallEnough(
  range: Range,
  request: Span & { readonly limit: bigint },
): Promise<Awaited<ReturnType<Range>> | undefined> {
  try {
    return await range(request);
  } catch (error) {
    if (request.limit > 1n && error instanceof WardenError && isTooLargeError(error)) return undefined;
    throw error;
  }
}

/** Returns the length of the page after these records. Adjacent keys often have similar sizes. */
export function fittingKeysOf(records: readonly Buffer[], maxKeys: number = MAX_PAGE_KEYS): number {
  return Math.max(1, Math.min(maxKeys, Math.floor((PAGE_BYTES * records.length) / bytesOf(records))));
}

export function bytesOf(records: readonly Buffer[]): number {
  return records.reduce((sum, record) => sum + record.length, 0);
}

/** Goes halfway to the prefix that the keys of the last page share. */
function narrowed(depth: number, sharedLength: number): number {
  return Math.max(depth + 1, Math.floor((depth + sharedLength) / 2));
}

function sharedLengthOf(a: Buffer, b: Buffer): number {
  const at = a.findIndex((byte, index) => byte !== b[index]);
  return at === -1 ? a.length : at;
}

/** Returns the first key after all keys with this prefix, or undefined if there is none before `last`. */
export function endOf(prefix: Buffer, last: Buffer): Buffer | undefined {
  const at = prefix.findLastIndex((byte) => byte < 0xff);
  if (at === -1) return undefined;
  const end = Buffer.from(prefix.subarray(0, at + 1));
  end[at]! += 1;
  return last.equals(NUL) || end.compare(last) < 0 ? end : undefined;
}

export async function readFirstRecords(range: Range, span: Span, limit: number): Promise<Buffer[]> {
  const found: Buffer[] = [];
  for await (const { records } of readPages(range, span)) {
    pushAll(found, records);
    if (found.length >= limit) break;
  }
  return found.slice(0, limit);
}
