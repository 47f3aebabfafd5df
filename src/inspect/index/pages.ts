/**
 * Reads all records of a database in one sequential pass. Walking the tree would jump between pages, and each jump
 * would fetch and decode a 1 MiB frame.
 *
 * Which pages belong to the tree is known only after the last page. The scan therefore returns the records of every
 * page that looks like a leaf, and the caller drops the records of free pages at the end. Free pages have stale
 * content: errors in them must not stop the pass, and their length may be wrong. Each page is therefore checked
 * separately.
 */
import { ByteQueue } from '../../archive/byte-queue.ts';
import { damaged } from '../../boltdb/errors.ts';
import type { Meta } from '../../boltdb/meta.ts';
import {
  BRANCH,
  contentLength,
  ELEMENT_LENGTH,
  HEADER_LENGTH,
  LEAF,
  leafOffsets,
  OFFSETS_PER_ELEMENT,
  parsePage,
  tableLength,
} from '../../boltdb/page.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { readPage, type Tree } from '../../boltdb/tree.ts';
import type { Scratch, ScratchFile } from '../../mvcc/scratch.ts';
import { partitionPoint } from '../../util/values.ts';
import { noFields, readFields, type RecordFields } from './record-fields.ts';
import type { ItemLocation, PagesInTree } from './sort-run.ts';

/** The bucket path, for error messages. */
const PATH = ['key'];

/** Larger leaves are read at the end, if they belong to the tree. */
const MAX_STREAMED_LEAF_BYTES = 8 * 2 ** 20;

/** Page kinds. */
const NOTHING = 0;
const IS_BRANCH = 1;
const IS_LEAF = 2;
const IS_LARGE_LEAF = 3;
const IN_TREE = 0x80;

/** Returns a promise only if it must write to disk, which keeps the common case fast. */
export type TakeRecord = (leaf: Buffer, location: ItemLocation, fields: RecordFields) => void | Promise<void>;

export interface PageScanOptions {
  readonly file: RandomAccess;
  readonly meta: Meta;
  readonly take: TakeRecord;
  readonly scratch: Scratch;
  /** Set by tests. */
  readonly heldChildren?: number | undefined;
  readonly signal: AbortSignal;
  readonly onProgress?: ((bytes: number) => void) | undefined;
}

/**
 * Passes the records of every leaf to `take`.
 * @param stream the decoded bytes of `file` in file order
 * @returns the pages of the tree below `root`
 * @throws WardenError `bolt-damaged` for a damaged page of the tree
 */
export async function scanPages(stream: AsyncIterable<Buffer>, root: number, options: PageScanOptions): Promise<PagesInTree> {
  const { meta, signal } = options;
  const scan = new PageScan(options);
  const window = new ByteQueue(stream);
  try {
    const pages = Number(meta.highWater);
    for (let id = 0; id < pages; id += 1) {
      if (window.length < meta.pageSize && !(await window.fill(meta.pageSize))) throw damaged({ id }, 'the file ends before this page');
      const waiting = scan.inspect(window, id);
      if (waiting !== undefined) await waiting;
      window.skip(meta.pageSize);
      if (id % 256 === 0) {
        signal.throwIfAborted();
        options.onProgress?.(id * meta.pageSize);
      }
    }
    await window.drain();
    return await scan.tree(root);
  } finally {
    await window.close();
    await scan.close();
  }
}

/**
 * Like {@link scanPages}, for an inline bucket.
 * @param offset the offset of the bucket in the file
 */
export async function scanInline(offset: number, length: number, options: PageScanOptions): Promise<PagesInTree> {
  const { file, meta, signal } = options;
  const page = Math.floor(offset / meta.pageSize);
  const scan = new PageScan(options);
  const leaf = await file.read(offset, length, signal);
  await scan.takeLeaf(leaf, page, offset - page * meta.pageSize);
  return { has: (each) => each === page };
}

class PageScan {
  readonly #options: PageScanOptions;
  readonly #kinds: Uint8Array;
  readonly #branches: Branches;
  #offsets: Uint32Array = new Uint32Array(1024 * OFFSETS_PER_ELEMENT);
  readonly #fields = noFields();
  readonly #location: ItemLocation = { keyAt: 0, recordAt: 0, recordEnd: 0, page: 0, base: 0 };

  constructor(options: PageScanOptions) {
    this.#options = options;
    this.#kinds = new Uint8Array(Number(options.meta.highWater));
    this.#branches = new Branches(options.scratch, options.heldChildren);
  }

