/**
 * The pass in file order. It scans every page whose header looks like a branch or leaf, which may include free pages. Its
 * results are therefore provisional until the tree has been walked, and overlapping runs are all scanned.
 */
import { type Meta, parseMeta } from '../../boltdb/meta.ts';
import { BRANCH, ELEMENT_LENGTH, HEADER_LENGTH, LEAF } from '../../boltdb/page.ts';
import { type Crc32cInstance, createCrc32cInstance, DATA_AT } from '../crc32c/program.ts';
import { BranchCache } from './branch-cache.ts';
import type { LeafLocation, LeafReader } from './leaf-reader.ts';
import { LeafTable } from './leaf-table.ts';
import type { RecordTable } from './record-table.ts';

const META_AT = HEADER_LENGTH;
const META_LENGTH = 64;
const WASM_PAGE = 2 ** 16;

/** The number of bytes per step, which equals one archive frame. */
const STEP_BYTES = 2 ** 20;

/** Longer runs are read again later. Four values of etcd's largest request (1.5 MiB) fit. */
const MAX_RUN_BYTES = 8 * 2 ** 20;

/** Receives each intact leaf of records, which may be a free page. Must not throw, and must not retain the leaf. */
export type LeafListener = (page: number, leaf: LeafLocation) => void;

export class PageScanner {
  readonly leaves = new LeafTable();
  readonly records: RecordTable;
  readonly branches: BranchCache;
  /** The layout from the newer meta page. If the first one is invalid, nothing is scanned. */
  layout: { readonly pageSize: number; readonly littleEndian: boolean; readonly pages: number } | undefined;
  /** The number of leaves that this pass has summarized. They come first in `leaves`. */
  seen = 0;
  readonly #reader: LeafReader;
  readonly #onLeaf: LeafListener | undefined;
  #crc32c: Crc32cInstance | undefined = createCrc32cInstance();
  #memory: Buffer = Buffer.from(this.#crc32c!.memory.buffer);
  #view = new DataView(this.#memory.buffer);
  /** This object is reused for all leaves. */
  readonly #location: { -readonly [Name in keyof LeafLocation]: LeafLocation[Name] };
  /** The number of buffered bytes that have not been scanned yet, and their offset in the file. */
  #held = 0;
  #heldFrom = 0;
  #next = 0;
  /** How many more bytes may be checksummed. Overlapping runs could otherwise take quadratic time. */
  #budget = 2 * MAX_RUN_BYTES;

  constructor(records: RecordTable, branches: BranchCache, reader: LeafReader, onLeaf?: LeafListener) {
    this.records = records;
    this.branches = branches;
    this.#onLeaf = onLeaf;
    this.#reader = reader;
    const { run } = this.#crc32c!;
    const crc = (at: number, length: number, before: number): number => ~run(at, length, ~before) >>> 0;
    this.#location = { bytes: this.#memory, view: this.#view, start: 0, end: 0, littleEndian: true, crc };
  }

