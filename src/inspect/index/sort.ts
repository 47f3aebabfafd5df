/**
 * Sorts the items of a run by key and revision, five times as fast as with `Buffer.compare`. It packs four symbols and the
 * number of the item into 64 bits, which V8 sorts natively. Equal items continue with the next four symbols.
 */
import { compareItems, ITEM_KEY, REVISION_BYTES, type Run } from './sort-run.ts';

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

/** @param capacity maximum number of items */
export function createSorter(capacity: number): Sorter {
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
    for (let i = from + 1; i < to && shared > depth; i += 1)
      shared = Math.min(shared, sharedSymbols(bytes, first, starts[order[i]!]!, depth));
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
    const keyLength = bytes.readUInt32LE(start + 4);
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

/** The number of equal symbols at the start, which is at least `from`. */
function sharedSymbols(bytes: Buffer, a: number, b: number, from: number): number {
  const aLength = bytes.readUInt32LE(a + 4);
  const bLength = bytes.readUInt32LE(b + 4);
  const shorter = Math.min(aLength, bLength);
  let i = from;
  while (i < shorter && bytes[a + ITEM_KEY + i] === bytes[b + ITEM_KEY + i]) i += 1;
  if (i < shorter || aLength !== bLength) return i;
  if (i === aLength) i += 1; // Skip the end-of-key symbol of both keys.
  for (; i <= aLength + REVISION_BYTES; i += 1) if (bytes[a + ITEM_KEY + i - 1] !== bytes[b + ITEM_KEY + i - 1]) return i;
  return Number.MAX_SAFE_INTEGER;
}

/** The order of the halves depends on the host's byte order. */
function halvesOf(): readonly [low: 0 | 1, high: 0 | 1] {
  return new Uint32Array(BigUint64Array.of(1n).buffer)[0] === 1 ? [0, 1] : [1, 0];
}
