/**
 * Reads one tree of pages. Page IDs, positions, key order and depth are checked, so that reading terminates on any
 * input. All functions throw WardenError `bolt-damaged`.
 */
import { partitionPoint } from '../util/values.ts';
import { damaged } from './errors.ts';
import type { Meta } from './meta.ts';
import {
  branchChildren,
  childRange,
  type Children,
  compareBytes,
  contentLength,
  type Entry,
  type KeyRange,
  leafEntries,
  type Page,
  parsePage,
  tableLength,
} from './page.ts';
import type { RandomAccess } from './random-access.ts';

/** More than any real tree has, even with 512-byte pages and two children each. */
export const MAX_DEPTH = 64;

/** A run holds at most four values (node.go, split), and etcd's largest request is far smaller. */
const MAX_CONTENT_LENGTH = 256 * 2 ** 20;

/**
 * A branch of more than one page has four keys of at most 32 KiB. Branches stay in memory while the
 * pages below are read.
 */
const MAX_BRANCH_LENGTH = 4 * 2 ** 20;

export interface Tree {
  readonly file: RandomAccess;
  readonly meta: Meta;
  /** The names of the enclosing buckets, outermost first; empty for the root bucket. */
  readonly path: readonly string[];
  /** The ID of the root page, or the page itself for an inline bucket. */
  readonly root: number | Page;
}

export interface PageRun extends Page {
  /** The number of pages in its run. */
  readonly pages: number;
}

/**
 * Reads a page, and only as much of its run as the elements need: a damaged run length must not
 * cost memory. The bytes are valid until the next read of the file.
 */
export async function readPage(tree: Tree, id: number, signal?: AbortSignal): Promise<PageRun> {
  // Files in memory ignore the signal, but a pass over 8 GiB must still be abortable.
  signal?.throwIfAborted();
  const { file, meta, path } = tree;
  const { order, pageSize } = meta;
  const highWater = Number(meta.highWater);
  const location = { id, inline: false, path };
  if (id < 2 || id >= highWater) throw damaged(location, `a tree points to it, but only pages 2 to ${highWater - 1} can belong to one`);
  const offset = id * pageSize;
  const first = await file.read(offset, pageSize, signal);
  const ownId = order.id(first, 0);
  if (ownId !== id) throw damaged(location, `its header has page ID ${order.u64(first, 0)}`);
  const pages = order.u32(first, 12) + 1;
  if (id + pages > highWater) throw damaged(location, `it declares ${pages - 1} more pages, but the database ends at page ${highWater}`);
  const page = parsePage(first, location, order);
  if (pages === 1) return { ...page, pages };
  const table = tableLength(page.count);
  const runLength = pages * pageSize;
  if (table > runLength) throw damaged(location, `${page.count} elements do not fit into ${runLength} bytes`);
  const content = contentLength(table <= pageSize ? page : { ...page, bytes: await file.read(offset, table, signal) });
  if (content > runLength) throw damaged(location, `an element ends after its ${runLength} bytes`);
  if (content > (page.kind === 'leaf' ? MAX_CONTENT_LENGTH : MAX_BRANCH_LENGTH))
    throw damaged(location, `it declares ${content} bytes, more than bbolt writes`);
  return { ...page, pages, bytes: await file.read(offset, Math.max(content, pageSize), signal) };
}

/** A branch above the current page, and its next child. */
interface Level {
  readonly id: number;
  readonly children: Children;
  readonly range: KeyRange;
  next: number;
}

/**
 * Yields entries one leaf at a time, starting with the first key that is not less than `from`. The views are valid
 * until the next batch.
 */
export async function* readBatches(
  tree: Tree,
  options: { readonly from?: Buffer | undefined; readonly signal?: AbortSignal | undefined } = {},
): AsyncGenerator<readonly Entry[]> {
  const { from, signal } = options;
  const levels: Level[] = [];
  let seeking = from;
  let page = await readRoot(tree, signal);
  let range: KeyRange = {};
  for (;;) {
    if (page.kind === 'branch') levels.push(levelOf(page, range, seeking));
    else {
      const entries = entriesOf(page, range, levels.length);
      const skipped = seeking === undefined ? 0 : countBelow(entries, seeking);
      if (skipped < entries.length) yield skipped === 0 ? entries : entries.slice(skipped);
      seeking = undefined;
    }
    let level = levels.at(-1);
    while (level !== undefined && level.next === level.children.count) {
      levels.pop();
      level = levels.at(-1);
    }
    if (level === undefined) return;
    range = childRange(level.children, level.next, level.range);
    const id = level.children.ids[level.next]!;
    level.next += 1;
    page = await readChild(tree, id, levels, signal);
  }
}

export async function readLastEntry(tree: Tree, signal?: AbortSignal): Promise<Entry | undefined> {
  const { entries } = await descend(tree, ({ count }) => count - 1, signal);
  return entries.at(-1);
}

export interface Found {
  readonly entry: Entry;
  readonly page: Page;
}

export async function find(tree: Tree, key: Buffer, signal?: AbortSignal): Promise<Found | undefined> {
  const { page, entries } = await descend(tree, (children) => childFor(children, key), signal);
  const entry = entries[countBelow(entries, key)];
  return entry?.key.equals(key) === true ? { page, entry } : undefined;
}

async function descend(
  tree: Tree,
  choose: (children: Children) => number,
  signal?: AbortSignal,
): Promise<{ readonly page: Page; readonly entries: readonly Entry[] }> {
  let page = await readRoot(tree, signal);
  let range: KeyRange = {};
  const levels: Level[] = [];
  while (page.kind === 'branch') {
    const level = levelOf(page, range);
    levels.push(level);
    const index = choose(level.children);
    range = childRange(level.children, index, range);
    page = await readChild(tree, level.children.ids[index]!, levels, signal);
  }
  return { page, entries: entriesOf(page, range, levels.length) };
}

async function readRoot(tree: Tree, signal?: AbortSignal): Promise<Page> {
  return typeof tree.root === 'number' ? await readPage(tree, tree.root, signal) : tree.root;
}

async function readChild(tree: Tree, id: number, levels: readonly Level[], signal?: AbortSignal): Promise<Page> {
  if (levels.length > MAX_DEPTH || levels.some((level) => level.id === id))
    throw damaged({ id, path: tree.path }, `it is its own ancestor, or is more than ${MAX_DEPTH} levels deep`);
  return await readPage(tree, id, signal);
}

function levelOf(page: Page, range: KeyRange, seeking?: Buffer): Level {
  // Copy the branch: it is still needed after the next read, which may overwrite the page's buffer (RandomAccess).
  const children = branchChildren({ ...page, bytes: Buffer.from(page.bytes) }, range);
  return { id: page.id, children, range, next: seeking === undefined ? 0 : childFor(children, seeking) };
}

function entriesOf(leaf: Page, range: KeyRange, depth: number): readonly Entry[] {
  const entries = leafEntries(leaf, range);
  if (entries.length === 0 && depth > 0) throw damaged(leaf, 'it is an empty leaf below a branch');
  return entries;
}

/** Returns the child that can contain a key. For a key that is less than all others, this is the first child. */
function childFor({ count, bytes, keys }: Children, key: Buffer): number {
  const isAtMost = (i: number): boolean => compareBytes(bytes, keys[2 * i]!, keys[2 * i + 1]!, key, 0, key.length) <= 0;
  return Math.max(0, partitionPoint(count, isAtMost) - 1);
}

function countBelow(entries: readonly Entry[], key: Buffer): number {
  return partitionPoint(entries.length, (i) => Buffer.compare(entries[i]!.key, key) < 0);
}