  write(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; at += STEP_BYTES)
      this.#consume(at === 0 && bytes.length <= STEP_BYTES ? bytes : bytes.subarray(at, at + STEP_BYTES));
  }

  /** Frees the memory of the pass, but keeps its results. */
  end(): void {
    this.#crc32c = undefined;
    this.#memory = Buffer.alloc(0);
    this.#view = new DataView(this.#memory.buffer);
    this.#location.bytes = this.#memory;
    this.#location.view = this.#view;
  }

  #consume(bytes: Buffer): void {
    if (this.#crc32c === undefined) return;
    this.#budget += 2 * bytes.length;
    this.#reserve(this.#held + bytes.length);
    this.#memory.set(bytes, DATA_AT + this.#held);
    this.#held += bytes.length;
    if (this.layout === undefined && !this.#readLayout()) {
      this.#drop(this.#held);
      return;
    }
    this.#scanPages();
    const { pageSize } = this.layout!;
    this.#drop(Math.min(this.#held, this.#next * pageSize - this.#heldFrom));
  }

  /** @returns whether there is a valid meta page */
  #readLayout(): boolean {
    const first = this.#heldFrom === 0 ? this.#metaAt(0) : undefined;
    if (first === undefined) return false;
    // In a snapshot, the first page is the newer one. In a member's own file it can be either, and their lengths can differ.
    const second = this.#metaAt(first.pageSize);
    const meta = second?.pageSize === first.pageSize && second.txid > first.txid ? second : first;
    this.layout = { pageSize: meta.pageSize, littleEndian: meta.order.name === 'little-endian', pages: Number(meta.highWater) };
    this.#location.littleEndian = this.layout.littleEndian;
    this.#next = 2;
    return true;
  }

  #metaAt(offset: number): Meta | undefined {
    if (this.#held < offset + META_AT + META_LENGTH) return undefined;
    const start = DATA_AT + offset + META_AT;
    return parseMeta(Buffer.from(this.#memory.subarray(start, start + META_LENGTH)));
  }

  /** Scans pages as long as their complete runs are in memory. */
  #scanPages(): void {
    const { pageSize, littleEndian, pages } = this.layout!;
    const view = this.#view;
    for (; this.#next < pages; this.#next += 1) {
      const offset = this.#next * pageSize - this.#heldFrom;
      if (offset + pageSize > this.#held) return;
      const start = DATA_AT + offset;
      if (view.getUint32(littleEndian ? start : start + 4, littleEndian) !== this.#next) continue;
      if (view.getUint32(littleEndian ? start + 4 : start, littleEndian) !== 0) continue;
      const flags = view.getUint16(start + 8, littleEndian);
      const overflow = view.getUint32(start + 12, littleEndian);
      if (flags === BRANCH && overflow === 0) this.#cacheBranch(start, pageSize, littleEndian);
      const length = (overflow + 1) * pageSize;
      if (flags !== LEAF || length > MAX_RUN_BYTES || this.#next + overflow >= pages || length > this.#budget) continue;
      if (offset + length > this.#held) return;
      this.#scanLeaf(start, length, overflow + 1);
    }
  }

  #scanLeaf(start: number, length: number, pages: number): void {
    const reader = this.#reader;
    this.#budget -= length;
    this.#location.start = start;
    this.#location.end = start + length;
    if (!reader.read(this.#location)) return;
    this.leaves.add(this.#next, pages, reader, this.records.count);
    this.seen += 1;
    this.records.add(reader.records, reader.count);
    this.#onLeaf?.(this.#next, this.#location);
  }

  #cacheBranch(start: number, pageSize: number, littleEndian: boolean): void {
    const count = this.#view.getUint16(start + 10, littleEndian);
    const table = HEADER_LENGTH + count * ELEMENT_LENGTH;
    if (count === 0 || table > pageSize) return;
    // Keys are in order, so the last one ends the used bytes.
    const last = table - ELEMENT_LENGTH;
    const used = last + this.#view.getUint32(start + last, littleEndian) + this.#view.getUint32(start + last + 4, littleEndian);
    if (used <= pageSize) this.branches.add(this.#next, this.#memory.subarray(start, start + used));
  }

  #reserve(length: number): void {
    const missing = DATA_AT + length - this.#memory.length;
    if (missing <= 0) return;
    const { memory } = this.#crc32c!;
    memory.grow(Math.ceil(missing / WASM_PAGE));
    this.#memory = Buffer.from(memory.buffer);
    this.#view = new DataView(memory.buffer);
    this.#location.bytes = this.#memory;
    this.#location.view = this.#view;
  }

  #drop(length: number): void {
    if (length <= 0) return;
    this.#memory.copyWithin(DATA_AT, DATA_AT + length, DATA_AT + this.#held);
    this.#held -= length;
    this.#heldFrom += length;
  }
}
