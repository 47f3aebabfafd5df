/**
 * Parses one page, or a run: a page with its overflow pages. All offsets are checked, and WardenError
 * `bolt-damaged` is thrown.
 *
 * Format: go.etcd.io/bbolt, internal/common/page.go. Header: id u64, flags u16, count u16, overflow
 * u32. Elements of 16 bytes follow; their positions count from the element itself. Element of a
 * leaf: flags u32, position u32, key length u32, value length u32; the value follows its key.
 * Element of a branch: position u32, key length u32, child's page ID u64.
 */
import type { ByteOrder } from './meta.ts';
import { damaged } from './errors.ts';

export const HEADER_LENGTH = 16;
export const ELEMENT_LENGTH = 16;
export const BRANCH = 0x01;
export const LEAF = 0x02;
export const BUCKET_FLAG = 0x01;

export interface Page {
  readonly id: number;
  /** This is the page of a small bucket, which is stored inside leaf `id`. */
  readonly inline: boolean;
  readonly kind: 'branch' | 'leaf';
  /** The names of the enclosing buckets, outermost first; empty in the root bucket. */
  readonly path: readonly string[];
  readonly order: ByteOrder;
  readonly count: number;
  /** Includes all elements, but not always the rest of a run. */
  readonly bytes: Buffer;
}

export interface Entry {
  readonly key: Buffer;
  readonly value: Buffer;
  /** The value is a bucket's header, not data. */
  readonly isBucket: boolean;
}

/** The keys that a branch allows below one of its children: `lower` <= key < `upper`. */
export interface KeyRange {
  readonly lower?: Buffer | undefined;
  readonly upper?: Buffer | undefined;
}

/** @param bytes the first page of a run, or more. */
export function parsePage(bytes: Buffer, location: Pick<Page, 'id' | 'inline' | 'path'>, order: ByteOrder): Page {
  const flags = order.u16(bytes, 8);
  if (flags !== BRANCH && flags !== LEAF)
    throw damaged(location, `its flags are 0x${flags.toString(16)}, but a branch or leaf page has 0x1 or 0x2`);
  const { id, inline, path } = location;
  return { id, inline, path, kind: flags === LEAF ? 'leaf' : 'branch', order, count: order.u16(bytes, 10), bytes };
}

/** Three offsets per element of a leaf: start of the key, start of the value, end of the value. */
export const OFFSETS_PER_ELEMENT = 3;

/**
 * Locates the elements of a leaf without creating an object for each, and checks their bounds and
 * the order of their keys.
 * @param into is used for the result when it is large enough
 */
export function leafOffsets(page: Page, range: KeyRange = {}, into?: Uint32Array): Uint32Array {
  const { bytes, count, order } = page;
  const table = tableEnd(page);
  const offsets = into !== undefined && into.length >= count * OFFSETS_PER_ELEMENT ? into : new Uint32Array(count * OFFSETS_PER_ELEMENT);
  let [previousAt, previousEnd] = [0, 0];
  for (let i = 0; i < count; i += 1) {
    const at = HEADER_LENGTH + i * ELEMENT_LENGTH;
    const keyAt = at + order.u32(bytes, at + 4);
    const valueAt = keyAt + order.u32(bytes, at + 8);
    const end = valueAt + order.u32(bytes, at + 12);
    if (end > bytes.length || keyAt < table || keyAt === valueAt) throw misplaced(page, i);
    if (i > 0 && compareBytes(bytes, previousAt, previousEnd, bytes, keyAt, valueAt) >= 0) throw unordered(page, i);
    offsets[i * OFFSETS_PER_ELEMENT] = previousAt = keyAt;
    offsets[i * OFFSETS_PER_ELEMENT + 1] = previousEnd = valueAt;
    offsets[i * OFFSETS_PER_ELEMENT + 2] = end;
  }
  if (count > 0) checkRange(page, range, offsets[0]!, offsets[1]!, previousAt, previousEnd);
  return offsets;
}

/** Reused for all leaves. This is safe because `leafEntries` is synchronous. */
let scratch: Uint32Array = new Uint32Array(1024 * OFFSETS_PER_ELEMENT);

/** Returns all entries of a leaf, checked as by {@link leafOffsets}. */
export function leafEntries(page: Page, range?: KeyRange): Entry[] {
  const offsets = leafOffsets(page, range, scratch);
  if (offsets.length > scratch.length) scratch = offsets;
  const { bytes, count, order } = page;
  const entries: Entry[] = [];
  for (let i = 0; i < count; i += 1) {
    const at = i * OFFSETS_PER_ELEMENT;
    const valueAt = offsets[at + 1];
    entries.push({
      key: bytes.subarray(offsets[at], valueAt),
      value: bytes.subarray(valueAt, offsets[at + 2]),
      isBucket: (order.u32(bytes, HEADER_LENGTH + i * ELEMENT_LENGTH) & BUCKET_FLAG) !== 0,
    });
  }
  return entries;
}

