/**
 * Parses the few kinds of protobuf fields that etcd stores
 * (https://protobuf.dev/programming-guides/encoding/), and throws WardenError `not-etcd`. A generic
 * decoder would create millions of objects, lose the order and unknown fields, and accept bytes
 * that etcd never writes.
 */
import { notEtcd } from './errors.ts';

export const VARINT = 0;
export const BYTES = 2;
export const FIXED64 = 1;
const FIXED32 = 5;

const MAX_FIELD = 2 ** 29 - 1;

/** A message and the position in it, which the functions below advance. */
export interface Cursor {
  readonly bytes: Buffer;
  at: number;
  /** Names the message in errors, e.g. `a KeyValue`. */
  readonly what: string;
}

/** Reads a tag: the field number times 8, plus the wire type. */
export function readTag(cursor: Cursor): number {
  const tag = readUnsigned(cursor);
  const number = tag >>> 3;
  if (tag > MAX_FIELD * 8 + 7 || number === 0) throw invalid(cursor, 'a field has an invalid number');
  return tag;
}

/** Calls `onField` for each field of a message. It must read or skip the field's value. */
export function readFields(cursor: Cursor, onField: (field: number, tag: number, cursor: Cursor) => void): void {
  while (cursor.at < cursor.bytes.length) {
    const tag = readTag(cursor);
    onField(tag >>> 3, tag, cursor);
  }
}

/** Reads a number that is exact up to 2^53, and otherwise at least that large. */
export function readUnsigned(cursor: Cursor): number {
  const { bytes, at } = cursor;
  const first = bytes[at];
  // Nearly all tags, key lengths and versions have one byte.
  if (first !== undefined && first < 0x80) {
    cursor.at = at + 1;
    return first;
  }
  return Number(readUint64(cursor));
}

/**
 * @throws WardenError `not-etcd` when the number is truncated, has more than 64 bits, or more bytes
 * than it needs
 */
export function readUint64(cursor: Cursor): bigint {
  const { bytes } = cursor;
  // Seven bytes hold 49 bits, which fit into a number. Revisions need no more, and bigints are
  // slow.
  let low = 0;
  for (let i = 0, unit = 1; i < 7; i += 1, unit *= 128) {
    const byte = nextByte(cursor, bytes);
    low += (byte & 0x7f) * unit;
    if (byte < 0x80) {
      if (byte === 0 && i > 0) throw invalid(cursor, 'a varint has more bytes than it needs');
      return BigInt(low);
    }
  }
  let high = 0;
  for (let i = 7, unit = 1; i < 10; i += 1, unit *= 128) {
    const byte = nextByte(cursor, bytes);
    high += (byte & 0x7f) * unit;
    if (i === 9 && byte > 1) break;
    if (byte < 0x80) {
      if (byte === 0) throw invalid(cursor, 'a varint has more bytes than it needs');
      return BigInt(low) + (BigInt(high) << 49n);
    }
  }
  throw invalid(cursor, 'a varint has more than 64 bits');
}

export function readInt64(cursor: Cursor): bigint {
  return BigInt.asIntN(64, readUint64(cursor));
}

export function readBytes(cursor: Cursor): Buffer {
  const length = skipBytes(cursor);
  return cursor.bytes.subarray(cursor.at - length, cursor.at);
}

/** @returns the number of bytes skipped */
function skipBytes(cursor: Cursor): number {
  const length = readUnsigned(cursor);
  cursor.at += length;
  if (cursor.at > cursor.bytes.length) throw invalid(cursor, 'a field extends past the end of the message');
  return length;
}

export function skipValue(cursor: Cursor, tag: number): void {
  const wire = tag & 7;
  if (wire === VARINT) readUint64(cursor);
  else if (wire === BYTES) skipBytes(cursor);
  else if (wire === FIXED64 || wire === FIXED32) {
    cursor.at += wire === FIXED64 ? 8 : 4;
    if (cursor.at > cursor.bytes.length) throw invalid(cursor, 'a field extends past the end of the message');
  } else throw invalid(cursor, `a field has wire type ${wire}`);
}

export function expectWire(cursor: Cursor, tag: number, wire: number): void {
  if ((tag & 7) !== wire) throw invalid(cursor, `field ${tag >>> 3} has wire type ${tag & 7} instead of ${wire}`);
}

/** Encodes 64 bits; negative numbers as two's complement. */
export function varintBytes(value: bigint): number[] {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, value);
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  bytes.push(Number(rest));
  return bytes;
}

export function invalid(cursor: Cursor, reason: string): Error {
  return notEtcd(`${cursor.what} cannot be read: ${reason}`);
}

function nextByte(cursor: Cursor, bytes: Buffer): number {
  const byte = bytes[cursor.at];
  if (byte === undefined) throw invalid(cursor, 'it ends inside a varint');
  cursor.at += 1;
  return byte;
}

const EMPTY: Buffer = Buffer.alloc(0);

/** A small message, with all its fields decoded. */
export class Message {
  readonly #numbers = new Map<number, bigint>();
  readonly #bytes = new Map<number, Buffer[]>();
  readonly #what: string;

  constructor(bytes: Buffer, what = 'a raft log entry') {
    this.#what = what;
    readFields({ bytes, at: 0, what }, (field, tag, cursor) => {
      if ((tag & 7) === VARINT) this.#numbers.set(field, readInt64(cursor));
      else if ((tag & 7) === BYTES) this.#addBytes(field, readBytes(cursor));
      else skipValue(cursor, tag);
    });
  }

  #addBytes(field: number, value: Buffer): void {
    const earlier = this.#bytes.get(field);
    if (earlier === undefined) this.#bytes.set(field, [value]);
    else earlier.push(value);
  }

  number(field: number): bigint {
    return this.#numbers.get(field) ?? 0n;
  }

  all(field: number): Buffer[] {
    return this.#bytes.get(field) ?? [];
  }

  bytes(field: number): Buffer {
    return this.all(field)[0] ?? EMPTY;
  }

  messages(field: number): Message[] {
    return this.all(field).map((bytes) => new Message(bytes, this.#what));
  }
}
