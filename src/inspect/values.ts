/** Reads many values of a snapshot. Each random read decodes an entire frame, and in an object store it costs a round trip. */
import { collectGarbage } from '../archive/free-memory.ts';
import { FRAME_LENGTH } from '../archive/zstd/frames.ts';
import { readAhead } from '../store/read/read-ahead.ts';
import type { KeyDirectory, KeyEntry, KeyRevision } from './types.ts';

const BATCH_KEYS = 50_000;
const BATCH_BYTES = 8 * 2 ** 20;
/**
 * The number of reads between forced garbage collections. Decoded frames stay cached for a while, so they survive
 * young-generation collections.
 */
const READS_PER_GC = 2000;
/** A collection takes time in proportion to the heap, which grows with the keys of an `undelete`. This keeps the total linear. */
const WORK_PER_GC_TIME = 10;
/** A frame is in memory twice, as stored and as plain bytes. */
const FRAME_READ_BYTES = 2 * FRAME_LENGTH;

export interface UnreadValue {
  /** Undefined if the size is unknown without reading the value. */
  readonly valueBytes: number | undefined;
  /** The offset of the value in the file. */
  readonly at?: number | undefined;
  /** See `RandomAccess`. */
  readonly isRemote?: boolean | undefined;
  /** The buffer is valid until the next read from the same source. */
  readonly value: (signal: AbortSignal) => Promise<Buffer>;
}

export function unreadValueOf(directory: KeyDirectory, entry: KeyEntry, revision: KeyRevision): UnreadValue {
  return {
    valueBytes: revision.valueBytes,
    at: 'at' in revision ? Number(revision.at) : undefined,
    isRemote: directory.isRemote,
    value: (signal) => directory.value(entry, revision, signal),
  };
}

/**
 * Reads in file order, and several frames at once from an object store.
 * @param convert must not keep the buffer
 * @returns the results in the order of `values`
 */
export async function mapValues<Result>(
  values: readonly UnreadValue[],
  convert: (value: Buffer) => Result,
  signal: AbortSignal,
): Promise<Result[]> {
  const results: Result[] = [];
  const offsetOf = (index: number): number => values[index]!.at ?? 0;
  const inFileOrder = [...values.keys()].sort((a, b) => offsetOf(a) - offsetOf(b));
  async function readEach(indexes: readonly number[], reading: AbortSignal): Promise<void> {
    for (const index of indexes) results[index] = convert(await values[index]!.value(reading));
  }
  if (values.every(({ isRemote }) => isRemote === true)) {
    const byFrame = Map.groupBy(inFileOrder, (index) => Math.floor(offsetOf(index) / FRAME_LENGTH));
    await Array.fromAsync(readAhead([...byFrame.values()], readEach, { signal, bytesOf: () => FRAME_READ_BYTES }));
  } else {
    await readEach(inFileOrder, signal);
  }
  return results;
}

/** Yields each item with a copy of its value, in the given order. One batch is in memory at a time. */
export async function* readValues<Item extends UnreadValue>(
  items: AsyncIterable<Item> | Iterable<Item>,
  signal: AbortSignal,
): AsyncGenerator<readonly [Item, Buffer], void> {
  let reads = 0;
  let nextGcMs = 0;
  function copy(value: Buffer): Buffer {
    reads += 1;
    if (reads % READS_PER_GC === 0 && performance.now() >= nextGcMs) {
      const startMs = performance.now();
      collectGarbage();
      nextGcMs = performance.now() + WORK_PER_GC_TIME * (performance.now() - startMs);
    }
    return Buffer.from(value);
  }
  for await (const batch of inBatches(items, BATCH_KEYS, ({ valueBytes }) => valueBytes ?? BATCH_BYTES)) {
    reads = 0;
    const values = await mapValues(batch, copy, signal);
    for (const [index, item] of batch.entries()) yield [item, values[index]!];
  }
}

/** Ends a batch at `maxKeys` items, or once its values fill the memory that one batch may take. */
export async function* inBatches<Item>(
  items: AsyncIterable<Item> | Iterable<Item>,
  maxKeys: number,
  bytesOf: (item: Item) => number,
): AsyncGenerator<Item[], void> {
  let batch: Item[] = [];
  let bytes = 0;
  for await (const item of items) {
    batch.push(item);
    bytes += bytesOf(item);
    if (batch.length < maxKeys && bytes < BATCH_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  yield batch;
}
