/**
 * Reads the live keys and values of one member page by page, without disturbing its other clients: reads are
 * serializable, with a pause between pages. Beyond a limit, the keys of each prefix are only counted and sampled.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { WardenError } from '../../errors.ts';
import { type KeyValue, parseKeyValue } from '../../mvcc/key-value.ts';
import { isTooLargeError } from './keys-client.ts';
import type { LiveRangeBounds } from './live-range.ts';
import { type MemberClient, withMember } from '../client/member-client.ts';
import type { PageRequest, RangePage } from '../transport/range-page.ts';
import type { ClusterAccess } from '../types.ts';

export interface LiveLimits {
  /** The limits of the full scan: bytes of keys and values, and duration. */
  readonly maxBytes: number;
  readonly maxMs: number;
  /** The limits of the estimate that follows an incomplete scan. */
  readonly prefixes: number;
  readonly estimateMs: number;
}

/** This much data is read in a second or two and is small compared with a snapshot. A busy host takes longer. */
export const QUICK_SCAN_LIMITS: LiveLimits = { maxBytes: 64 * 1024 * 1024, maxMs: 8_000, prefixes: 200, estimateMs: 3_000 };

export interface LiveScan {
  /**
   * Returns a prefix of the key, such as its directory, or an empty buffer. For each prefix etcd scans all keys after
   * it, so fewer are better.
   */
  readonly prefixOf: (key: Buffer) => Buffer;
  /** Called once, and again if the scan restarts as an estimate. @returns a callback for each key and the number of keys it represents */
  readonly begin: () => (record: KeyValue, weight: number) => void;
  readonly limits: LiveLimits;
  readonly bounds?: LiveRangeBounds;
}

export interface LiveScanResult {
  readonly keys: number;
  /** The size of the keys and values that were read. The database needs somewhat more. */
  readonly bytes: number;
  /** False if there is more data than was read. All keys were then reported as samples. */
  readonly whole: boolean;
  /** The number of keys that no sample represents, because time ran out. */
  readonly missed: number;
}

const PAGE_BYTES = 4 * 1024 * 1024;
const FIRST_PAGE_KEYS = 16;
/** etcd loads a complete page into memory, and larger values may follow. */
const MAX_PAGE_KEYS = 500;
/** A page may have this many times as many keys as the previous page. */
const PAGE_GROWTH_FACTOR = 4;

const SAMPLED_KEYS = 4n;
/** The samples of a prefix start at several positions, because adjacent keys have similar sizes. */
const SAMPLE_POSITIONS = ['', '4', 'b', 'm'].map((text) => Buffer.from(text));

/** etcd treats this as the lowest key, and as "no upper bound" in a range end. */
const NUL = Buffer.alloc(1);

export type Range = (request: PageRequest) => Promise<Pick<RangePage, 'count' | 'more' | 'records'>>;

/** @throws WardenError `permission-denied`, or the reason why the member does not respond */
export function readLiveData(access: ClusterAccess, endpoint: string, scan: LiveScan, signal: AbortSignal): Promise<LiveScanResult> {
  return withMember(access, endpoint, (client) =>
    readKeys((request) => client.page({ ...request, serializable: true }, signal), scan, signal),
  );
}

/** Counts the keys that existed at this revision. etcd reads only its index for that. */
export async function countKeys(client: MemberClient, revision: bigint, signal: AbortSignal): Promise<bigint> {
  return (await client.page({ key: NUL, rangeEnd: NUL, revision, countOnly: true, serializable: true }, signal)).count;
}

export async function readKeys(range: Range, scan: LiveScan, signal: AbortSignal): Promise<LiveScanResult> {
  const { from: key = NUL, to: rangeEnd = NUL } = scan.bounds ?? {};
  const span = { key: key.length === 0 ? NUL : key, rangeEnd };
  const throttled: Range = async (request) => {
    const startedMs = performance.now();
    const page = await range(request);
    await sleep(performance.now() - startedMs, undefined, { signal });
    return page;
  };
  const keys = Number((await range({ ...span, countOnly: true })).count);
  const { seen, bytes, isEnd } = await readPages(throttled, span, keys, scan);
  const whole = isEnd || seen >= keys;
  return { keys, bytes, whole, missed: whole ? 0 : Math.max(0, keys - (await estimate(throttled, span, scan))) };
}

