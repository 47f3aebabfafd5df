/**
 * The ordered, bounded read-ahead for everything that is read from stores: ranges, segments and backups.
 */
import { raceTimeout } from '../../util/timeouts.ts';
import { orAbort, succeeds } from '../../util/waiting.ts';
import type { ObjectInfo, Store, StoreReadOptions } from '../types.ts';
import { readBudget, type ReadBudget } from './budget.ts';

const INITIAL_WINDOW = 8;
/** Every caller waits for the first result. Only a far store takes this long. */
const SLOW_FIRST_READ_MS = 200;

export interface ReadAheadOptions<Item> {
  readonly signal: AbortSignal;
  /** The memory that the read of an item takes. An item that exceeds the budget is read alone. */
  readonly bytesOf: (item: Item) => number;
  readonly budget?: ReadBudget | undefined;
}

interface StartedRead<Result> {
  readonly result: Promise<Result>;
  readonly bytes: number;
  isSettled: boolean;
}

/**
 * Yields the results in the order of the items, and throws an error only when its item is due. The window doubles
 * whenever the caller has had to wait, so a caller that is slower than the store holds little memory.
 * @param read its signal also aborts when the caller stops early
 */
export async function* readAhead<Item, Result>(
  items: readonly Item[],
  read: (item: Item, signal: AbortSignal) => Promise<Result>,
  { signal, bytesOf, budget = readBudget() }: ReadAheadOptions<Item>,
): AsyncGenerator<Result, void> {
  const stop = new AbortController();
  const reading = AbortSignal.any([signal, stop.signal]);
  const started: StartedRead<Result>[] = [];
  let window = Math.min(INITIAL_WINDOW, budget.requests);
  const startMs = performance.now();
  let heldBytes = 0;
  let next = 0;

  function fillWindow(): void {
    for (; next < items.length && started.length < window; next += 1) {
      const item = items[next]!;
      const bytes = bytesOf(item);
      if (started.length > 0 && heldBytes + bytes > budget.bytes) return;
      heldBytes += bytes;
      started.push(track(read(item, reading), bytes));
    }
  }

  try {
    for (let isFirst = true; ; isFirst = false) {
      signal.throwIfAborted();
      fillWindow();
      const [due] = started;
      if (due === undefined) return;
      const wasReady = due.isSettled;
      const result = await due.result;
      const hasWaited = isFirst ? performance.now() - startMs >= SLOW_FIRST_READ_MS : !wasReady;
      if (hasWaited) {
        window = Math.min(2 * window, budget.requests);
        fillWindow();
      }
      yield result;
      void started.shift();
      heldBytes -= due.bytes;
    }
  } finally {
    stop.abort();
    await Promise.allSettled(started.map(({ result }) => result));
  }
}

function track<Result>(result: Promise<Result>, bytes: number): StartedRead<Result> {
  const read = { result, bytes, isSettled: false };
  const settle = (): void => void (read.isSettled = true);
  result.then(settle, settle);
  return read;
}

// Starts a download before its reader is ready, so that the connections are open and the read-ahead is full by then.

/** The first block comes from the plain GET. Asking for the second starts the concurrent ranges. */
const EARLY_BLOCKS = 2;
/** A download that starts more slowly is cancelled, to free the link for the other requests of the caller. */
const START_TIMEOUT_MS = 1_500;
/** After this time, such as at a prompt, the server may close a paused response. */
const MAX_UNUSED_MS = 10_000;
/** The key index of a usual cluster is smaller. */
const MAX_COMPANION_BYTES = 2 << 20;

export interface EarlyDownload {
  /** Its first `stream` of the entire object continues the download. If that was given up, it starts a new one. */
  readonly store: Store;
  readonly cancel: () => Promise<void>;
}

/** @param companion an object that the caller reads in ranges. If it is small, it is fetched too, and then read from memory. */
export function startEarlyDownload(store: Store, key: string, signal: AbortSignal, companion?: string): EarlyDownload {
  const stop = new AbortController();
  const reading = AbortSignal.any([signal, stop.signal]);
  const download = store.stream(key, { signal: reading })[Symbol.asyncIterator]();
  const expiry = setTimeout(() => void cancel(), MAX_UNUSED_MS).unref();
  const firstBlocks: Buffer[] = [];
  let isClaimed = false;

  async function readFirstBlocks(): Promise<void> {
    while (firstBlocks.length < EARLY_BLOCKS) {
      const next = await download.next();
      if (next.done === true) return;
      firstBlocks.push(next.value);
    }
  }

  async function cancel(): Promise<void> {
    clearTimeout(expiry);
    stop.abort();
    if (download.return !== undefined) await succeeds(download.return());
    firstBlocks.length = 0;
  }

  // An error is dropped here. The new download meets it again, and reports it.
  const started = raceTimeout(START_TIMEOUT_MS, reading, readFirstBlocks).catch(cancel);

  async function* resume(readerSignal: AbortSignal): AsyncGenerator<Buffer, void> {
    clearTimeout(expiry);
    try {
      await orAbort(started, readerSignal);
      if (stop.signal.aborted) return yield* store.stream(key, { signal: readerSignal });
      yield* firstBlocks.splice(0);
      for (;;) {
        const next = await orAbort(download.next(), readerSignal);
        if (next.done === true) return;
        yield next.value;
      }
    } finally {
      await cancel();
    }
  }

  const stream: Store['stream'] = (wanted, options) => {
    const isSameRead = wanted === key && options.range === undefined && options.version === undefined;
    if (isClaimed || !isSameRead) return store.stream(wanted, options);
    isClaimed = true;
    return resume(options.signal);
  };
  return { store: { ...(companion === undefined ? store : withFetchedObject(store, companion, reading)), stream }, cancel };
}

/** If the object is missing, large or unreadable, the calls go to the store, which reports that. */
function withFetchedObject(store: Store, key: string, signal: AbortSignal): Store {
  async function fetch(): Promise<{ readonly info: ObjectInfo; readonly bytes: Buffer } | undefined> {
    const info = await store.head(key, { signal });
    if (info === undefined || info.size > MAX_COMPANION_BYTES) return undefined;
    return { info, bytes: await store.get(key, { signal, range: { offset: 0, length: info.size } }) };
  }
  const fetching = fetch().catch(() => undefined);
  const find = (wanted: string, options: StoreReadOptions): typeof fetching | undefined =>
    wanted === key && options.version === undefined ? orAbort(fetching, options.signal) : undefined;
  return {
    ...store,
    head: async (wanted, options) => (await find(wanted, options))?.info ?? store.head(wanted, options),
    async get(wanted, options) {
      const { range } = options;
      const known = range && (await find(wanted, options))?.bytes.subarray(range.offset, range.offset + range.length);
      // It is a copy, because some readers free their buffers.
      return known !== undefined && known.length === range?.length ? Buffer.from(known) : store.get(wanted, options);
    },
  };
}