  /** Checks the page at the start of the window. */
  inspect(window: ByteQueue, id: number): undefined | Promise<void> {
    const { order } = this.#options.meta;
    const head = window.peek(HEADER_LENGTH);
    if (order.id(head, 0) !== id) return undefined;
    const flags = order.u16(head, 8);
    if (flags !== BRANCH && flags !== LEAF) return undefined;
    const needed = tableLength(order.u16(head, 10));
    if (flags === BRANCH) return this.#takeBranch(window, id, needed);
    if (needed <= window.length) return this.#inspectLeaf(window, id, needed);
    return window.fill(needed).then((filled) => (filled ? this.#inspectLeaf(window, id, needed) : undefined));
  }

  #takeBranch(window: ByteQueue, id: number, needed: number): undefined | Promise<void> {
    const { order, pageSize } = this.#options.meta;
    // bbolt splits such a branch, unless it has at most four children (node.go, `splitTwo`). Record keys are short, so more than four fit in a page.
    if (needed > pageSize) return undefined;
    const table = window.peek(needed);
    this.#kinds[id] = IS_BRANCH;
    return this.#branches.add(id, order.u16(table, 10), (i) => {
      const child = order.id(table, HEADER_LENGTH + i * ELEMENT_LENGTH + 8);
      // Page 0 is never part of a tree, so it replaces invalid numbers.
      return child < this.#kinds.length ? child : 0;
    });
  }

  #inspectLeaf(window: ByteQueue, id: number, table: number): undefined | Promise<void> {
    const { order, pageSize } = this.#options.meta;
    const bytes = window.peek(table);
    const runLength = (order.u32(bytes, 12) + 1) * pageSize;
    const content = Math.max(table, contentLength(parsePage(bytes, { id, inline: false, path: PATH }, order)));
    if (content > runLength) return undefined;
    if (content > MAX_STREAMED_LEAF_BYTES) {
      this.#kinds[id] = IS_LARGE_LEAF;
      return undefined;
    }
    if (content <= window.length) return this.#takeStreamedLeaf(window.peek(content), id);
    return window.fill(content).then((filled) => (filled ? this.#takeStreamedLeaf(window.peek(content), id) : undefined));
  }

  /** The page may be free, so its errors are reported only if the tree needs it. */
  #takeStreamedLeaf(leaf: Buffer, id: number): undefined | Promise<void> {
    const page = parsePage(leaf, { id, inline: false, path: PATH }, this.#options.meta.order);
    try {
      this.#offsets = leafOffsets(page, {}, this.#offsets);
    } catch {
      return undefined;
    }
    this.#kinds[id] = IS_LEAF;
    return this.#takeRecords(leaf, id, 0, 0, page.count);
  }

  /** @throws WardenError `bolt-damaged` */
  async takeLeaf(leaf: Buffer, id: number, base: number): Promise<void> {
    const page = parsePage(leaf, { id, inline: base !== 0, path: PATH }, this.#options.meta.order);
    this.#offsets = leafOffsets(page, {}, this.#offsets);
    this.#kinds[id] = IS_LEAF;
    await this.#takeRecords(leaf, id, base, 0, page.count);
    if (this.#kinds[id] !== IS_LEAF) throw noRecord(id);
  }

  /** Stops at an element that is not a record. The page is then marked, and its earlier records are dropped at the end. */
  #takeRecords(leaf: Buffer, id: number, base: number, from: number, count: number): undefined | Promise<void> {
    const [location, offsets, fields] = [this.#location, this.#offsets, this.#fields];
    location.page = id;
    location.base = base;
    for (let i = from; i < count; i += 1) {
      const keyAt = offsets[i * OFFSETS_PER_ELEMENT]!;
      const recordAt = offsets[i * OFFSETS_PER_ELEMENT + 1]!;
      const recordEnd = offsets[i * OFFSETS_PER_ELEMENT + 2]!;
      if (!isRevisionAt(leaf, keyAt, recordAt) || !readFields(leaf, recordAt, recordEnd, fields)) {
        this.#kinds[id] = NOTHING;
        return undefined;
      }
      location.keyAt = keyAt;
      location.recordAt = recordAt;
      location.recordEnd = recordEnd;
      const waiting = this.#options.take(leaf, location, fields);
      if (waiting !== undefined) return waiting.then(() => this.#takeRecords(leaf, id, base, i + 1, count));
    }
    return undefined;
  }

  /** Marks the pages below `root`, and reads the large leaves among them. */
  async tree(root: number): Promise<PagesInTree> {
    const kinds = this.#kinds;
    const large: number[] = [];
    const open = [root];
    for (let id = open.pop(); id !== undefined; id = open.pop()) {
      const kind = kinds[id] ?? NOTHING;
      if (kind === NOTHING) await this.#explain(id);
      if ((kind & IN_TREE) !== 0) throw damaged({ id, path: PATH }, 'the tree contains it twice');
      kinds[id] = kind | IN_TREE;
      if (kind === IS_LARGE_LEAF) large.push(id);
      if (kind === IS_BRANCH) for (const child of (await this.#branches.readChildren(id)).toReversed()) open.push(child);
    }
    for (const id of large) {
      const leaf = await readPage(this.#asTree(id), id, this.#options.signal);
      await this.takeLeaf(Buffer.from(leaf.bytes), id, 0);
      kinds[id] = IS_LARGE_LEAF | IN_TREE;
    }
    return { has: (page) => (kinds[page]! & IN_TREE) !== 0 };
  }

  /** Re-reads the page to report a precise error. */
  async #explain(id: number): Promise<never> {
    const page = await readPage(this.#asTree(id), id, this.#options.signal);
    if (page.kind === 'branch') throw damaged(page, 'it is a branch longer than one page, which bbolt never writes');
    leafOffsets(page);
    throw noRecord(id);
  }

  close(): Promise<void> {
    return this.#branches.close();
  }

  #asTree(root: number): Tree {
    const { file, meta } = this.#options;
    return { file, meta, path: PATH, root };
  }
}

/** Like `isRevision` in mvcc/revision.ts, but without creating a buffer: main, `_`, sub, and `t` for a tombstone. */
function isRevisionAt(bytes: Buffer, at: number, end: number): boolean {
  const length = end - at;
  if (length !== 17 && (length !== 18 || bytes[at + 17] !== 0x74)) return false;
  return bytes[at + 8] === 0x5f && bytes[at]! < 0x80 && bytes[at + 9]! < 0x80;
}

function noRecord(id: number): Error {
  return damaged({ id, path: PATH }, 'it has an element that is not an etcd record');
}

// Stores the children of all branch pages, including free pages that used to be branches. For an 8 GiB file these lists
// can take gigabytes, so they spill to a scratch file, and only their offsets stay in memory.

/** The number of children kept in memory: enough for a 1 GiB database without free pages. */
const BUFFERED_CHILDREN = 2 ** 18;

const WORD_BYTES = 4;

class Branches {
  readonly #scratch: Scratch;
  readonly #buffer: Uint32Array;
  #used = 0;
  #file: ScratchFile | undefined;
  /** Page IDs in ascending order. `#starts` holds the index of each page's first child, followed by the total. */
  #ids = new Uint32Array(1024);
  #starts = new Float64Array(1025);
  #count = 0;

  constructor(scratch: Scratch, capacity = BUFFERED_CHILDREN) {
    this.#scratch = scratch;
    this.#buffer = new Uint32Array(capacity);
  }

  /**
   * Must be called in ascending order of page IDs.
   * @returns a promise only if the buffer is full, which keeps the common case fast
   */
  add(id: number, count: number, childAt: (index: number) => number): undefined | Promise<void> {
    if (this.#count === this.#ids.length) this.#grow();
    this.#ids[this.#count] = id;
    this.#count += 1;
    this.#starts[this.#count] = this.#starts[this.#count - 1]! + count;
    return this.#append(0, count, childAt);
  }

  async readChildren(id: number): Promise<Uint32Array> {
    const index = this.#find(id);
    if (index === undefined) return new Uint32Array();
    const [from, to] = [this.#starts[index]!, this.#starts[index + 1]!];
    const written = (this.#file?.size ?? 0) / WORD_BYTES;
    const children = new Uint32Array(to - from);
    const inFile = Math.max(0, Math.min(to, written) - from);
    if (inFile > 0) {
      const bytes = await this.#file!.read(from * WORD_BYTES, inFile * WORD_BYTES);
      for (let i = 0; i < inFile; i += 1) children[i] = bytes.readUInt32LE(i * WORD_BYTES);
    }
    if (to > written) children.set(this.#buffer.subarray(from + inFile - written, to - written), inFile);
    return children;
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = undefined;
  }

  #append(from: number, count: number, childAt: (index: number) => number): undefined | Promise<void> {
    const end = Math.min(count, from + this.#buffer.length - this.#used);
    for (let i = from; i < end; i += 1) this.#buffer[this.#used + i - from] = childAt(i);
    this.#used += end - from;
    return end === count ? undefined : this.#spill().then(() => this.#append(end, count, childAt));
  }

  async #spill(): Promise<void> {
    this.#file ??= await this.#scratch.create();
    const bytes = Buffer.allocUnsafeSlow(this.#used * WORD_BYTES);
    for (let i = 0; i < this.#used; i += 1) bytes.writeUInt32LE(this.#buffer[i]!, i * WORD_BYTES);
    await this.#file.append(bytes);
    this.#used = 0;
  }

  #find(id: number): number | undefined {
    const at = partitionPoint(this.#count, (index) => this.#ids[index]! < id);
    return at < this.#count && this.#ids[at] === id ? at : undefined;
  }

  #grow(): void {
    const [ids, starts] = [this.#ids, this.#starts];
    this.#ids = new Uint32Array(2 * ids.length);
    this.#ids.set(ids);
    this.#starts = new Float64Array(2 * ids.length + 1);
    this.#starts.set(starts);
  }
}
