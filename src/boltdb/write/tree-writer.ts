/**
 * Writes a tree of pages from entries that arrive in key order: leaf by leaf, and each branch as soon as it is full.
 * One open page per level is kept in memory.
 */
import { WardenError } from '../../errors.ts';
import type { ByteOrder } from '../meta.ts';
import { BUCKET_FLAG, ELEMENT_LENGTH, HEADER_LENGTH, tableLength } from '../page.ts';
import { MAX_KEY_LENGTH } from '../strict.ts';
import { type Blocks, bucketHeader, inlineBucket, leafLength, type NewEntry, writeHeader } from './pages.ts';

/**
 * etcd sets bbolt's fill percentage to this when it defragments (server/storage/backend/backend.go,
 * `defragdb`; 3.4 to 3.7).
 */
export const FILL = 0.9;

/** bucket.go, `MaxValueSize`. */
const MAX_VALUE_LENGTH = 2 ** 31 - 2;

/** No branch or leaf page may have 0xffff elements (node.go, `write`), because that count has a special meaning in a freelist. */
const MAX_ELEMENTS = 0xfffe;

/** bbolt never splits a page with fewer elements (node.go, `minKeysPerPage`). */
const MIN_ELEMENTS = 2;

/**
 * A leaf with small entries is copied as a unit only if it is at least this full, so that a new database is no larger
 * than etcd would write it.
 */
const MIN_COPIED_LEAF_FILL = 0.8;

/** The fraction of all bytes that may be wasted by closing a leaf early, before a copied leaf. */
const MAX_WASTE_RATIO = 1 / 64;

export interface Pages {
  readonly blocks: Blocks;
  readonly order: ByteOrder;
  readonly pageSize: number;
  next: number;
}

export class TreeWriter {
  count = 0;
  readonly #pages: Pages;
  readonly #fillLimit: number;
  #data: Buffer = Buffer.allocUnsafeSlow(2 ** 16);
  #used = 0;
  /** Three numbers per element of the open leaf: flags, length of the key, length of the value. */
  #elements = new Uint32Array(3 * 256);
  #size = 0;
  /** The last key of the open leaf. */
  #lastAt = 0;
  #lastLength = 0;
  /** The last key of the previous leaf, in a buffer that grows. */
  #lastKey: Buffer = Buffer.alloc(64);
  readonly #branches: Branch[] = [];
  /** The number of bytes that may still be wasted. */
  #wasteBudget: number;
  /** A copied leaf that nothing follows yet. */
  #copiedLeaf: Child | undefined;

  constructor(pages: Pages) {
    this.#pages = pages;
    this.#fillLimit = Math.floor(pages.pageSize * FILL);
    this.#wasteBudget = pages.pageSize;
  }