interface Span {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

/**
 * For each page, etcd counts all keys up to the end of the range. So if a prefix spans more than a page, the range is
 * limited to that prefix. Each prefix starts with a small page, because only adjacent keys have similar sizes.
 */
async function readPages(
  range: Range,
  { key: first, rangeEnd: last }: Span,
  keys: number,
  { begin, prefixOf, limits }: LiveScan,
): Promise<{ readonly seen: number; readonly bytes: number; readonly isEnd: boolean }> {
  const onRecord = begin();
  const deadlineMs = performance.now() + limits.maxMs;
  let key = first;
  let end: Buffer | undefined;
  let [seen, bytes, limit] = [0, 0, FIRST_PAGE_KEYS];
  while (seen < keys && bytes < limits.maxBytes && performance.now() < deadlineMs) {
    const page = await range({ key, rangeEnd: end ?? last, limit: BigInt(limit) }).catch((error: unknown) => {
      if (limit > 1 && error instanceof WardenError && isTooLargeError(error)) return undefined;
      throw error;
    });
    if (page === undefined) {
      limit = Math.ceil(limit / 8);
      continue;
    }
    const records = page.records.map(parseKeyValue);
    const size = records.reduce((sum, record) => sum + record.key.length + record.value.length, 0);
    for (const record of records) onRecord(record, 1);
    seen += records.length;
    bytes += size;
    const [from, to] = [records[0], records.at(-1)];
    if (page.more && from !== undefined && to !== undefined) {
      key = Buffer.concat([to.key, NUL]);
      const prefix = prefixOf(to.key);
      if (prefix.length > 0 && prefix.equals(prefixOf(from.key))) end ??= endOf(prefix, last);
      limit = Math.max(
        1,
        Math.min(MAX_PAGE_KEYS, PAGE_GROWTH_FACTOR * limit, Math.floor((PAGE_BYTES * records.length) / Math.max(1, size))),
      );
    } else if (end === undefined) return { seen, bytes, isEnd: true };
    else {
      key = end;
      end = undefined;
      limit = FIRST_PAGE_KEYS;
    }
  }
  return { seen, bytes, isEnd: false };
}

/** Samples each prefix and skips the remaining keys. @returns the number of keys that the samples represent */
async function estimate(range: Range, { key: first, rangeEnd: last }: Span, { prefixOf, begin, limits }: LiveScan): Promise<number> {
  const onRecord = begin();
  const deadlineMs = performance.now() + limits.estimateMs;
  let covered = 0;
  let key: Buffer | undefined = first;
  for (let prefixes = 0; key !== undefined && prefixes < limits.prefixes && performance.now() < deadlineMs; prefixes += 1) {
    const [next] = (await range({ key, rangeEnd: last, limit: 1n, keysOnly: true })).records.map(parseKeyValue);
    if (next === undefined) break;
    const own = prefixOf(next.key);
    // Keys without a prefix are sampled by their first character.
    const prefix = Buffer.from(own.length > 0 ? own : next.key.subarray(0, 1));
    const end = endOf(prefix, last);
    const rangeEnd = end ?? last;
    const from = prefix.compare(first) < 0 ? first : prefix;
    const keys = Number((await range({ key: from, rangeEnd, countOnly: true })).count);
    const pages = await Promise.all(SAMPLE_POSITIONS.map((at) => range({ key: Buffer.concat([from, at]), rangeEnd, limit: SAMPLED_KEYS })));
    const samples = pages.flatMap(({ records }) => records.map(parseKeyValue));
    for (const sample of samples) onRecord(sample, keys / samples.length);
    if (samples.length > 0) covered += keys;
    key = end;
  }
  return covered;
}

/** Returns the first key after all keys with this prefix, or undefined if there is none before `last`. */
function endOf(prefix: Buffer, last: Buffer): Buffer | undefined {
  const at = prefix.findLastIndex((byte) => byte < 0xff);
  if (at === -1) return undefined;
  const end = Buffer.from(prefix.subarray(0, at + 1));
  end[at]! += 1;
  return last.equals(NUL) || end.compare(last) < 0 ? end : undefined;
}
