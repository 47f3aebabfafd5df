/**
 * A bucket's entry in its parent's leaf: root page u64, sequence u64. A small bucket is stored
 * there inline: its root is 0, and its only leaf follows the header (bucket.go, `inlineable`).
 */
import { damaged } from './errors.ts';
import { HEADER_LENGTH, type Page, parsePage } from './page.ts';
import type { Meta } from './meta.ts';
import type { RandomAccess } from './random-access.ts';
import type { Tree } from './tree.ts';

export const BUCKET_HEADER_LENGTH = 16;

export type BucketName = string | Buffer;

/**
 * Formats a bucket name for errors and terminals. Names are bytes, so those that are not plain text
 * are shown as hex.
 */
export function displayName(name: Buffer): string {
  const text = name.toString();
  return /^[^\p{C}]*$/u.test(text) && !text.includes('\uFFFD') ? text : `0x${name.toString('hex', 0, 64)}`;
}

export function rootTree(file: RandomAccess, meta: Meta): Tree {
  return { file, meta, path: [], root: Number(meta.root) };
}

/**
 * @param leaf the page that holds the bucket's entry
 * @param name the name as {@link displayName} returns it
 * @param value the entry's value; the tree of an inline bucket is a view of it
 * @throws WardenError `bolt-damaged`
 */
export function bucketTree(parent: Tree, leaf: Page, name: string, value: Buffer): Tree {
  const { file, meta } = parent;
  const path = [...parent.path, name];
  const { id } = leaf;
  const root = value.length < BUCKET_HEADER_LENGTH ? 0 : meta.order.id(value, 0);
  if (value.length < BUCKET_HEADER_LENGTH || (root !== 0 && value.length > BUCKET_HEADER_LENGTH))
    throw damaged({ id, path }, `it contains a bucket header of ${value.length} bytes instead of ${BUCKET_HEADER_LENGTH}`);
  if (root !== 0) return { file, meta, path, root };
  const image = value.subarray(BUCKET_HEADER_LENGTH);
  const location = { id, inline: true, path };
  if (image.length < HEADER_LENGTH) throw damaged(location, `it has ${image.length} bytes`);
  const page = parsePage(image, location, meta.order);
  if (page.kind !== 'leaf') throw damaged(location, 'it is a branch, but only a leaf can be stored inline');
  if (meta.order.id(image, 0) !== 0 || meta.order.u32(image, 12) !== 0)
    throw damaged(location, 'its header has a page ID or an overflow count, which an inline page cannot have');
  return { file, meta, path, root: page };
}
