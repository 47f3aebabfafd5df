/** Puts the leaves in key order. This walks the branches, and does not re-read leaves that the file-order pass has summarized. */
import type { Bolt } from '../../boltdb/bolt.ts';
import { check } from '../../boltdb/check.ts';
import { type Children, ELEMENT_LENGTH, HEADER_LENGTH, type Page } from '../../boltdb/page.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { clearedElements } from '../../boltdb/strict.ts';
import type { Claims, TreeVisitor } from '../../boltdb/walk.ts';
import { updateCrc32c } from '../crc32c/crc32c.ts';
import { notEtcd } from '../errors.ts';
import { type LeafReader, MAIN_HIGH_LIMIT, readWord } from './leaf-reader.ts';
import type { LeafTable } from './leaf-table.ts';
import type { PageScanner } from './page-scanner.ts';

/** The walk creates about 100 bytes of garbage per leaf, and V8 treats half of it as long-lived. */
const GC_INTERVAL_LEAVES = 2 ** 17;

interface OrderOptions extends Pick<TreeVisitor, 'onCleared'> {
  readonly signal: AbortSignal;
  readonly freeMemory?: (() => void) | undefined;
}

/**
 * Checks the entire structure, and the records of leaves that the file-order pass did not summarize.
 * @returns the leaves of bucket `key` in key order, as numbers in `scan.leaves`
 * @throws WardenError `bolt-damaged`, `not-etcd`
 */
export async function orderLeaves(db: Bolt, scan: PageScanner, reader: LeafReader, options: OrderOptions): Promise<Uint32Array> {
  const { signal, freeMemory, onCleared } = options;
  const { leaves, records } = scan;
  const { pageSize, order, highWater } = db.meta;
  const littleEndian = order.name === 'little-endian';
  const { layout } = scan;
  const same = layout?.pageSize === pageSize && layout.littleEndian === littleEndian && layout.pages === Number(highWater);
  const index = new PageIndex(leaves, same ? leaves.count : 0, same ? layout.pages : 0);
  let inOrder = new Uint32Array(1024);
  let count = 0;

  function append(leaf: number): void {
    if (count === inOrder.length) inOrder = new Uint32Array(inOrder.buffer.transfer(2 * inOrder.byteLength));
    inOrder[count] = leaf;
    count += 1;
    if (count % GC_INTERVAL_LEAVES === 0) freeMemory?.();
  }

  function matchesBranch(leaf: number, branch: Children, i: number, upper: Buffer | undefined): boolean {
    const content = HEADER_LENGTH + leaves.size(leaf) * ELEMENT_LENGTH + leaves.length(leaf);
    // The same rule as `runFault` in boltdb/strict.ts.
    if (leaves.pages(leaf) > Math.floor(content / pageSize) + 1) return false;
    const { bytes, keys, count: children } = branch;
    const at = 2 * i;
    if (!isAtLeast(leaves, leaf, bytes, keys[at]!, keys[at + 1]!)) return false;
    if (i + 1 < children) return isBelow(leaves, leaf, bytes, keys[at + 2]!, keys[at + 3]!);
    return upper === undefined || isBelow(leaves, leaf, upper, 0, upper.length);
  }

  function visitor(claims: Claims): TreeVisitor {
    return {
      onCleared,
      // If anything is wrong, the walk reads the leaf and reports the problem.
      skipLeaf(branch, i, upper, path) {
        if (path.length !== 1 || path[0] !== 'key') return false;
        const id = branch.ids[i]!;
        const leaf = index.find(id);
        if (leaf === -1 || !matchesBranch(leaf, branch, i, upper) || claims.claim(id, leaves.pages(leaf)) !== undefined) return false;
        append(leaf);
        return true;
      },
      leaf(page) {
        if (page.path.length === 1 && page.path[0] === 'key' && page.count > 0) rereadLeaf(page);
      },
    };
  }

  function rereadLeaf(page: Page): void {
    const { bytes } = page;
    const location = {
      bytes,
      view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length),
      start: 0,
      end: bytes.length,
      littleEndian,
      crc: (at: number, length: number, before: number) => updateCrc32c(before, bytes.subarray(at, at + length)),
    };
    if (!reader.read(location, clearedElements(page))) throw notEtcd(`page ${page.id} (bucket key), ${reader.problem}`);
    append(leaves.add(page.id, 1, reader, records.count));
    records.add(reader.records, reader.count);
  }

  await check(db, { signal, visitor });
  return inOrder.slice(0, count);
}

