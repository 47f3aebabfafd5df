/** Encodes pages as bbolt does (internal/common/inode.go): header, element table, then keys and values without gaps. */
import { asError } from '../../errors.ts';
import { BUCKET_HEADER_LENGTH } from '../bucket-header.ts';
import { type ByteOrder, fnv1a64 } from '../meta.ts';
import { BRANCH, ELEMENT_LENGTH, HEADER_LENGTH, LEAF, tableLength } from '../page.ts';

export function writeHeader(
  into: Buffer,
  order: ByteOrder,
  page: { readonly id: number; readonly kind: 'branch' | 'leaf'; readonly count: number; readonly overflow: number },
): void {
  order.writeId(into, page.id, 0);
  order.writeU16(into, page.kind === 'leaf' ? LEAF : BRANCH, 8);
  order.writeU16(into, page.count, 10);
  order.writeU32(into, page.overflow, 12);
}

/**
 * Encodes a small bucket that is stored in its parent's leaf: a header of 16 zeros, then a leaf
 * without an ID.
 */
export function inlineBucket(entries: readonly NewEntry[], order: ByteOrder): Buffer {
  const image = Buffer.alloc(BUCKET_HEADER_LENGTH + leafLength(entries));
  const page = image.subarray(BUCKET_HEADER_LENGTH);
  writeHeader(page, order, { id: 0, kind: 'leaf', count: entries.length, overflow: 0 });
  let at = tableLength(entries.length);
  for (const [i, { key, value }] of entries.entries()) {
    const element = tableLength(i);
    order.writeU32(page, at - element, element + 4);
    order.writeU32(page, key.length, element + 8);
    order.writeU32(page, value.length, element + 12);
    at += key.copy(page, at);
    at += value.copy(page, at);
  }
  return image;
}

export function leafLength(entries: readonly NewEntry[]): number {
  return entries.reduce((sum, { key, value }) => sum + ELEMENT_LENGTH + key.length + value.length, HEADER_LENGTH);
}

export function bucketHeader(root: number, order: ByteOrder): Buffer {
  const header = Buffer.alloc(BUCKET_HEADER_LENGTH);
  order.writeId(header, root, 0);
  return header;
}

export interface NewMeta {
  readonly pageSize: number;
  readonly root: number;
  /** The length of the database in pages. */
  readonly pages: number;
  /** Must be even, because bbolt writes page 0 in even transactions. */
  readonly txid: bigint;
}

/**
 * Writes both meta pages. Page 1 is written first and makes the new tree current; page 0 then refers to the same tree.
 * Neither refers to a freelist, so etcd treats all pages outside the tree as free.
 */
export async function writeMetaPages(sink: PageSink, { pageSize, root, pages, txid }: NewMeta, order: ByteOrder): Promise<void> {
  for (const id of [1, 0]) {
    const page = Buffer.alloc(pageSize);
    order.writeId(page, id, 0);
    order.writeU16(page, 0x04, 8);
    const body = page.subarray(HEADER_LENGTH);
    order.writeU32(body, 0xed0cdaed, 0);
    order.writeU32(body, 2, 4);
    order.writeU32(body, pageSize, 8);
    order.writeId(body, root, 16);
    order.writeU64(body, 0xffffffffffffffffn, 32);
    order.writeId(body, pages, 40);
    order.writeU64(body, txid - BigInt(id), 48);
    order.writeU64(body, fnv1a64(body.subarray(0, 56)), 56);
    await sink.write(id * pageSize, page);
  }
}

// Collects consecutive pages into blocks for the sink: writing a megabyte costs about as much as
// writing one page.

const BLOCK_LENGTH = 2 ** 20;

/** The number of blocks that may be in flight to the disk while the next block is filled. */
const MAX_PENDING_WRITES = 3;

export class Blocks {
  readonly #sink: PageSink;
  #block: Buffer;
  #used = 0;
  #offset: number;
  #spare: Buffer[] = [];
  readonly #writing = new Set<Promise<void>>();
  #failure: Error | undefined;

  /** @param offset the file offset of the first byte */
  constructor(sink: PageSink, offset: number) {
    this.#sink = sink;
    this.#offset = offset;
    this.#block = Buffer.allocUnsafeSlow(BLOCK_LENGTH);
  }

  /**
   * Returns the next `length` bytes of the file. The caller must overwrite all of them before the
   * next call.
   */
  take(length: number): Buffer {
    if (this.#used + length > this.#block.length) this.#submitBlock(length);
    const view = this.#block.subarray(this.#used, this.#used + length);
    this.#used += length;
    return view;
  }

  /** Await the result, if there is one, before the next call of `take`. @throws errors of the sink */
  waitForSink(): Promise<void> | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#writing.size < MAX_PENDING_WRITES) return undefined;
    return Promise.race(this.#writing).then(() => {
      if (this.#failure !== undefined) throw this.#failure;
    });
  }

  /** Resolves when the sink has all bytes. @throws errors of the sink */
  async flush(): Promise<void> {
    this.#submitBlock(0);
    await this.settle();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Waits for pending writes after an error. */
  async settle(): Promise<void> {
    await Promise.all(this.#writing);
  }

  /** @param needed the minimum length of the next block */
  #submitBlock(needed: number): void {
    const [block, used, offset] = [this.#block, this.#used, this.#offset];
    this.#offset += used;
    this.#used = 0;
    // A leaf with large values can be longer than a block.
    this.#block = needed > BLOCK_LENGTH ? Buffer.allocUnsafeSlow(needed) : (this.#spare.pop() ?? Buffer.allocUnsafeSlow(BLOCK_LENGTH));
    if (used === 0 || this.#failure !== undefined) return;
    // Start the write immediately. If it waited for the previous write, it would start only when the main thread is idle.
    const writing = this.#write(offset, block, used).finally(() => this.#writing.delete(writing));
    this.#writing.add(writing);
  }

  async #write(offset: number, block: Buffer, used: number): Promise<void> {
    try {
      await this.#sink.write(offset, block.subarray(0, used));
    } catch (error) {
      this.#failure ??= asError(error);
    }
    if (block.length === BLOCK_LENGTH) this.#spare.push(block);
  }
}

/** Receives the pages of a database: a file, or memory in tests. */
export interface PageSink {
  /** The caller may reuse `bytes` when this returns or resolves. An error aborts the write. */
  write(offset: number, bytes: Buffer): void | Promise<void>;
}

export interface NewEntry {
  readonly key: Buffer;
  readonly value: Buffer;
}
