/**
 * Reads a range of keys in few round trips, for a comparison that an operator waits for. A small database is read in
 * large pages. In a large one, pages stay small, and several spans of the range are read at once.
 */
import { succeeds } from '../../util/waiting.ts';
import type { PageRequest } from '../transport/range-page.ts';
import { MAX_CONCURRENT_PAGES, MAX_PAGE_KEYS } from './load-limit.ts';
import { bytesOf, type Page, PAGE_BYTES, type Range, readPages, type Span } from './pages.ts';

/** The keys that the other side of the comparison has in the range, in order. They affect only the speed. */
export type ExpectedKeys = AsyncIterable<{ readonly key: Buffer }>;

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
