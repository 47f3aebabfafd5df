/**
 * Reads a bbolt database through random access, keeping one page per tree level. All functions throw WardenError `bolt-damaged`
 * for a damaged page. Only `check` detects pages that are used twice or not at all.
 */
import { WardenError } from '../errors.ts';
import { BUCKET_HEADER_LENGTH, type BucketName, bucketTree, displayName, rootTree } from './bucket-header.ts';
import { damaged, incomplete } from './errors.ts';
import { type Meta, type Metas, readMetas } from './meta.ts';
import { branchChildren, childRange, type Children, type Entry, type KeyRange, leafEntries, leafOffsets, type Page } from './page.ts';
import type { RandomAccess } from './random-access.ts';
import { branchFault, clearedElements, leafFault } from './strict.ts';
import { find, MAX_DEPTH, readBatches, readLastEntry, readPage, type Tree } from './tree.ts';

export interface Bolt extends BucketParent {
  readonly file: RandomAccess;
  readonly meta: Meta;
  readonly metas: Metas;
  /** The length of the database in bytes, excluding trailing data such as a snapshot's 32-byte trailer. */
  readonly length: number;
}

export interface BucketParent {
  bucket(name: BucketName, signal?: AbortSignal): Promise<Bucket | undefined>;
  bucketNames(signal?: AbortSignal): Promise<string[]>;
  /** Returns the bucket names as bytes, for names that are not UTF-8. */
  bucketKeys(signal?: AbortSignal): Promise<Buffer[]>;
}

export interface Bucket extends BucketParent {
  /**
   * Yields entries in key order, one leaf per batch. This is the fast way to read many entries. The views are valid
   * until the next batch.
   * @param options.from the first key to read; it need not exist
   */
  batches(options?: { readonly from?: Buffer | undefined; readonly signal?: AbortSignal | undefined }): AsyncGenerator<readonly Entry[]>;
  /** Yields entries in key order. The views are valid until the next entry. */
  entries(signal?: AbortSignal): AsyncGenerator<Entry>;
  /** Like `batches`, but continues after damaged pages, and reports them. */
  survivingPages(from: Buffer | undefined, signal: AbortSignal): AsyncGenerator<SurvivingPage>;
  last(signal?: AbortSignal): Promise<Entry | undefined>;
  get(key: Buffer, signal?: AbortSignal): Promise<Buffer | undefined>;
}

/**
 * @param name the path of the file, for messages
 * @throws WardenError `not-bolt` for other files, `bolt-damaged` for a file that is too short
 */
export async function openBolt(file: RandomAccess, signal?: AbortSignal, name?: string): Promise<Bolt> {
  const metas = await readMetas(file, signal);
  const meta = metas.current;
  const length = Number(meta.highWater) * meta.pageSize;
  if (length > file.size) throw incomplete(file.size, length, name);
  return { file, meta, metas, length, ...parentOf(rootTree(file, meta)) };
}

/**
 * Opens the database as each valid meta page has it, newest first. The older tree is that of the transaction before the
 * last. The file may be too short for them.
 * @throws WardenError `not-bolt`
 */
export async function openEachMeta(file: RandomAccess, signal?: AbortSignal): Promise<Bolt[]> {
  const metas = await readMetas(file, signal);
  const valid = [metas.current, ...metas.pages.filter((meta) => meta !== undefined).filter((meta) => meta !== metas.current)];
  return valid.map((meta) => ({ file, meta, metas, length: Number(meta.highWater) * meta.pageSize, ...parentOf(rootTree(file, meta)) }));
}

export type BucketLocation =
  | { readonly kind: 'pages'; readonly root: number }
  /** A small bucket is stored inline in the root bucket's tree. These are the offset and length of its leaf in the file. */
  | { readonly kind: 'inline'; readonly offset: number; readonly length: number };

/** Locates a bucket's tree for passes in file order, which do not walk the tree. */
export async function locateBucket(
  { file, meta }: Pick<Bolt, 'file' | 'meta'>,
  name: string,
  signal?: AbortSignal,
): Promise<BucketLocation | undefined> {
  const found = await find(rootTree(file, meta), Buffer.from(name), signal);
  if (found === undefined) return undefined;
  const { entry, page } = found;
  if (!entry.isBucket || entry.value.length < BUCKET_HEADER_LENGTH) throw damaged(page, `${name} is not a bucket`);
  const root = meta.order.id(entry.value, 0);
  if (root !== 0) return { kind: 'pages', root };
  const offset = page.id * meta.pageSize + (entry.value.byteOffset - page.bytes.byteOffset) + BUCKET_HEADER_LENGTH;
  return { kind: 'inline', offset, length: entry.value.length - BUCKET_HEADER_LENGTH };
}

