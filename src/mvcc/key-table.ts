/** Maps digests of keys to numbers, so that a pass can track millions of keys. */

/**
 * Maps digests of keys to numbers, with open addressing in typed arrays. For a million keys it
 * needs 20 MB, where a Map with string keys needs 100 MB.
 */
const INITIAL_SLOTS = 16;

const DIGEST_BYTES = 8;

export class KeyTable {
  /** `columns` numbers per slot. `claim` may replace it when the table grows. */
  values: Float64Array | Uint32Array;
  size = 0;
  readonly columns: number;
  readonly #words: boolean;
  /**
   * Signed, because V8 stores small signed integers without an object, even in code that is not
   * compiled yet.
   */
  #digests: Int32Array;
  #mask: number;

  /**
   * @param words store unsigned 32-bit integers, in half the memory
   * @param keys the expected number of keys, because growing costs time and memory
   */
  constructor(columns: number, words = false, keys = 0) {
    this.columns = columns;
    this.#words = words;
    let slots = INITIAL_SLOTS;
    while (slots * 3 < keys * 4) slots *= 2;
    this.#mask = slots - 1;
    this.#digests = new Int32Array(this.slots * 2);
    this.values = this.#allocateValues(slots);
  }

  get slots(): number {
    return this.#mask + 1;
  }

  get bytes(): number {
    return this.slots * (DIGEST_BYTES + this.values.BYTES_PER_ELEMENT * this.columns);
  }

  /** Returns the slot of a digest, or -1. Its numbers start at `values[slot * columns]`. */
  find(high: number, low: number): number {
    const slot = this.#seek(high | 0, storedLowOf(high, low));
    return this.taken(slot) ? slot : -1;
  }

  /** Returns the slot of a digest, and adds it with zeros when it is new. */
  claim(high: number, low: number): number {
    const mark = storedLowOf(high, low);
    let slot = this.#seek(high | 0, mark);
    if (this.taken(slot)) return slot;
    // Above three quarters, finding a free slot takes much longer.
    if ((this.size + 1) * 4 > this.slots * 3) {
      this.#grow();
      slot = this.#seek(high | 0, mark);
    }
    this.#digests[slot * 2] = high;
    this.#digests[slot * 2 + 1] = mark;
    this.size += 1;
    return slot;
  }

  taken(slot: number): boolean {
    return this.#digests[slot * 2] !== 0 || this.#digests[slot * 2 + 1] !== 0;
  }

  /** `high` and `low` return the two halves of the digest. */
  high(slot: number): number {
    return this.#digests[slot * 2]! >>> 0;
  }

  low(slot: number): number {
    return this.#digests[slot * 2 + 1]! >>> 0;
  }

  #seek(high: number, low: number): number {
    const digests = this.#digests;
    let slot = low & this.#mask;
    for (;;) {
      const a = digests[slot * 2]!;
      const b = digests[slot * 2 + 1]!;
      if ((a === high && b === low) || (a === 0 && b === 0)) return slot;
      slot = (slot + 1) & this.#mask;
    }
  }

  #grow(): void {
    const { values, columns, slots } = this;
    const digests = this.#digests;
    this.#mask = slots * 2 - 1;
    this.#digests = new Int32Array(slots * 4);
    this.values = this.#allocateValues(slots * 2);
    for (let old = 0; old < slots; old += 1) {
      const high = digests[old * 2]!;
      const low = digests[old * 2 + 1]!;
      if (high === 0 && low === 0) continue;
      const slot = this.#seek(high, low);
      this.#digests[slot * 2] = high;
      this.#digests[slot * 2 + 1] = low;
      for (let i = 0; i < columns; i += 1) this.values[slot * columns + i] = values[old * columns + i]!;
    }
  }

  #allocateValues(slots: number): Float64Array | Uint32Array {
    return this.#words ? new Uint32Array(slots * this.columns) : new Float64Array(slots * this.columns);
  }
}

/** Two zeros mark a free slot, so the all-zero digest is stored with a low half of 1. */
function storedLowOf(high: number, low: number): number {
  return high === 0 && low === 0 ? 1 : low | 0;
}

// Seeded 64-bit digests, which represent keys when a pass must track millions of them. Two keys collide with a
// probability of 1 in 2^64, so an unexpected result is recomputed with a different seed before it is trusted.

/**
 * Writes the digest into the first two elements of `out`, because it must not allocate: it is
 * called for every record.
 */
export type KeyDigest = (key: Buffer, seed: number, out: Uint32Array) => void;

/**
 * MurmurHash3_x86_128 (public domain, A. Appleby) with two lanes. Each lane has its own constants and mixes in the
 * other lane, so a collision in one lane does not make a collision in the other more likely.
 * @param seed an unsigned 32-bit number
 */
export function digestKey(key: Buffer, seed: number, out: Uint32Array): void {
  digestBytes(key, 0, key.length, seed, out);
}

/** Digests the bytes from `from` to `to`, without creating a view for each key. */
export function digestBytes(bytes: Uint8Array, from: number, to: number, seed: number, out: Uint32Array): void {
  const length = to - from;
  let a = seed | 0;
  let b = avalanche(seed ^ 0x239b961b);
  let at = from;
  for (; at + 4 <= to; at += 4) {
    const block = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    a = step(a ^ first(block), 19, b, 0x561ccd1b);
    b = step(b ^ second(block), 17, a, 0x0bcaa747);
  }
  // At most three bytes remain. The length is mixed in below, so that `a` and `a\0` differ.
  let rest = 0;
  for (let shift = 0; at < to; at += 1, shift += 8) rest |= bytes[at]! << shift;
  a ^= first(rest) ^ length;
  b ^= second(rest) ^ Math.imul(length, 0x38b34ae5);
  a = (a + b) | 0;
  b = (b + a) | 0;
  a = avalanche(a);
  b = avalanche(b);
  a = (a + b) | 0;
  b = (b + a) | 0;
  out[0] = a;
  out[1] = b;
}

function first(block: number): number {
  return Math.imul(rotate(Math.imul(block, 0x239b961b), 15), 0xab0e9789);
}

function second(block: number): number {
  return Math.imul(rotate(Math.imul(block, 0xab0e9789), 16), 0x38b34ae5);
}

function step(lane: number, bits: number, other: number, constant: number): number {
  return (Math.imul(rotate(lane, bits) + other, 5) + constant) | 0;
}

function avalanche(lane: number): number {
  let mixed = lane;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
  return mixed ^ (mixed >>> 16);
}

function rotate(lane: number, bits: number): number {
  return (lane << bits) | (lane >>> (32 - bits));
}
