/**
 * The value of a record: mvccpb.KeyValue { 1 key, 2 create_revision, 3 mod_revision, 4 version, 5
 * value, 6 lease }, bytes and int64. etcd writes fields in order and omits zeros (3.4 to 3.7). A
 * tombstone has only a key. The record that `--bump-revision` leaves is empty, and counts as the
 * live key "".
 */
import { BYTES, type Cursor, expectWire, invalid, readBytes, readInt64, readTag, skipValue, VARINT, varintBytes } from './protobuf.ts';

export interface KeyValue {
  readonly key: Buffer;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
  readonly value: Buffer;
  /** 0n means none. Lease IDs use all 63 bits. */
  readonly lease: bigint;
  /** Fields of later etcd versions, with their tags. */
  readonly unknown: readonly Buffer[];
}

const EMPTY = Buffer.alloc(0);
const NONE: readonly Buffer[] = [];

const KEY = (1 << 3) | BYTES;
const VALUE = (5 << 3) | BYTES;
const LAST_KNOWN = 6;

/**
 * @returns views of `bytes`
 * @throws WardenError `not-etcd` when they are not a KeyValue, or contain a known field twice
 */
export function parseKeyValue(bytes: Buffer): KeyValue {
  const cursor: Cursor = { bytes, at: 0, what: 'a KeyValue' };
  const numbers: [bigint, bigint, bigint, bigint] = [0n, 0n, 0n, 0n]; // create_revision, mod_revision, version, lease
  let key: Buffer = EMPTY;
  let value: Buffer = EMPTY;
  let unknown: Buffer[] | undefined;
  let seen = 0;
  while (cursor.at < bytes.length) {
    const start = cursor.at;
    const tag = readTag(cursor);
    const field = tag >>> 3;
    if (field > LAST_KNOWN) {
      skipValue(cursor, tag);
      (unknown ??= []).push(bytes.subarray(start, cursor.at));
      continue;
    }
    if ((seen & (1 << field)) !== 0) throw invalid(cursor, `field ${field} appears twice`);
    seen |= 1 << field;
    if (field === 1 || field === 5) {
      expectWire(cursor, tag, BYTES);
      if (field === 1) key = readBytes(cursor);
      else value = readBytes(cursor);
      continue;
    }
    expectWire(cursor, tag, VARINT);
    numbers[field === 6 ? 3 : ((field - 2) as 0 | 1 | 2)] = readInt64(cursor);
  }
  const [createRevision, modRevision, version, lease] = numbers;
  return { key, createRevision, modRevision, version, value, lease, unknown: unknown ?? NONE };
}

/**
 * Returns a view of the key alone, which is the first field in every record of etcd.
 * @throws WardenError `not-etcd`
 */
export function keyOf(bytes: Buffer): Buffer {
  if (bytes.length === 0) return EMPTY;
  const length = bytes[1];
  if (bytes[0] !== KEY || length === undefined) return parseKeyValue(bytes).key;
  if (length < 0x80 && length + 2 <= bytes.length) return bytes.subarray(2, length + 2);
  return readBytes({ bytes, at: 1, what: 'a KeyValue' });
}

/**
 * Returns a view of the value alone, for passes over many records.
 * @throws WardenError `not-etcd`
 */
export function valueOf(bytes: Buffer): Buffer {
  const key = keyOf(bytes);
  const cursor: Cursor = { bytes, at: key.byteOffset - bytes.byteOffset + key.length, what: 'a KeyValue' };
  // Only varints lie between the key and the value. Any other field order needs the full parser.
  while (key.length > 0 && cursor.at < bytes.length) {
    const tag = readTag(cursor);
    if (tag === VALUE) return readBytes(cursor);
    if ((tag & 7) !== VARINT) break;
    skipValue(cursor, tag);
  }
  return parseKeyValue(bytes).value;
}

/** Returns the bytes that etcd writes, with the unknown fields last. */
export function encodeKeyValue(record: KeyValue): Buffer {
  const parts: Buffer[] = [];
  function bytes(tag: number, content: Buffer): void {
    if (content.length > 0) parts.push(Buffer.from([tag, ...varintBytes(BigInt(content.length))]), content);
  }
  function number(field: number, content: bigint): void {
    if (content !== 0n) parts.push(Buffer.from([(field << 3) | VARINT, ...varintBytes(content)]));
  }
  bytes(KEY, record.key);
  number(2, record.createRevision);
  number(3, record.modRevision);
  number(4, record.version);
  bytes(VALUE, record.value);
  number(6, record.lease);
  return Buffer.concat([...parts, ...record.unknown]);
}
