/** Sorts the records of a snapshot. Each full run is sorted in memory and written to disk, and all runs are merged at the end. */
import type { Scratch, ScratchFile } from '../../mvcc/scratch.ts';
import { release } from '../../store/release-buffer.ts';
import type { RecordFields } from './record-fields.ts';
import { addItem, addItems, compareItems, createRun, itemLength, type ItemLocation } from './sort-run.ts';
import { createSorter } from './sort.ts';
import { indexInvalid } from './format.ts';

/** Enough for 100 000 records with keys of 40 bytes. */
const RUN_LENGTH = 8 * 2 ** 20;

/** The number of bytes of a run to read or write at a time. */
const CHUNK_BYTES = 2 ** 18;
/** With many runs, reads get smaller so that all buffers together stay below this size. */
const MERGE_BYTES = 8 * 2 ** 20;
const MIN_CHUNK_BYTES = 2 ** 16;

/** Iterates over the items of a run. */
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
  async addItems(items: Buffer): Promise<void> {
    if (addItems(this.#run, items)) return;
    await this.#spill();
    if (!addItems(this.#run, items)) throw new Error(`${items.length} bytes of items do not fit in a run`);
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
