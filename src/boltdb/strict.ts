/**
 * Checks that a page is laid out exactly as bbolt writes it, which is stricter than reading requires. bbolt always
 * writes complete pages (internal/common/inode.go, `WriteInodeToPage`, unchanged since boltdb 1.0): keys and values
 * follow the table in order and without gaps, and a run is only as long as they need. A flipped bit in a position,
 * length or count is therefore detected even if the result still points into the page.
 */
import { BUCKET_FLAG, ELEMENT_LENGTH, HEADER_LENGTH, OFFSETS_PER_ELEMENT, type Page, tableLength } from './page.ts';
import type { PageRun } from './tree.ts';

/** bucket.go, `MaxKeySize`. The limits in tree.ts cover values. */
export const MAX_KEY_LENGTH = 32_768;

/** No branch or leaf page has this many elements (node.go: "too many inodes"), because 0xffff has a special meaning in a freelist. */
const COUNT_LIMIT = 0xffff;

/**
 * `bbolt surgery clear-page-elements` drops the last elements of a page by lowering its count, and leaves their slots in
 * the table (internal/surgeon/surgeon.go). bbolt reads such a page. A flipped bit in the count looks the same.
 * @returns the number of those slots
 */
export function clearedElements({ bytes, count, order, kind }: Page): number {
  if (count === 0) return 0;
  const gap = HEADER_LENGTH + order.u32(bytes, HEADER_LENGTH + (kind === 'leaf' ? 4 : 0)) - tableLength(count);
  return gap > 0 && gap % ELEMENT_LENGTH === 0 ? gap / ELEMENT_LENGTH : 0;
}

/**
 * Accepts cleared elements, so the caller checks {@link clearedElements} too.
 * @param offsets as `leafOffsets` returns them
 * @returns the first difference from what bbolt writes, or undefined
 */
export function leafFault(page: Page, offsets: Uint32Array): string | undefined {
  const { bytes, count, order } = page;
  if (count === COUNT_LIMIT) return `it has ${count} elements, more than bbolt writes`;
  let end = tableLength(count + clearedElements(page));
  for (let i = 0; i < count; i += 1) {
    const flags = order.u32(bytes, HEADER_LENGTH + i * ELEMENT_LENGTH);
    if (flags > BUCKET_FLAG) return `element ${i} has the unknown flags 0x${flags.toString(16)}`;
    // bbolt stores only buckets in the root bucket (tx.go, `Cursor`). A lost flag would make the entire bucket disappear.
    if (flags !== BUCKET_FLAG && page.path.length === 0)
      return `element ${i} is not a bucket, but the root bucket can contain only buckets`;
    const at = i * OFFSETS_PER_ELEMENT;
    const [keyAt, valueAt] = [offsets[at]!, offsets[at + 1]!];
    if (keyAt !== end) return `element ${i} begins at ${keyAt}, but the one before it ends at ${end}`;
    if (valueAt - keyAt > MAX_KEY_LENGTH) return `the key of element ${i} has ${valueAt - keyAt} bytes, but bbolt allows ${MAX_KEY_LENGTH}`;
    end = offsets[at + 2]!;
  }
  if (page.inline && end !== bytes.length) return `its elements need ${end} bytes, but it has ${bytes.length}`;
  // Only a root can be an empty leaf. If its count was lost, the bucket would look empty.
  if (count === 0 && bytes.subarray(end, end + ELEMENT_LENGTH).some((byte) => byte !== 0))
    return 'its element count is 0, but it holds elements';
  return undefined;
}

/** Checks a branch in the same way, after `branchChildren` has accepted it. */
export function branchFault(page: Page): string | undefined {
  const { bytes, count, order } = page;
  if (count === COUNT_LIMIT) return `it has ${count} elements, more than bbolt writes`;
  let end = tableLength(count + clearedElements(page));
  for (let i = 0; i < count; i += 1) {
    const at = HEADER_LENGTH + i * ELEMENT_LENGTH;
    const keyAt = at + order.u32(bytes, at);
    const keyLength = order.u32(bytes, at + 4);
    if (keyAt !== end) return `element ${i} begins at ${keyAt}, but the one before it ends at ${end}`;
    if (keyLength === 0) return `element ${i} has no key`;
    if (keyLength > MAX_KEY_LENGTH) return `the key of element ${i} has ${keyLength} bytes, but bbolt allows ${MAX_KEY_LENGTH}`;
    end = keyAt + keyLength;
  }
  return undefined;
}

/**
 * Checks that a run is not longer than its elements need.
 * @param content the length of the elements
 */
export function runFault(page: PageRun, pageSize: number, content: number): string | undefined {
  // bbolt 1.3.0 to 1.3.3 use one page more than needed for an exact fit (node.go, `spill`).
  const maxPages = Math.floor(content / pageSize) + 1;
  return page.pages > maxPages ? `it takes up ${page.pages} pages, but its ${content} bytes need ${maxPages} at most` : undefined;
}
