/** Reads the keys of a live cluster at one revision, in order, with linearizable paged reads. */
import { WardenError } from '../../errors.ts';
import { type KeyValue, parseKeyValue } from '../../mvcc/key-value.ts';
import { succeeds } from '../../util/waiting.ts';
import { keysDenied } from '../client/call-errors.ts';
import { type PageRequest, RANGE_PAGE, type RangePage, STATUS } from '../transport/codecs.ts';
import type { ClusterAccess } from '../types.ts';
import { FailoverClient } from './failover-client.ts';
import {
  bytesOf,
  isAnyPageBounded,
  MAX_CONCURRENT_PAGES,
  MAX_PAGE_KEYS,
  NUL,
  type Page,
  PAGE_BYTES,
  type Range,
  readPages,
  type Span,
} from './pages.ts';

export interface LiveRangeBounds {
  readonly from?: Buffer | undefined;
  readonly to?: Buffer | undefined;
}

const MAX_REPLY_BYTES = 64 * 1024 * 1024;

export class LiveRange {
  readonly #client: FailoverClient;
  readonly #user: string | undefined;
  #pinned: { readonly clusterId: bigint; readonly revision: bigint } | undefined;
  #allowsLargePages: boolean | undefined;

  constructor(access: ClusterAccess) {
    this.#client = new FailoverClient(access, { maxReplyBytes: MAX_REPLY_BYTES });
    this.#user = access.user;
  }