/**
 * `isAtLeast` and `isBelow` compare the first or last key of a leaf with a branch key. They return false if the branch
 * key is not a revision below 2^53. They create no objects, because they are called for each leaf.
 */
function isAtLeast(leaves: LeafTable, leaf: number, key: Buffer, at: number, end: number): boolean {
  return (
    isExact(key, at, end) && compareToKey(leaves.firstMain(leaf), leaves.firstSub(leaf), leaves.firstTombstone(leaf), key, at, end) >= 0
  );
}

function isBelow(leaves: LeafTable, leaf: number, key: Buffer, at: number, end: number): boolean {
  return isExact(key, at, end) && compareToKey(leaves.lastMain(leaf), leaves.lastSub(leaf), leaves.lastTombstone(leaf), key, at, end) < 0;
}

function isExact(key: Buffer, at: number, end: number): boolean {
  const length = end - at;
  const tombstone = length === 18 && key[at + 17] === 0x74;
  return (length === 17 || tombstone) && key[at + 8] === 0x5f && readWord(key, at) < MAIN_HIGH_LIMIT && readWord(key, at + 9) === 0;
}

function compareToKey(main: number, sub: number, tombstone: boolean, key: Buffer, at: number, end: number): number {
  return (
    main - (readWord(key, at) * 2 ** 32 + readWord(key, at + 4)) || sub - readWord(key, at + 13) || Number(tombstone) - (end - at - 17)
  );
}

/** Each branch has about a hundred leaves, so this takes a few milliseconds. */
const YIELD_INTERVAL_BRANCHES = 16;

/**
 * Reads branches from the cache of the file-order pass, if it has them. In a file with many changes, each branch may be in
 * a different frame.
 */
export function withCachedBranches(file: RandomAccess, scan: PageScanner, yieldToEventLoop?: () => Promise<void>): RandomAccess {
  const pageSize = scan.layout?.pageSize ?? 0;
  const page = Buffer.alloc(pageSize);
  let fromMemory = 0;
  return {
    size: file.size,
    async read(offset, length, signal) {
      const kept = length === pageSize && offset % pageSize === 0 ? await scan.branches.read(offset / pageSize) : undefined;
      if (kept === undefined) return await file.read(offset, length, signal);
      fromMemory += 1;
      if (fromMemory % YIELD_INTERVAL_BRANCHES === 0) await yieldToEventLoop?.();
      page.set(kept);
      page.fill(0, kept.length);
      return page;
    },
  };
}

/** Finds the leaf at a page, with two bits per page: 512 KiB at 8 GiB. */
export class PageIndex {
  readonly #bits: Uint32Array;
  /** The number of leaves before the pages of each word. */
  readonly #before: Uint32Array;

  /**
   * @param leafCount the number of leading leaves to index, which are in page order
   * @param pages the number of pages in the database
   */
  constructor(leaves: LeafTable, leafCount: number, pages: number) {
    const words = Math.ceil(pages / 32);
    this.#bits = new Uint32Array(words);
    this.#before = new Uint32Array(words);
    for (let leaf = 0; leaf < leafCount; leaf += 1) {
      const page = leaves.page(leaf);
      this.#bits[page >>> 5]! |= 1 << (page & 31);
    }
    let count = 0;
    for (let word = 0; word < words; word += 1) {
      this.#before[word] = count;
      count += popCount(this.#bits[word]!);
    }
  }

  find(page: number): number {
    const word = Math.floor(page / 32);
    const bits = this.#bits[word] ?? 0;
    const bit = page % 32;
    return (bits & (1 << bit)) === 0 ? -1 : this.#before[word]! + popCount(bits & ((1 << bit) - 1));
  }
}

function popCount(word: number): number {
  const pairs = word - ((word >>> 1) & 0x55555555);
  const fours = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
  return Math.imul((fours + (fours >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}
