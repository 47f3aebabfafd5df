/**
 * Checks every page of a tree in key order: its position, its kind, its keys, and that only one page refers to it. A
 * visitor that has already checked the leaves in file order can skip them, so that only branches are read.
 */
import { plural } from '../util/words.ts';
import { bucketTree, displayName } from './bucket-header.ts';
import { Damage, damaged, describeLocation } from './errors.ts';
import {
  branchChildren,
  BUCKET_FLAG,
  childRange,
  type Children,
  contentLength,
  ELEMENT_LENGTH,
  HEADER_LENGTH,
  type KeyRange,
  leafOffsets,
  OFFSETS_PER_ELEMENT,
  type Page,
} from './page.ts';
import { branchFault, clearedElements, leafFault, runFault } from './strict.ts';
import { MAX_DEPTH, type PageRun, readPage, type Tree } from './tree.ts';

export interface TreeVisitor {
  /**
   * Called before the walk reads child `index` of a branch, once per leaf of the database. All arguments are valid
   * until this returns.
   * @param upper the upper bound of the keys below the last child, if there is one
   * @param path the names of the enclosing buckets, outermost first; empty in the root bucket
   * @returns true to skip a leaf without buckets. The visitor must then check its keys and claim its pages.
   */
  skipLeaf?(branch: Children, index: number, upper: Buffer | undefined, path: readonly string[]): boolean;
  /**
   * Receives each intact leaf that was read, and the offsets of its elements. Both are valid until this
   * returns.
   */
  leaf?(page: Page, offsets: Uint32Array, range: KeyRange): void;
  /** Accepts pages whose last elements were cleared, and receives a sentence about each. Without it, they are damaged. */
  readonly onCleared?: ((warning: string) => void) | undefined;
}

export interface WalkOptions {
  /** Tracks the pages of the entire database. A page that is claimed twice is damaged. */
  readonly claims: Claims;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Checks a tree and all buckets in it. The walk continues after a damaged page, but skips the pages
 * below it. Memory holds one leaf and the branches above it.
 * @returns each problem, including the `Damage` errors that the visitor throws
 */
export async function* findTreeDamage(tree: Tree, visitor: TreeVisitor, options: WalkOptions): AsyncGenerator<Damage> {
  const { claims, signal } = options;
  let scratch: Uint32Array = new Uint32Array(512);

  function checkPage(page: PageRun, range: KeyRange, depth: number): { children?: Children; buckets: readonly StoredBucket[] } {
    const content = contentLength(page);
    if (!page.inline) {
      const conflict = claims.claim(page.id, page.pages);
      if (conflict !== undefined)
        throw damaged(page, conflict === page.id ? 'it is used twice' : `page ${conflict} of its run is used twice`);
      const tooLong = runFault(page, tree.meta.pageSize, content);
      if (tooLong !== undefined) throw damaged(page, tooLong);
    }
    if (page.kind === 'branch') {
      // Copy the branch: it is still needed after the next read, which may overwrite the page's buffer.
      const branch = { ...page, bytes: Buffer.from(page.bytes.subarray(0, content)) };
      const children = branchChildren(branch, range);
      const fault = branchFault(branch);
      if (fault !== undefined) throw damaged(page, fault);
      reportCleared(page);
      return { children, buckets: [] };
    }
    scratch = leafOffsets(page, range, scratch);
    if (page.count === 0 && depth > 0) throw damaged(page, 'it is an empty leaf below a branch');
    const fault = leafFault(page, scratch);
    if (fault !== undefined) throw damaged(page, fault);
    reportCleared(page);
    visitor.leaf?.(page, scratch, range);
    return { buckets: bucketsIn(page, scratch) };
  }

  function reportCleared(page: Page): void {
    const cleared = clearedElements(page);
    if (cleared === 0) return;
    const reason = `it lacks its last ${plural(cleared, 'element', `${cleared} elements`)}, as after \`bbolt surgery clear-page-elements\``;
    // Surgery cannot reach an inline page, and without a bucket etcd would start without its users or its keys.
    if (visitor.onCleared === undefined || page.inline || page.path.length === 0) throw damaged(page, reason);
    visitor.onCleared(`${describeLocation(page)} was repaired, and data may be missing: ${reason}`);
  }

  async function* visit(id: number | Page, range: KeyRange, depth: number): AsyncGenerator<Damage> {
    let page: PageRun;
    let below: ReturnType<typeof checkPage>;
    try {
      if (depth > MAX_DEPTH || tree.path.length > MAX_DEPTH)
        throw damaged({ id: typeof id === 'number' ? id : id.id, path: tree.path }, `it is more than ${MAX_DEPTH} levels deep`);
      page = typeof id === 'number' ? await readPage(tree, id, signal) : { ...id, pages: 1 };
      below = checkPage(page, range, depth);
    } catch (error) {
      if (!(error instanceof Damage)) throw error;
      yield error;
      return;
    }
    const { children, buckets } = below;
    for (let i = 0; i < (children?.count ?? 0); i += 1) {
      if (visitor.skipLeaf?.(children!, i, range.upper, tree.path) !== true)
        yield* visit(children!.ids[i]!, childRange(children!, i, range), depth + 1);
    }
    for (const { name, value } of buckets) {
      let inner: Tree;
      try {
        inner = bucketTree(tree, page, name, value);
      } catch (error) {
        if (!(error instanceof Damage)) throw error;
        yield error;
        continue;
      }
      yield* findTreeDamage(inner, visitor, options);
    }
  }

  yield* visit(tree.root, {}, 0);
}

interface StoredBucket {
  readonly name: string;
  readonly value: Buffer;
}

/** Returns copies, because the next read may overwrite the leaf. */
function bucketsIn(leaf: Page, offsets: Uint32Array): StoredBucket[] {
  const found: StoredBucket[] = [];
  for (let i = 0; i < leaf.count; i += 1) {
    if ((leaf.order.u32(leaf.bytes, HEADER_LENGTH + i * ELEMENT_LENGTH) & BUCKET_FLAG) === 0) continue;
    const at = i * OFFSETS_PER_ELEMENT;
    const value = Buffer.from(leaf.bytes.subarray(offsets[at + 1], offsets[at + 2]));
    found.push({ name: displayName(leaf.bytes.subarray(offsets[at], offsets[at + 1])), value });
  }
  return found;
}

/** Records which pages of a database are in use, with one bit for each: 256 KiB for 8 GiB. */
export interface Claims {
  /**
   * Claims a run of pages, which must not go beyond the last page of the database.
   * @returns the first page that was already claimed, in which case none is claimed now; otherwise
   * undefined
   */
  claim(first: number, count: number): number | undefined;
  has(id: number): boolean;
}

export function createClaims(pages: number): Claims {
  const bits = new Uint32Array(Math.ceil(pages / 32));
  function has(id: number): boolean {
    return ((bits[Math.floor(id / 32)] ?? 0) & (1 << (id % 32))) !== 0;
  }
  return {
    has,
    claim(first, count) {
      for (let id = first; id < first + count; id += 1) if (has(id)) return id;
      for (let id = first; id < first + count; id += 1) bits[Math.floor(id / 32)]! |= 1 << (id % 32);
      return undefined;
    },
  };
}