  /**
   * Adds an entry. Await the result before the next call.
   * @param bytes hold the key at `at`, followed by the value
   * @param flags 1 for a bucket
   * @throws WardenError `failed` for a key that is empty, too long or not greater than the one
   * before it
   */
  add(bytes: Buffer, at: number, keyLength: number, valueLength: number, flags = 0): void | Promise<void> {
    if (keyLength === 0 || keyLength > MAX_KEY_LENGTH)
      throw writeError(`a key has ${keyLength} bytes, but only 1 to ${MAX_KEY_LENGTH} are allowed`);
    if (valueLength > MAX_VALUE_LENGTH) throw writeError(`a value has ${valueLength} bytes, but at most ${MAX_VALUE_LENGTH} are allowed`);
    if (this.count > 0 && !this.#ascends(bytes, at, keyLength)) throw writeError('a key is not greater than the one before it');
    this.#attachCopiedLeaf();
    const length = keyLength + valueLength;
    const used = this.#openLength;
    const full = used + ELEMENT_LENGTH + length > this.#fillLimit && this.#size >= MIN_ELEMENTS;
    if (full || this.#size === MAX_ELEMENTS) this.#attach(0, this.#writeLeaf());
    if (this.#used + length > this.#data.length) this.#grow(length);
    bytes.copy(this.#data, this.#used, at, at + length);
    const element = 3 * this.#size;
    if (element === this.#elements.length) this.#elements = new Uint32Array(this.#elements.buffer.transfer(8 * element));
    this.#elements[element] = flags;
    this.#elements[element + 1] = keyLength;
    this.#elements[element + 2] = valueLength;
    this.#lastAt = this.#used;
    this.#lastLength = keyLength;
    this.#used += length;
    this.#size += 1;
    this.count += 1;
    return this.#pages.blocks.waitForSink();
  }

  /**
   * Whether to copy a leaf as a unit, which is much cheaper than adding its entries.
   * @param length the length of its header, table and entries
   */
  takesLeaf(count: number, length: number): boolean {
    const { pageSize } = this.#pages;
    const full = length > pageSize ? count <= MIN_ELEMENTS : length >= pageSize * MIN_COPIED_LEAF_FILL;
    return full && (this.#size === 0 || this.#fillLimit - this.#openLength <= this.#wasteBudget);
  }

  /**
   * Adds all entries of a leaf. Await the result before the next call.
   * @param bytes hold an intact leaf at `at`, in the byte order of this database and without buckets
   * @throws WardenError `failed` when its first key is not greater than the one before it
   */
  addLeaf(bytes: Buffer, at: number, count: number, length: number): void | Promise<void> {
    const { order } = this.#pages;
    const firstAt = at + tableLength(count);
    const firstLength = order.u32(bytes, at + HEADER_LENGTH + 8);
    if (this.count > 0 && !this.#ascends(bytes, firstAt, firstLength)) throw writeError('a key is not greater than the one before it');
    this.#attachCopiedLeaf();
    if (this.#size > 0) {
      this.#wasteBudget -= Math.max(0, this.#fillLimit - this.#openLength);
      this.#attach(0, this.#writeLeaf());
    }
    this.#wasteBudget += length * MAX_WASTE_RATIO;
    const { id, page } = this.#beginPage('leaf', count, length);
    bytes.copy(page, HEADER_LENGTH, at + HEADER_LENGTH, at + length);
    const last = at + HEADER_LENGTH + (count - 1) * ELEMENT_LENGTH;
    const lastAt = last + order.u32(bytes, last + 4);
    this.#recordLastKey(bytes, lastAt, order.u32(bytes, last + 8));
    this.#copiedLeaf = { key: Buffer.from(bytes.subarray(firstAt, firstAt + firstLength)), id };
    this.count += count;
    return this.#pages.blocks.waitForSink();
  }

  /**
   * Call this after the last entry.
   * @returns the root page, which is an empty leaf when there were no entries
   */
  async end(): Promise<number> {
    let root = this.#copiedLeaf ?? this.#writeLeaf();
    await this.#pages.blocks.waitForSink();
    for (let level = 0; level < this.#branches.length; level += 1) {
      // The last child can fill the branch, which adds one more level.
      this.#attach(level, root);
      const branch = this.#branches[level]!;
      root = this.#writeBranch(branch);
      await this.#pages.blocks.waitForSink();
    }
    return root.id;
  }

  get #openLength(): number {
    return HEADER_LENGTH + this.#size * ELEMENT_LENGTH + this.#used;
  }

  #attachCopiedLeaf(): void {
    if (this.#copiedLeaf === undefined) return;
    this.#attach(0, this.#copiedLeaf);
    this.#copiedLeaf = undefined;
  }

  #recordLastKey(bytes: Buffer, at: number, length: number): void {
    if (length > this.#lastKey.length) this.#lastKey = Buffer.alloc(2 * length);
    bytes.copy(this.#lastKey, 0, at, at + length);
    this.#lastLength = length;
  }

  #ascends(bytes: Buffer, at: number, length: number): boolean {
    const before = this.#size === 0 ? this.#lastKey : this.#data;
    const from = this.#size === 0 ? 0 : this.#lastAt;
    const beforeLength = this.#lastLength;
    const shorter = Math.min(length, beforeLength);
    for (let i = 0; i < shorter; i += 1) {
      const difference = bytes[at + i]! - before[from + i]!;
      if (difference !== 0) return difference > 0;
    }
    return length > beforeLength;
  }

  #attach(level: number, child: Child): void {
    const branch = (this.#branches[level] ??= { children: [], length: HEADER_LENGTH });
    const length = ELEMENT_LENGTH + child.key.length;
    if (branch.children.length > MIN_ELEMENTS && branch.length + length > this.#fillLimit) {
      // Keep one child for the next branch, so that it has at least two.
      const kept = branch.children.pop()!;
      this.#attach(level + 1, this.#writeBranch(branch));
      this.#branches[level] = { children: [kept, child], length: HEADER_LENGTH + ELEMENT_LENGTH + kept.key.length + length };
      return;
    }
    branch.children.push(child);
    branch.length += length;
  }

  #writeLeaf(): Child {
    const { order } = this.#pages;
    const [size, elements] = [this.#size, this.#elements];
    const table = tableLength(size);
    const { id, page } = this.#beginPage('leaf', size, table + this.#used);
    let at = table;
    for (let i = 0; i < size; i += 1) {
      const element = HEADER_LENGTH + i * ELEMENT_LENGTH;
      order.writeU32(page, elements[3 * i]!, element);
      order.writeU32(page, at - element, element + 4);
      order.writeU32(page, elements[3 * i + 1]!, element + 8);
      order.writeU32(page, elements[3 * i + 2]!, element + 12);
      at += elements[3 * i + 1]! + elements[3 * i + 2]!;
    }
    this.#data.copy(page, table, 0, this.#used);
    this.#recordLastKey(this.#data, this.#lastAt, this.#lastLength);
    const key = size === 0 ? Buffer.alloc(0) : Buffer.from(this.#data.subarray(0, elements[1]));
    this.#used = 0;
    this.#size = 0;
    return { key, id };
  }

  #writeBranch({ children }: Branch): Child {
    const { order } = this.#pages;
    let at = tableLength(children.length);
    const content = children.reduce((sum, { key }) => sum + key.length, at);
    const { id, page } = this.#beginPage('branch', children.length, content);
    for (const [i, child] of children.entries()) {
      const element = HEADER_LENGTH + i * ELEMENT_LENGTH;
      order.writeU32(page, at - element, element);
      order.writeU32(page, child.key.length, element + 4);
      order.writeId(page, child.id, element + 8);
      at += child.key.copy(page, at);
    }
    return { key: children[0]!.key, id };
  }

  #beginPage(kind: 'branch' | 'leaf', count: number, content: number): { readonly id: number; readonly page: Buffer } {
    const { blocks, order, pageSize } = this.#pages;
    const id = this.#pages.next;
    const pages = Math.ceil(content / pageSize);
    this.#pages.next += pages;
    const page = blocks.take(pages * pageSize);
    writeHeader(page, order, { id, kind, count, overflow: pages - 1 });
    if (content < page.length) page.fill(0, content);
    return { id, page };
  }

  #grow(length: number): void {
    const larger = Buffer.allocUnsafeSlow(Math.max(2 * this.#data.length, this.#used + length));
    this.#data.copy(larger, 0, 0, this.#used);
    this.#data = larger;
  }
}

interface Child {
  /** The first key in the child's subtree. */
  readonly key: Buffer;
  readonly id: number;
}

/** An open page above the leaves. */
interface Branch {
  readonly children: Child[];
  length: number;
}

/** An entry of the root bucket. Its value is a bucket header, or an entire inline bucket. */
export interface StoredBucket {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** Writes the root bucket, and waits until the sink has all pages. @returns the root page */
export async function writeBuckets(pages: Pages, buckets: readonly StoredBucket[]): Promise<number> {
  const sorted = buckets.toSorted((a, b) => Buffer.compare(a.key, b.key));
  const root = await writeTree(pages, sorted, BUCKET_FLAG);
  await pages.blocks.flush();
  return root;
}

/**
 * Writes a small bucket. bbolt stores it in its parent's leaf when it fits (bucket.go,
 * `inlineable`).
 * @returns the value for the parent
 */
export async function writeSmallBucket(pages: Pages, entries: readonly NewEntry[]): Promise<Buffer> {
  const { order, pageSize } = pages;
  if (leafLength(entries) <= pageSize / 4) return inlineBucket(entries, order);
  return bucketHeader(await writeTree(pages, entries, 0), order);
}

async function writeTree(pages: Pages, entries: readonly NewEntry[], flags: number): Promise<number> {
  const tree = new TreeWriter(pages);
  for (const { key, value } of entries) await tree.add(Buffer.concat([key, value]), 0, key.length, value.length, flags);
  return await tree.end();
}

export function writeError(reason: string): WardenError {
  return new WardenError('failed', `cannot write a database: ${reason}`);
}
