/** The ordered, bounded read-ahead for everything that is read from stores: ranges, segments and backups. */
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