/** The children of a branch in the order of their keys, without an object for each. */
export interface Children {
  readonly count: number;
  readonly bytes: Buffer;
  /**
   * Two offsets per child: start and end of its key, which is the lower bound of all keys below it.
   */
  readonly keys: Uint32Array;
  readonly ids: Float64Array;
}

export function branchChildren(page: Page, range: KeyRange = {}): Children {
  const { bytes, count, order } = page;
  const table = tableEnd(page);
  if (count === 0) throw damaged(page, 'it is a branch without children');
  const [keys, ids] = [new Uint32Array(2 * count), new Float64Array(count)];
  let [previousAt, previousEnd] = [0, 0];
  for (let i = 0; i < count; i += 1) {
    const at = HEADER_LENGTH + i * ELEMENT_LENGTH;
    const keyAt = at + order.u32(bytes, at);
    const end = keyAt + order.u32(bytes, at + 4);
    if (end > bytes.length || keyAt < table) throw misplaced(page, i);
    if (i > 0 && compareBytes(bytes, previousAt, previousEnd, bytes, keyAt, end) >= 0) throw unordered(page, i);
    if (i === 0) checkRange(page, range, keyAt, end, keyAt, end);
    keys[2 * i] = previousAt = keyAt;
    keys[2 * i + 1] = previousEnd = end;
    ids[i] = order.id(bytes, at + 8);
  }
  checkRange(page, range, previousAt, previousEnd, previousAt, previousEnd);
  return { count, bytes, keys, ids };
}

/** @param own the range of the branch itself. @returns the range of its child `index` */
export function childRange({ count, bytes, keys }: Children, index: number, own: KeyRange): KeyRange {
  const at = 2 * index;
  return {
    lower: bytes.subarray(keys[at], keys[at + 1]),
    upper: index + 1 < count ? bytes.subarray(keys[at + 2], keys[at + 3]) : own.upper,
  };
}

/**
 * Returns how many bytes of a run its elements need. The rest of the run need not be read.
 * @param page includes at least the complete element table
 */
export function contentLength(page: Page): number {
  const { bytes, count, order } = page;
  let length = tableEnd(page);
  for (let i = 0; i < count; i += 1) {
    const at = HEADER_LENGTH + i * ELEMENT_LENGTH;
    const end =
      page.kind === 'branch'
        ? at + order.u32(bytes, at) + order.u32(bytes, at + 4)
        : at + order.u32(bytes, at + 4) + order.u32(bytes, at + 8) + order.u32(bytes, at + 12);
    if (end > length) length = end;
  }
  return length;
}

export function tableLength(count: number): number {
  return HEADER_LENGTH + count * ELEMENT_LENGTH;
}

/**
 * Compares keys as bbolt does: bytewise and unsigned. Neighboring keys differ in a few bytes, and
 * comparing those takes less time than the call into C++ of `Buffer.compare`.
 * @returns a negative number, 0 or a positive number
 */
export function compareBytes(a: Buffer, aAt: number, aEnd: number, b: Buffer, bAt: number, bEnd: number): number {
  const length = Math.min(aEnd - aAt, bEnd - bAt);
  for (let i = 0; i < length; i += 1) {
    const difference = a[aAt + i]! - b[bAt + i]!;
    if (difference !== 0) return difference;
  }
  return aEnd - aAt - (bEnd - bAt);
}

function tableEnd(page: Page): number {
  const end = tableLength(page.count);
  if (end > page.bytes.length) throw damaged(page, `${page.count} elements do not fit into ${page.bytes.length} bytes`);
  return end;
}

function checkRange(page: Page, range: KeyRange, firstAt: number, firstEnd: number, lastAt: number, lastEnd: number): void {
  const { lower, upper } = range;
  if (lower !== undefined && compareBytes(page.bytes, firstAt, firstEnd, lower, 0, lower.length) < 0)
    throw damaged(page, 'its first key is less than its key in the parent page');
  if (upper !== undefined && compareBytes(page.bytes, lastAt, lastEnd, upper, 0, upper.length) >= 0)
    throw damaged(page, 'its last key belongs to the next page, according to the parent page');
}

function misplaced(page: Page, index: number): Error {
  return damaged(page, `element ${index} has no key, or is not inside the ${page.bytes.length} bytes after the element table`);
}

function unordered(page: Page, index: number): Error {
  return damaged(page, `the key of element ${index} is not greater than the one before it`);
}