function parentOf(tree: Tree): BucketParent {
  return {
    async bucket(name, signal) {
      const key = Buffer.from(name);
      const found = await find(tree, key, signal);
      if (found === undefined) return undefined;
      if (!found.entry.isBucket) throw damaged(found.page, `${displayName(key)} is not a bucket`);
      // Copy the value, because for an inline bucket it contains the entire tree.
      return openBucket(bucketTree(tree, found.page, displayName(key), Buffer.from(found.entry.value)));
    },
    bucketKeys: (signal) => bucketKeys(tree, signal),
    bucketNames: async (signal) => (await bucketKeys(tree, signal)).map((key) => key.toString()),
  };
}

async function bucketKeys(tree: Tree, signal?: AbortSignal): Promise<Buffer[]> {
  const keys: Buffer[] = [];
  for await (const batch of readBatches(tree, { signal })) for (const { key, isBucket } of batch) if (isBucket) keys.push(Buffer.from(key));
  return keys;
}

function openBucket(tree: Tree): Bucket {
  return {
    ...parentOf(tree),
    batches: (options) => readBatches(tree, options),
    async *entries(signal) {
      for await (const batch of readBatches(tree, { signal })) yield* batch;
    },
    survivingPages: (from, signal) => readSurvivingPages(tree, from, signal),
    last: (signal) => readLastEntry(tree, signal),
    get: async (key, signal) => (await find(tree, key, signal))?.entry.value,
  };
}

// Reads what is left of a damaged tree. Only pages that the tree reaches count: a free page can look intact, but holds
// entries that were deleted long ago.

export interface SurvivingPage {
  /** Undefined if the page is lost, and everything below it. The views are valid until the next page. */
  readonly entries: readonly Entry[] | undefined;
  /** The keys that the parent assigns to the page. */
  readonly range: KeyRange;
  readonly depth: number;
}

/** Yields the intact leaves and the lost pages in key order. @param from skips the pages that hold only smaller keys */
async function* readSurvivingPages(tree: Tree, from: Buffer | undefined, signal: AbortSignal): AsyncGenerator<SurvivingPage> {
  async function* visit(id: number | Page, range: KeyRange, depth: number): AsyncGenerator<SurvivingPage> {
    let content: Children | Entry[] | undefined;
    let isCleared = false;
    try {
      const page = typeof id === 'number' ? await readPage(tree, id, signal) : id;
      if (depth <= MAX_DEPTH) [content, isCleared] = [contentOf(page, range), clearedElements(page) > 0];
    } catch (error) {
      signal.throwIfAborted();
      if (!isUnreadable(error)) throw error;
    }
    if (content === undefined || Array.isArray(content)) yield { entries: content, range, depth };
    else
      for (let i = 0; i < content.count; i += 1) {
        const below = childRange(content, i, range);
        if (from === undefined || below.upper === undefined || below.upper.compare(from) > 0)
          yield* visit(content.ids[i]!, below, depth + 1);
      }
    if (isCleared) yield { entries: undefined, range: { upper: range.upper }, depth: depth + 1 };
  }
  yield* visit(tree.root, {}, 0);
}

/** A bad sector and a truncated file fail the read. */
function isUnreadable(error: unknown): boolean {
  return error instanceof WardenError && (error.code === 'bolt-damaged' || error.code === 'disk-failed');
}

function contentOf(page: Page, range: KeyRange): Children | Entry[] {
  const isLeaf = page.kind === 'leaf';
  // A branch is still needed after the next read, which may overwrite its buffer.
  const content = isLeaf ? leafEntries(page, range) : branchChildren({ ...page, bytes: Buffer.from(page.bytes) }, range);
  const fault = isLeaf ? leafFault(page, leafOffsets(page)) : branchFault(page);
  if (fault !== undefined) throw damaged(page, fault);
  // bbolt stores the first key of each page in its parent (node.go, `spill`). An old page with the same ID rarely has it.
  const first = Array.isArray(content) ? content[0]?.key : childRange(content, 0, range).lower;
  if (range.lower !== undefined && first?.equals(range.lower) !== true) throw damaged(page, 'its first key is not that in the parent page');
  return content;
}
