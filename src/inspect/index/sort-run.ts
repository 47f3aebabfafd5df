/**
 * A run of the external sort: the data of many records in one buffer. Objects would keep the garbage collector busy, because
 * a run has hundreds of thousands of records.
 *
 * Format of an item, little-endian: total length u32, key length u32, key, main u64 and sub u64 (both big-endian for sorting),
 * flags u8, page of the leaf u32, offset of the record in the leaf u32, length of the record u32, length of the value u32.
 * Depending on the flags: create revision f64, version f64, lease i64.
 */
import { HAS_HISTORY, HAS_LEASE, TOMBSTONE } from './format.ts';
import type { RecordFields } from './record-fields.ts';

export const ITEM_KEY = 8;
/** The length of the main and sub revision that follow the key. */
export const REVISION_BYTES = 16;
const FIXED_LENGTH = ITEM_KEY + REVISION_BYTES + 17;
const HISTORY_LENGTH = 16;
const LEASE_LENGTH = 8;

/** The key of a record is main (8 bytes), `_` and sub. */
const SUB_AT = 9;

export interface PagesInTree {
  has(page: number): boolean;
}

export interface Run {
  readonly bytes: Buffer;
  readonly starts: Uint32Array;
  count: number;
  used: number;
}

/** @param capacity in bytes */
export function createRun(capacity: number): Run {
  return { bytes: Buffer.allocUnsafeSlow(capacity), starts: new Uint32Array(Math.floor(capacity / (FIXED_LENGTH + 8))), count: 0, used: 0 };
}

/** Offsets of a record in its leaf. */
export interface ItemLocation {
  keyAt: number;
  recordAt: number;
  recordEnd: number;
  page: number;
  /** Added to the offsets above to get offsets in the page. Not 0 for an inline bucket, or a buffer with several pages. */
  base: number;
}

/** @returns false if the run is full */
export function addItem(run: Run, leaf: Buffer, { keyAt, recordAt, recordEnd, page, base }: ItemLocation, fields: RecordFields): boolean {
  const tombstone = recordAt - keyAt > SUB_AT + 8;
  const history = !tombstone && (fields.version !== 1 || fields.createRevision !== fields.modRevision);
  const lease = fields.leaseLow !== 0 || fields.leaseHigh !== 0;
  const keyLength = fields.keyEnd - fields.keyAt;
  const length = FIXED_LENGTH + keyLength + (history ? HISTORY_LENGTH : 0) + (lease ? LEASE_LENGTH : 0);
  const { bytes, used } = run;
  if (used + length > bytes.length || run.count === run.starts.length) return false;
  writeU32(bytes, used, length);
  writeU32(bytes, used + 4, keyLength);
  let at = used + ITEM_KEY;
  at += leaf.copy(bytes, at, fields.keyAt, fields.keyEnd);
  at = copyBytes(leaf, keyAt, keyAt + 8, bytes, at);
  at = copyBytes(leaf, keyAt + SUB_AT, keyAt + SUB_AT + 8, bytes, at);
  bytes[at] = (tombstone ? TOMBSTONE : 0) | (history ? HAS_HISTORY : 0) | (lease ? HAS_LEASE : 0);
  writeU32(bytes, at + 1, page);
  writeU32(bytes, at + 5, base + keyAt);
  writeU32(bytes, at + 9, recordEnd - recordAt);
  writeU32(bytes, at + 13, fields.valueLength);
  at += 17;
  if (history) {
    bytes.writeDoubleLE(fields.createRevision, at);
    bytes.writeDoubleLE(fields.version, at + 8);
    at += HISTORY_LENGTH;
  }
  if (lease) {
    writeU32(bytes, at, fields.leaseLow);
    writeU32(bytes, at + 4, fields.leaseHigh);
  }
  run.starts[run.count] = used;
  run.count += 1;
  run.used += length;
  return true;
}

/** Appends those of the complete items that are in the tree. @returns false, and adds none, if they may not all fit */
export function addItems(run: Run, items: Buffer, tree: PagesInTree): boolean {
  if (run.used + items.length > run.bytes.length || run.count + items.length / FIXED_LENGTH > run.starts.length) return false;
  run.bytes.set(items, run.used);
  for (let at = 0; at < items.length; at += itemLength(items, at)) {
    if (tree.has(itemPage(items, at))) run.starts[run.count++] = run.used + at;
  }
  run.used += items.length;
  return true;
}

export function itemLength(bytes: Buffer, at: number): number {
  return readU32(bytes, at);
}

export function itemPage(bytes: Buffer, at: number): number {
  return readU32(bytes, at + ITEM_KEY + readU32(bytes, at + 4) + REVISION_BYTES + 1);
}

export function compareItems(a: Buffer, aAt: number, b: Buffer, bAt: number): number {
  const aLength = readU32(a, aAt + 4);
  const bLength = readU32(b, bAt + 4);
  const shorter = Math.min(aLength, bLength);
  let i = aAt + ITEM_KEY;
  let j = bAt + ITEM_KEY;
  for (const end = i + shorter; i < end; i += 1, j += 1) {
    const difference = a[i]! - b[j]!;
    if (difference !== 0) return difference;
  }
  if (aLength !== bLength) return aLength - bLength;
  for (const end = i + REVISION_BYTES; i < end; i += 1, j += 1) {
    const difference = a[i]! - b[j]!;
    if (difference !== 0) return difference;
  }
  return 0;
}

/** Buffer's methods check their arguments, which takes longer than handling the few bytes of a field. */
export function readU32(bytes: Buffer, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

function writeU32(bytes: Buffer, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

/** @returns the offset in `to` after the copied bytes */
export function copyBytes(from: Buffer, start: number, end: number, to: Buffer, at: number): number {
  let next = at;
  for (let i = start; i < end; i += 1) to[next++] = from[i]!;
  return next;
}
