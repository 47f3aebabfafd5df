/**
 * Keeps a few pages of a database that arrives as a stream, so that a small bucket can be read without a file. The pages
 * arrive in numerical order, not in the order of the tree. So each is kept or dropped by its own content.
 */
import { type ByteOrder, type Meta, readMetas } from '../../boltdb/meta.ts';
import { BUCKET_FLAG, HEADER_LENGTH, LEAF } from '../../boltdb/page.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';

const META_PAGES = 2;
/** Covers the meta pages, for pages of up to 64 KiB. */
const HEAD_BYTES = 128 * 1024;
/** A member takes about 200 bytes. */
const MAX_KEPT_BYTES = 32 * 2 ** 20;

/** Offsets in the page header, and in the first element of a page. boltdb/page.ts describes the format. */
const HEADER = { flags: 8, count: 10, overflow: 12 };
const LEAF_ELEMENT = { flags: HEADER_LENGTH, position: HEADER_LENGTH + 4, keyLength: HEADER_LENGTH + 8 };
const BRANCH_ELEMENT = { position: HEADER_LENGTH, keyLength: HEADER_LENGTH + 4 };

/** The stream has not reached this page yet, or the page was not kept. */
export class PageMissing extends Error {
  readonly page: number;

  constructor(page: number) {
    super(`page ${page} was not kept`);
    this.page = page;
  }
}

/** Keeps the meta pages, the root, the leaves that start with a bucket, and the pages that start with a wanted key. */
export class StreamedPages implements RandomAccess {
  readonly size: number;
  readonly #isWantedKey: (key: Buffer) => boolean;
  readonly #kept = new Map<number, Buffer>();
  /** Undefined until the head of the database has arrived. */
  #meta: Meta | undefined;
  /** The incomplete head, or later an incomplete page. */
  #buffered: Buffer = Buffer.alloc(0);
  #nextId = 0;
  /** The overflow pages of the last kept page that are still to come. */
  #awaitedOverflow = 0;

  /** @param size the database size in bytes */
  constructor(size: number, isWantedKey: (key: Buffer) => boolean) {
    this.size = size;
    this.#isWantedKey = isWantedKey;
  }

  /**
   * @param bytes the next bytes of the stream; the caller may reuse the buffer
   * @throws WardenError `not-bolt`, or `failed` if there are too many pages to keep
   */
  async add(bytes: Buffer): Promise<void> {
    if (this.#meta === undefined) await this.#addToHead(bytes);
    else this.#addPages(bytes, this.#meta);
  }

  has(page: number): boolean {
    return this.#kept.has(page);
  }

  /** Rejects with {@link PageMissing}. */
  async read(offset: number, length: number): Promise<Buffer> {
    if (this.#meta === undefined) throw new PageMissing(0);
    const { pageSize } = this.#meta;
    const firstId = Math.floor(offset / pageSize);
    const pages: Buffer[] = [];
    for (let id = firstId; id * pageSize < offset + length; id += 1) {
      const page = this.#kept.get(id);
      if (page === undefined) throw new PageMissing(id);
      pages.push(page);
    }
    const start = offset - firstId * pageSize;
    return Buffer.concat(pages).subarray(start, start + length);
  }

  /** The stream cannot be cut into pages until the meta pages have told their size. */
  async #addToHead(bytes: Buffer): Promise<void> {
    const head = Buffer.concat([this.#buffered, bytes]);
    if (head.length < Math.min(HEAD_BYTES, this.size)) {
      this.#buffered = head;
      return;
    }
    const { current } = await readMetas({ size: head.length, read: async (at, length) => head.subarray(at, at + length) });
    this.#meta = current;
    this.#buffered = Buffer.alloc(0);
    this.#addPages(head, current);
  }

  #addPages(bytes: Buffer, meta: Meta): void {
    const { pageSize } = meta;
    let at = 0;
    if (this.#buffered.length > 0) {
      at = pageSize - this.#buffered.length;
      this.#buffered = Buffer.concat([this.#buffered, bytes.subarray(0, at)]);
      if (this.#buffered.length < pageSize) return;
      this.#addPage(this.#buffered, meta);
    }
    for (; at + pageSize <= bytes.length; at += pageSize) this.#addPage(bytes.subarray(at, at + pageSize), meta);
    this.#buffered = Buffer.from(bytes.subarray(at));
  }

  #addPage(page: Buffer, meta: Meta): void {
    const id = this.#nextId;
    this.#nextId += 1;
    if (id < META_PAGES) {
      this.#keep(id, page);
    } else if (this.#awaitedOverflow > 0) {
      this.#keep(id, page);
      this.#awaitedOverflow -= 1;
    } else if (this.#isWanted(id, page, meta)) {
      this.#keep(id, page);
      this.#awaitedOverflow = meta.order.u32(page, HEADER.overflow);
    }
  }

  #isWanted(id: number, page: Buffer, { order, root }: Meta): boolean {
    if (BigInt(id) === root) return true;
    // Large values continue on overflow pages, which have no header and can contain any bytes.
    const hasHeader = order.id(page, 0) === id;
    if (!hasHeader || order.u16(page, HEADER.count) === 0) return false;
    const isLeaf = order.u16(page, HEADER.flags) === LEAF;
    const startsWithBucket = isLeaf && (order.u32(page, LEAF_ELEMENT.flags) & BUCKET_FLAG) !== 0;
    return startsWithBucket || this.#isWantedKey(firstKeyOf(page, isLeaf, order));
  }

  #keep(id: number, page: Buffer): void {
    const keptBytes = (this.#kept.size + 1) * page.length;
    if (keptBytes > MAX_KEPT_BYTES)
      throw new WardenError('failed', `the member lists take up more than ${MAX_KEPT_BYTES} bytes of the database`);
    this.#kept.set(id, Buffer.from(page));
  }
}

/** @returns an empty buffer if the key ends outside the page */
function firstKeyOf(page: Buffer, isLeaf: boolean, order: ByteOrder): Buffer {
  const element = isLeaf ? LEAF_ELEMENT : BRANCH_ELEMENT;
  const start = HEADER_LENGTH + order.u32(page, element.position);
  const end = start + order.u32(page, element.keyLength);
  return end <= page.length ? page.subarray(start, end) : Buffer.alloc(0);
}
