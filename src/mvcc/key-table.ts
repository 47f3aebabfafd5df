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
