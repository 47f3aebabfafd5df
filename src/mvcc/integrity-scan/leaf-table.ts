/**
 * The summaries of all leaves, in typed arrays. An 8 GiB database has one or two million leaves. Neighbors are similar,
 * so a full chunk stores each field as the difference from its minimum, in as few bytes as possible: about 20 per leaf.
 */
import type { LeafReader } from './leaf-reader.ts';

const CHUNK_BITS = 12;
const CHUNK = 2 ** CHUNK_BITS;
const IN_CHUNK = CHUNK - 1;

const FIRST_TOMBSTONE = 1;
const LAST_TOMBSTONE = 2;
const GAPLESS = 4;
const BUMP_MARKER = 8;
const KUBERNETES = 16;
const ENCRYPTED_AT_REST = 32;
const MAY_HAVE_PATRONI = 64;

/** The columns of a chunk. `span` is the last main revision minus the first. */
const FIELD = {
  firstMain: 0,
  span: 1,
  firstSub: 2,
  lastSub: 3,
  page: 4,
  pages: 5,
  size: 6,
  tombstones: 7,
  creations: 8,
  crc: 9,
  length: 10,
  record: 11,
  flags: 12,
} as const;
const FIELDS = 13;

interface Column {
  readonly base: number;
  readonly values: Uint8Array | Uint16Array | Uint32Array | Float64Array;
}

/** Shared by all columns whose values are equal. */
const ZEROS = new Uint8Array(CHUNK);

/** The leaves of bucket `key`. */
export interface OrderedLeaves {
  readonly leaves: LeafTable;
  /** The leaf numbers in key order. */
  readonly order: Uint32Array;
}

export class LeafTable {
  count = 0;
  /** {@link FIELDS} columns for each full chunk. */
  readonly #columns: Column[] = [];
  /** The columns of the last chunk, one after the other. */
  #open = new Float64Array(0);
  /** The number of leaves in full chunks. */
  #packed = 0;

  /**
   * @param pages the length of its run
   * @param record the number of its first record
   * @returns the number of the leaf
   */
  add(page: number, pages: number, leaf: LeafReader, record: number): number {
    const index = this.count;
    if (index === 0) this.#open = new Float64Array(FIELDS * CHUNK);
    else if ((index & IN_CHUNK) === 0) this.#packChunk();
    const open = this.#open;
    const at = index & IN_CHUNK;
    open[FIELD.firstMain * CHUNK + at] = leaf.firstMain;
    open[FIELD.span * CHUNK + at] = leaf.lastMain - leaf.firstMain;
    open[FIELD.firstSub * CHUNK + at] = leaf.firstSub;
    open[FIELD.lastSub * CHUNK + at] = leaf.lastSub;
    open[FIELD.page * CHUNK + at] = page;
    open[FIELD.pages * CHUNK + at] = pages;
    open[FIELD.size * CHUNK + at] = leaf.count;
    open[FIELD.tombstones * CHUNK + at] = leaf.tombstones;
    open[FIELD.creations * CHUNK + at] = leaf.creations;
    open[FIELD.crc * CHUNK + at] = leaf.crc >>> 0;
    open[FIELD.length * CHUNK + at] = leaf.length;
    open[FIELD.record * CHUNK + at] = record;
    open[FIELD.flags * CHUNK + at] =
      (leaf.firstTombstone ? FIRST_TOMBSTONE : 0) |
      (leaf.lastTombstone ? LAST_TOMBSTONE : 0) |
      (leaf.gapless ? GAPLESS : 0) |
      (leaf.hasBumpMarker ? BUMP_MARKER : 0) |
      (leaf.kubernetes ? KUBERNETES : 0) |
      (leaf.encryptedAtRest ? ENCRYPTED_AT_REST : 0) |
      (leaf.mayHavePatroni ? MAY_HAVE_PATRONI : 0);
    this.count = index + 1;
    return index;
  }

  page(leaf: number): number {
    return this.#get(leaf, FIELD.page);
  }

  pages(leaf: number): number {
    return this.#get(leaf, FIELD.pages);
  }

  /** The number of records. */
  size(leaf: number): number {
    return this.#get(leaf, FIELD.size);
  }

  tombstones(leaf: number): number {
    return this.#get(leaf, FIELD.tombstones);
  }

  creations(leaf: number): number {
    return this.#get(leaf, FIELD.creations);
  }

  creationsSince(main: number): number {
    let sum = 0;
    for (let leaf = 0; leaf < this.count; leaf += 1) if (this.lastMain(leaf) > main) sum += this.creations(leaf);
    return sum;
  }

  crc(leaf: number): number {
    return this.#get(leaf, FIELD.crc);
  }

  length(leaf: number): number {
    return this.#get(leaf, FIELD.length);
  }

  record(leaf: number): number {
    return this.#get(leaf, FIELD.record);
  }

  firstMain(leaf: number): number {
    return this.#get(leaf, FIELD.firstMain);
  }

  lastMain(leaf: number): number {
    return this.firstMain(leaf) + this.#get(leaf, FIELD.span);
  }

  firstSub(leaf: number): number {
    return this.#get(leaf, FIELD.firstSub);
  }

  lastSub(leaf: number): number {
    return this.#get(leaf, FIELD.lastSub);
  }

  firstTombstone(leaf: number): boolean {
    return (this.#get(leaf, FIELD.flags) & FIRST_TOMBSTONE) !== 0;
  }

  lastTombstone(leaf: number): boolean {
    return (this.#get(leaf, FIELD.flags) & LAST_TOMBSTONE) !== 0;
  }

  gapless(leaf: number): boolean {
    return (this.#get(leaf, FIELD.flags) & GAPLESS) !== 0;
  }

  hasBumpMarker(leaf: number): boolean {
    return (this.#get(leaf, FIELD.flags) & BUMP_MARKER) !== 0;
  }

  kubernetes(leaf: number): boolean {
    return (this.#get(leaf, FIELD.flags) & KUBERNETES) !== 0;
  }

  encryptedAtRest(leaf: number): boolean {
    return (this.#get(leaf, FIELD.flags) & ENCRYPTED_AT_REST) !== 0;
  }

  mayHavePatroni(leaf: number): boolean {
    return (this.#get(leaf, FIELD.flags) & MAY_HAVE_PATRONI) !== 0;
  }

  #get(leaf: number, field: number): number {
    if (leaf >= this.#packed) return this.#open[field * CHUNK + (leaf & IN_CHUNK)]!;
    const { base, values } = this.#columns[(leaf >>> CHUNK_BITS) * FIELDS + field]!;
    return base + values[leaf & IN_CHUNK]!;
  }

  #packChunk(): void {
    for (let field = 0; field < FIELDS; field += 1) this.#columns.push(pack(this.#open.subarray(field * CHUNK, (field + 1) * CHUNK)));
    this.#packed += CHUNK;
  }
}

/** @param numbers integers below 2^53, which this function overwrites */
function pack(numbers: Float64Array): Column {
  let base = Infinity;
  let highest = 0;
  for (let i = 0; i < CHUNK; i += 1) {
    base = Math.min(base, numbers[i]!);
    highest = Math.max(highest, numbers[i]!);
  }
  const range = highest - base;
  if (range === 0) return { base, values: ZEROS };
  for (let i = 0; i < CHUNK; i += 1) numbers[i]! -= base;
  const Narrowest = range < 2 ** 8 ? Uint8Array : range < 2 ** 16 ? Uint16Array : range < 2 ** 32 ? Uint32Array : Float64Array;
  return { base, values: new Narrowest(numbers) };
}