  /**
   * Pins the revision for all reads: `at`, or the latest.
   * @throws WardenError `permission-denied`, or the reason why no endpoint responds
   */
  async pin(bounds: LiveRangeBounds, signal: AbortSignal, at?: bigint): Promise<{ readonly clusterId: bigint; readonly revision: bigint }> {
    if (this.#pinned !== undefined) return this.#pinned;
    const { clusterId, revision } = await this.#range({ ...spanOf(bounds), limit: 1n, keysOnly: true }, signal);
    this.#pinned = { clusterId, revision: at ?? revision };
    return this.#pinned;
  }

  /**
   * Yields the keys in ascending order, without their values.
   * @throws WardenError `revision-compacted` if the cluster compacts the revision during the read
   */
  async *pages(bounds: LiveRangeBounds, signal: AbortSignal): AsyncGenerator<KeyValue[], void, undefined> {
    const { revision } = await this.pin(bounds, signal);
    const range: Range = (request) => this.#range({ ...request, revision, keysOnly: true }, signal);
    for await (const { records } of readPages(range, spanOf(bounds))) yield records.map(parseKeyValue);
  }

  /** Like `pages`, but in fewer round trips and with more load on the member. */
  async *comparisonPages(
    bounds: LiveRangeBounds,
    { expected, keysOnly }: { readonly expected: ExpectedKeys; readonly keysOnly: boolean },
    signal: AbortSignal,
  ): AsyncGenerator<KeyValue[], void, undefined> {
    const { revision } = await this.pin(bounds, signal);
    this.#allowsLargePages ??= await this.#probeLargePages(revision, signal);
    const read: ComparisonRead = {
      range: (request, requestSignal) => this.#range({ ...request, revision, keysOnly }, requestSignal),
      span: spanOf(bounds),
      expected,
      allowsLargePages: this.#allowsLargePages,
    };
    for await (const { records } of readComparisonPages(read, signal)) yield records.map(parseKeyValue);
  }

  /** A key with its value; undefined when it did not exist at the revision. */
  async get(key: Buffer, signal: AbortSignal): Promise<KeyValue | undefined> {
    return (await this.getAll(key, key, signal))[0];
  }

  /** The keys from `first` to `last` with their values, in one request. The caller must know that they fit a page. */
  async getAll(first: Buffer, last: Buffer, signal: AbortSignal): Promise<KeyValue[]> {
    const to = Buffer.concat([last, NUL]);
    const { revision } = await this.pin({ from: first, to }, signal);
    const keys = first.equals(last) ? { key: first } : { key: first, rangeEnd: to };
    const { records } = await this.#range({ ...keys, revision }, signal);
    return records.map(parseKeyValue);
  }

  /** The number of keys at the revision. etcd counts them in its index. */
  async count(signal: AbortSignal, bounds: LiveRangeBounds = {}): Promise<bigint> {
    const { revision } = await this.pin(bounds, signal);
    return (await this.#range({ ...spanOf(bounds), revision, limit: 1n, keysOnly: true }, signal)).count;
  }

  close(): void {
    this.#client.close();
  }

  async #probeLargePages(revision: bigint, signal: AbortSignal): Promise<boolean> {
    try {
      const { dbSizeInUse, header } = await this.#client.run('reading the database size', signal, ({ call }) => call(STATUS, {}));
      return isAnyPageBounded({ dbSizeInUse: Number(dbSizeInUse), revision: header?.revision ?? 0n }, revision);
    } catch {
      // The size only affects the speed. If the cluster is unreachable, the first page reports that.
      return false;
    }
  }

  async #range(request: PageRequest, signal: AbortSignal): Promise<RangePage> {
    try {
      // Reads are safe to retry.
      return await this.#client.run('reading keys', signal, ({ call }) => call(RANGE_PAGE, request));
    } catch (error) {
      if (!(error instanceof WardenError)) throw error;
      if (error.code === 'permission-denied') throw keysDenied(error, this.#user, 'read');
      if (error.code === 'revision-compacted')
        throw new WardenError('revision-compacted', `the cluster compacted revision ${this.#pinned?.revision ?? '?'} during the read`, {
          hint: 'rerun the command; it takes less time with a prefix',
          cause: error,
        });
      throw error;
    }
  }
}

export function spanOf({ from, to }: LiveRangeBounds): Span {
  return { key: from === undefined || from.length === 0 ? NUL : from, rangeEnd: to ?? NUL };
}

// Reads a range of keys in few round trips, for a comparison that an operator waits for. A small database is read in
// large pages. In a large one, pages stay small, and several spans of the range are read at once.

/** The keys that the other side of the comparison has in the range, in order. They affect only the speed. */
type ExpectedKeys = AsyncIterable<{ readonly key: Buffer }>;

export interface ComparisonRead {
  /** All requests must read the same revision. */
  readonly range: (request: PageRequest, signal: AbortSignal) => ReturnType<Range>;
  readonly span: Span;
  readonly expected: ExpectedKeys;
  /** The result of `isAnyPageBounded`. */
  readonly allowsLargePages: boolean;
}

const LARGE_PAGE_KEYS = 2_000;
/** Concurrent pages lie this far apart, so a run of large values is loaded one or two pages at a time. */
const SPAN_KEYS = 15 * MAX_PAGE_KEYS;
/** A span has more pages only if it has gained keys. */
const MAX_BUFFERED_PAGES = 32;

interface StartedSpan {
  readonly buffered: Promise<Page[]>;
  readonly remaining: AsyncIterable<Page>;
}

/** Yields the pages in key order. Requests that are in flight when the caller stops are canceled. */
export async function* readComparisonPages(read: ComparisonRead, signal: AbortSignal): AsyncGenerator<Page, void, undefined> {
  const stopped = new AbortController();
  const untilStopped = AbortSignal.any([signal, stopped.signal]);
  const range: Range = (request) => read.range(request, untilStopped);
  if (read.allowsLargePages) return yield* readPages(range, read.span, LARGE_PAGE_KEYS);

  const started: StartedSpan[] = [];
  try {
    for await (const span of splitSpan(read.span, read.expected)) {
      started.push(startSpan(range, span));
      if (started.length === MAX_CONCURRENT_PAGES) yield* finishSpan(started.shift()!);
    }
    while (started.length > 0) yield* finishSpan(started.shift()!);
  } finally {
    stopped.abort();
  }
}

/** A page starts after the last key of the previous one. The expected keys provide starts that need no response. */
async function* splitSpan(whole: Span, expected: ExpectedKeys): AsyncGenerator<Span, void, undefined> {
  let start = whole.key;
  let seen = 0;
  for await (const { key } of expected) {
    seen += 1;
    if (seen % SPAN_KEYS !== 0) continue;
    yield { key: start, rangeEnd: key };
    start = key;
  }
  yield { key: start, rangeEnd: whole.rangeEnd };
}

function startSpan(range: Range, span: Span): StartedSpan {
  const pages = readPages(range, span);
  const buffered = bufferPages(pages);
  // A failure is thrown when the caller reaches this span.
  void succeeds(buffered);
  return { buffered, remaining: pages };
}

async function* finishSpan({ buffered, remaining }: StartedSpan): AsyncGenerator<Page, void, undefined> {
  yield* await buffered;
  yield* remaining;
}

async function bufferPages(pages: AsyncIterator<Page, void>): Promise<Page[]> {
  const buffered: Page[] = [];
  let bytes = 0;
  while (bytes < PAGE_BYTES && buffered.length < MAX_BUFFERED_PAGES) {
    const next = await pages.next();
    if (next.done === true) break;
    buffered.push(next.value);
    bytes += bytesOf(next.value.records);
  }
  return buffered;
}
