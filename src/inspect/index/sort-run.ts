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
  bytes.writeUInt32LE(length, used);
  bytes.writeUInt32LE(keyLength, used + 4);
  let at = used + ITEM_KEY;
  leaf.copy(bytes, at, fields.keyAt, fields.keyEnd);
  at += keyLength;
  for (let i = 0; i < 8; i += 1) bytes[at + i] = leaf[keyAt + i]!;
  for (let i = 0; i < 8; i += 1) bytes[at + 8 + i] = leaf[keyAt + SUB_AT + i]!;
  at += REVISION_BYTES;
  bytes[at] = (tombstone ? TOMBSTONE : 0) | (history ? HAS_HISTORY : 0) | (lease ? HAS_LEASE : 0);
  bytes.writeUInt32LE(page, at + 1);
  bytes.writeUInt32LE(base + keyAt, at + 5);
  bytes.writeUInt32LE(recordEnd - recordAt, at + 9);
  bytes.writeUInt32LE(fields.valueLength, at + 13);
  at += 17;
  if (history) {
    bytes.writeDoubleLE(fields.createRevision, at);
    bytes.writeDoubleLE(fields.version, at + 8);
    at += HISTORY_LENGTH;
  }
  if (lease) {
    bytes.writeUInt32LE(fields.leaseLow, at);
    bytes.writeUInt32LE(fields.leaseHigh, at + 4);
  }
  run.starts[run.count] = used;
  run.count += 1;
  run.used += length;
  return true;
}

/** Appends complete items. @returns false, and adds none, if they may not all fit */
export function addItems(run: Run, items: Buffer): boolean {
  if (run.used + items.length > run.bytes.length || run.count + items.length / FIXED_LENGTH > run.starts.length) return false;
  run.bytes.set(items, run.used);
  for (let at = 0; at < items.length; at += itemLength(items, at)) run.starts[run.count++] = run.used + at;
  run.used += items.length;
  return true;
}

export function itemLength(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at);
}

export function itemPage(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at + ITEM_KEY + bytes.readUInt32LE(at + 4) + REVISION_BYTES + 1);
}

export function compareItems(a: Buffer, aAt: number, b: Buffer, bAt: number): number {
  const aLength = a.readUInt32LE(aAt + 4);
  const bLength = b.readUInt32LE(bAt + 4);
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
