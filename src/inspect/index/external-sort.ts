/** Sorts the records of a snapshot. Each full run is sorted in memory and written to disk, and all runs are merged at the end. */
import type { Scratch, ScratchFile } from '../../mvcc/scratch.ts';
import { release } from '../../store/release-buffer.ts';
import { indexInvalid } from './format.ts';
import type { RecordFields } from './record-fields.ts';
import {
  addItem,
  addItems,
  compareItems,
  createRun,
  ITEM_KEY,
  itemLength,
  type ItemLocation,
  type PagesInTree,
  readU32,
  REVISION_BYTES,
  type Run,
} from './sort-run.ts';

/** Enough for 100 000 records with keys of 40 bytes. */
const RUN_LENGTH = 8 * 2 ** 20;

/** The number of bytes of a run to read or write at a time. */
const CHUNK_BYTES = 2 ** 18;
/** With many runs, reads get smaller so that all buffers together stay below this size. */
const MERGE_BYTES = 8 * 2 ** 20;
const MIN_CHUNK_BYTES = 2 ** 16;

interface ItemCursor {
  readonly bytes: Buffer;
  readonly at: number;
  /** @returns false after the last item */
  next(): boolean | Promise<boolean>;
}

export class ExternalSort {
  readonly #run;
  readonly #sorter;
  readonly #scratch: Scratch;
  #file: ScratchFile | undefined;
  readonly #written: { readonly from: number; readonly to: number }[] = [];

  /** @param runLength set by tests */
  constructor(scratch: Scratch, runLength = RUN_LENGTH) {
    this.#run = createRun(runLength);
    this.#sorter = createSorter(this.#run.starts.length);
    this.#scratch = scratch;
  }

