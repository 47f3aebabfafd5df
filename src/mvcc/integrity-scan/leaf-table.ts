/** The summaries of all leaves, in typed arrays: about 50 bytes per leaf, or 13 MiB per GiB of small records. */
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

interface Chunk {
  readonly mains: Float64Array;
  readonly words: Uint32Array;
}

/** The offset of each field in `words`. */
const WORD = { page: 0, pages: 1, counts: 2, creations: 3, firstSub: 4, lastSub: 5, crc: 6, length: 7, record: 8, flags: 9 } as const;
const WORDS = 10;

/** The leaves of bucket `key`. */
export interface OrderedLeaves {
  readonly leaves: LeafTable;
  /** The leaf numbers in key order. */
  readonly order: Uint32Array;
}

export class LeafTable {
  count = 0;
  readonly #chunks: Chunk[] = [];

  /**
   * @param pages the length of its run
   * @param record the number of its first record
   * @returns the number of the leaf
   */
  add(page: number, pages: number, leaf: LeafReader, record: number): number {
    const index = this.count;
    if ((index & IN_CHUNK) === 0) this.#chunks.push({ mains: new Float64Array(2 * CHUNK), words: new Uint32Array(WORDS * CHUNK) });
    const { mains, words } = this.#chunkOf(index);
    const at = (index & IN_CHUNK) * WORDS;
    mains[(index & IN_CHUNK) * 2] = leaf.firstMain;
    mains[(index & IN_CHUNK) * 2 + 1] = leaf.lastMain;
    words[at + WORD.page] = page;
    words[at + WORD.pages] = pages;
    words[at + WORD.counts] = leaf.count | (leaf.tombstones << 16);
    words[at + WORD.creations] = leaf.creations;
    words[at + WORD.firstSub] = leaf.firstSub;
    words[at + WORD.lastSub] = leaf.lastSub;
    words[at + WORD.crc] = leaf.crc;
    words[at + WORD.length] = leaf.length;
    words[at + WORD.record] = record;
    words[at + WORD.flags] =
      (leaf.firstTombstone ? FIRST_TOMBSTONE : 0) |
      (leaf.lastTombstone ? LAST_TOMBSTONE : 0) |
      (leaf.gapless ? GAPLESS : 0) |
      (leaf.hasBumpMarker ? BUMP_MARKER : 0) |
      (leaf.kubernetes ? KUBERNETES : 0) |
      (leaf.encryptedAtRest ? ENCRYPTED_AT_REST : 0);
    this.count = index + 1;
    return index;
  }

  page(leaf: number): number {
    return this.#word(leaf, WORD.page);
  }

  pages(leaf: number): number {
    return this.#word(leaf, WORD.pages);
  }

  /** The number of records. */
  size(leaf: number): number {
    return this.#word(leaf, WORD.counts) & 0xffff;
  }

  tombstones(leaf: number): number {
    return this.#word(leaf, WORD.counts) >>> 16;
  }

  creations(leaf: number): number {
    return this.#word(leaf, WORD.creations);
  }

  creationsSince(main: number): number {
    let sum = 0;
    for (let leaf = 0; leaf < this.count; leaf += 1) if (this.lastMain(leaf) > main) sum += this.creations(leaf);
    return sum;
  }

  crc(leaf: number): number {
    return this.#word(leaf, WORD.crc);
  }

  length(leaf: number): number {
    return this.#word(leaf, WORD.length);
  }

  record(leaf: number): number {
    return this.#word(leaf, WORD.record);
  }

  firstMain(leaf: number): number {
    return this.#chunkOf(leaf).mains[(leaf & IN_CHUNK) * 2]!;
  }

  lastMain(leaf: number): number {
    return this.#chunkOf(leaf).mains[(leaf & IN_CHUNK) * 2 + 1]!;
  }

  firstSub(leaf: number): number {
    return this.#word(leaf, WORD.firstSub);
  }

  lastSub(leaf: number): number {
    return this.#word(leaf, WORD.lastSub);
  }

  firstTombstone(leaf: number): boolean {
    return (this.#word(leaf, WORD.flags) & FIRST_TOMBSTONE) !== 0;
  }

  lastTombstone(leaf: number): boolean {
    return (this.#word(leaf, WORD.flags) & LAST_TOMBSTONE) !== 0;
  }

  gapless(leaf: number): boolean {
    return (this.#word(leaf, WORD.flags) & GAPLESS) !== 0;
  }

  hasBumpMarker(leaf: number): boolean {
    return (this.#word(leaf, WORD.flags) & BUMP_MARKER) !== 0;
  }

  kubernetes(leaf: number): boolean {
    return (this.#word(leaf, WORD.flags) & KUBERNETES) !== 0;
  }

  encryptedAtRest(leaf: number): boolean {
    return (this.#word(leaf, WORD.flags) & ENCRYPTED_AT_REST) !== 0;
  }

  #word(leaf: number, word: number): number {
    return this.#chunkOf(leaf).words[(leaf & IN_CHUNK) * WORDS + word]!;
  }

  #chunkOf(leaf: number): Chunk {
    return this.#chunks[leaf >>> CHUNK_BITS]!;
  }
}
