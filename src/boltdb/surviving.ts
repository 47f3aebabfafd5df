/**
 * Reads what is left of a damaged tree. Only pages that the tree reaches count: a free page can look intact, but holds
 * entries that were deleted long ago.
 */
import { WardenError } from '../errors.ts';
import { damaged } from './errors.ts';
import { branchChildren, childRange, type Children, type Entry, type KeyRange, leafEntries, leafOffsets, type Page } from './page.ts';
import { branchFault, clearedElements, leafFault } from './strict.ts';
import { MAX_DEPTH, readPage, type Tree } from './tree.ts';

export interface SurvivingPage {
  /** Undefined if the page is lost, and everything below it. The views are valid until the next page. */
  readonly entries: readonly Entry[] | undefined;
  /** The keys that the parent assigns to the page. */
  readonly range: KeyRange;
  readonly depth: number;
}

/** Yields the intact leaves and the lost pages in key order. @param from skips the pages that hold only smaller keys */
export async function* readSurvivingPages(tree: Tree, from: Buffer | undefined, signal: AbortSignal): AsyncGenerator<SurvivingPage> {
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