  /** @returns a promise only if the run is full and spills to disk, which keeps the common case fast */
  add(leaf: Buffer, location: ItemLocation, fields: RecordFields): void | Promise<void> {
    if (!addItem(this.#run, leaf, location, fields)) return this.#addToNextRun(leaf, location, fields);
  }

  async #addToNextRun(leaf: Buffer, location: ItemLocation, fields: RecordFields): Promise<void> {
    await this.#spill();
    if (!addItem(this.#run, leaf, location, fields)) throw indexInvalid(`a key of ${fields.keyEnd - fields.keyAt} bytes is too long`);
  }

  /** @param items complete items, which are much shorter than a run */
  async addItems(items: Buffer, tree: PagesInTree): Promise<void> {
    if (addItems(this.#run, items, tree)) return;
    await this.#spill();
    if (!addItems(this.#run, items, tree)) throw new Error(`${items.length} bytes of items do not fit in a run`);
  }

  /** Calls `use` for all items in order. An item is valid until `use` returns or its promise resolves. */
  async merge(use: (item: Buffer, at: number) => void | Promise<void>): Promise<void> {
    const step = Math.max(MIN_CHUNK_BYTES, Math.min(CHUNK_BYTES, Math.floor(MERGE_BYTES / Math.max(1, this.#written.length))));
    const cursors: ItemCursor[] = this.#written.map(({ from, to }) => new WrittenRun(this.#file!, from, to, step));
    cursors.push(new RunInMemory(this.#run.bytes, this.#run.starts, this.#sorter.sort(this.#run)));
    const heap: ItemCursor[] = [];
    for (const cursor of cursors) if (await cursor.next()) heap.push(cursor);
    heap.sort((a, b) => compareItems(a.bytes, a.at, b.bytes, b.at));
    while (heap.length > 0) {
      const top = heap[0]!;
      const used = use(top.bytes, top.at);
      if (used !== undefined) await used;
      const next = top.next();
      if (typeof next === 'boolean' ? next : await next) siftDown(heap);
      else {
        const last = heap.pop()!;
        if (heap.length > 0) {
          heap[0] = last;
          siftDown(heap);
        }
      }
    }
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }

  async #spill(): Promise<void> {
    this.#file ??= await this.#scratch.create();
    const { bytes, starts } = this.#run;
    const from = this.#file.size;
    let buffer = Buffer.allocUnsafeSlow(CHUNK_BYTES);
    let used = 0;
    for (const item of this.#sorter.sort(this.#run)) {
      const start = starts[item]!;
      const length = itemLength(bytes, start);
      if (used + length > buffer.length) {
        await this.#file.append(buffer.subarray(0, used));
        used = 0;
        if (length > buffer.length) buffer = Buffer.allocUnsafeSlow(length);
      }
      used += bytes.copy(buffer, used, start, start + length);
    }
    await this.#file.append(buffer.subarray(0, used));
    this.#written.push({ from, to: this.#file.size });
    this.#run.count = 0;
    this.#run.used = 0;
  }
}

class RunInMemory implements ItemCursor {
  readonly bytes: Buffer;
  readonly #starts: Uint32Array;
  readonly #order: Uint32Array;
  #index = -1;

  constructor(bytes: Buffer, starts: Uint32Array, order: Uint32Array) {
    this.bytes = bytes;
    this.#starts = starts;
    this.#order = order;
  }

  get at(): number {
    return this.#starts[this.#order[this.#index]!]!;
  }

  next(): boolean {
    this.#index += 1;
    return this.#index < this.#order.length;
  }
}

class WrittenRun implements ItemCursor {
  bytes: Buffer = Buffer.alloc(0);
  at = 0;
  readonly #file: ScratchFile;
  readonly #step: number;
  #from: number;
  readonly #to: number;

  constructor(file: ScratchFile, from: number, to: number, step: number) {
    this.#file = file;
    this.#from = from;
    this.#to = to;
    this.#step = step;
  }

  next(): boolean | Promise<boolean> {
    if (this.bytes.length > 0) this.at += itemLength(this.bytes, this.at);
    if (this.#hasCompleteItem()) return true;
    return this.at < this.bytes.length || this.#from < this.#to ? this.#refill() : false;
  }

  #hasCompleteItem(): boolean {
    const rest = this.bytes.length - this.at;
    return rest >= 4 && itemLength(this.bytes, this.at) <= rest;
  }

  async #refill(): Promise<boolean> {
    do {
      const rest = this.bytes.subarray(this.at);
      // A long item needs several reads.
      const length = Math.min(this.#step, this.#to - this.#from);
      const more = await this.#file.read(this.#from, length);
      this.#from += length;
      const before = this.bytes;
      this.bytes = rest.length === 0 ? more : Buffer.concat([rest, more]);
      if (this.bytes !== more) release(more);
      release(before);
      this.at = 0;
    } while (!this.#hasCompleteItem() && this.#from < this.#to);
    return this.#hasCompleteItem();
  }
}

/** Restores the heap order after the first item has changed. */
function siftDown(heap: ItemCursor[]): void {
  const item = heap[0]!;
  let index = 0;
  for (;;) {
    let child = 2 * index + 1;
    if (child >= heap.length) break;
    if (child + 1 < heap.length && compareItems(heap[child + 1]!.bytes, heap[child + 1]!.at, heap[child]!.bytes, heap[child]!.at) < 0)
      child += 1;
    if (compareItems(item.bytes, item.at, heap[child]!.bytes, heap[child]!.at) <= 0) break;
    heap[index] = heap[child]!;
    index = child;
  }
  heap[index] = item;
}

// Sorts the items of a run by key and revision, five times as fast as with `Buffer.compare`. It packs four symbols and the
// number of the item into 64 bits, which V8 sorts natively. Equal items continue with the next four symbols.

/** A word has four symbols of 9 bits (0 = end of the key, else the byte plus one) and 24 bits for the number of the item. */
const SYMBOLS = 4;
const NUMBER_BITS = 24;
const MAX_ITEMS = 2 ** NUMBER_BITS;

/** Groups up to this size use insertion sort. */
const INSERTION_SORT_THRESHOLD = 24;

export interface Sorter {
  /** @returns the numbers of the items in order, valid until the next call */
  sort(run: Run): Uint32Array;
}

function createSorter(capacity: number): Sorter {
  if (capacity > MAX_ITEMS) throw new Error(`a run of ${capacity} items exceeds the limit of ${MAX_ITEMS}`);
  const order = new Uint32Array(capacity);
  const packed = new BigUint64Array(capacity);
  // Writing the words in halves avoids a BigInt for each, which would take longer than the sort.
  const halves = new Uint32Array(packed.buffer);
  const [low, high] = halvesOf();
  let bytes: Buffer = Buffer.alloc(0);
  let starts: Uint32Array = order;

  function sortGroup(from: number, to: number, depth: number): void {
    if (to - from <= INSERTION_SORT_THRESHOLD) {
      insertionSort(from, to);
      return;
    }
    const first = starts[order[from]!]!;
    let shared = Number.MAX_SAFE_INTEGER;
    for (let i = from + 1; i < to && shared > depth; i += 1) shared = sharedSymbols(bytes, first, starts[order[i]!]!, depth, shared);
    // All items are copies of one record, from free pages.
    if (shared === Number.MAX_SAFE_INTEGER) return;
    for (let i = from; i < to; i += 1) pack(i, shared);
    packed.subarray(from, to).sort();
    for (let i = from; i < to; i += 1) order[i] = halves[2 * i + low]! & (MAX_ITEMS - 1);
    for (let begin = from; begin < to;) {
      let end = begin + 1;
      while (end < to && sameSymbols(begin, end)) end += 1;
      if (end - begin > 1) sortGroup(begin, end, shared + SYMBOLS);
      begin = end;
    }
  }

  function pack(i: number, depth: number): void {
    const item = order[i]!;
    const start = starts[item]!;
    const keyLength = readU32(bytes, start + 4);
    const s0 = symbolAt(bytes, start, keyLength, depth);
    const s1 = symbolAt(bytes, start, keyLength, depth + 1);
    const s2 = symbolAt(bytes, start, keyLength, depth + 2);
    const s3 = symbolAt(bytes, start, keyLength, depth + 3);
    halves[2 * i + high] = (s0 << 19) | (s1 << 10) | (s2 << 1) | (s3 >> 8);
    halves[2 * i + low] = ((s3 & 0xff) << NUMBER_BITS) | item;
  }

  function sameSymbols(a: number, b: number): boolean {
    return halves[2 * a + high] === halves[2 * b + high] && halves[2 * a + low]! >>> NUMBER_BITS === halves[2 * b + low]! >>> NUMBER_BITS;
  }

  function insertionSort(from: number, to: number): void {
    for (let i = from + 1; i < to; i += 1) {
      const item = order[i]!;
      const at = starts[item]!;
      let position = i;
      while (position > from && compareItems(bytes, starts[order[position - 1]!]!, bytes, at) > 0) {
        order[position] = order[position - 1]!;
        position -= 1;
      }
      order[position] = item;
    }
  }

  return {
    sort(run) {
      bytes = run.bytes;
      starts = run.starts;
      for (let i = 0; i < run.count; i += 1) order[i] = i;
      sortGroup(0, run.count, 0);
      return order.subarray(0, run.count);
    },
  };
}

/** The symbols of an item are those of its key, the end of the key, and those of its revision. */
function symbolAt(bytes: Buffer, start: number, keyLength: number, position: number): number {
  if (position < keyLength) return bytes[start + ITEM_KEY + position]! + 1;
  if (position === keyLength || position > keyLength + REVISION_BYTES) return 0;
  return bytes[start + ITEM_KEY + position - 1]! + 1;
}

/** The number of equal symbols at the start, from `from` up to `limit`. */
function sharedSymbols(bytes: Buffer, a: number, b: number, from: number, limit: number): number {
  const aLength = readU32(bytes, a + 4);
  const bLength = readU32(bytes, b + 4);
  const shorter = aLength < bLength ? aLength : bLength;
  let i = from;
  while (i < shorter && i < limit && bytes[a + ITEM_KEY + i] === bytes[b + ITEM_KEY + i]) i += 1;
  if (i === limit || i < shorter || aLength !== bLength) return i;
  if (i === aLength) i += 1; // Skip the end-of-key symbol of both keys.
  for (; i <= aLength + REVISION_BYTES && i < limit; i += 1) if (bytes[a + ITEM_KEY + i - 1] !== bytes[b + ITEM_KEY + i - 1]) return i;
  return limit;
}

/** The order of the halves depends on the host's byte order. */
function halvesOf(): readonly [low: 0 | 1, high: 0 | 1] {
  return new Uint32Array(BigUint64Array.of(1n).buffer)[0] === 1 ? [0, 1] : [1, 0];
}
