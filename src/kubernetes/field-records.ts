import { BYTES, readBytes, readFields, skipValue } from '../mvcc/protobuf.ts';

/** One field of a message. */
export interface FieldRecord {
  readonly number: number;
  /** The entire field, including its tag. */
  readonly bytes: Buffer;
  /** Undefined for a numeric field. */
  readonly content: Buffer | undefined;
}

/**
 * Splits a message into views of its fields, without decoding them.
 * @throws WardenError `not-etcd` for a damaged message
 */
export function recordsIn(bytes: Buffer | undefined): FieldRecord[] {
  const found: FieldRecord[] = [];
  let start = 0;
  readFields({ bytes: bytes ?? EMPTY, at: 0, what: 'an object' }, (number, tag, cursor) => {
    let content: Buffer | undefined;
    if ((tag & 7) === BYTES) content = readBytes(cursor);
    else skipValue(cursor, tag);
    found.push({ number, bytes: cursor.bytes.subarray(start, cursor.at), content });
    start = cursor.at;
  });
  return found;
}

const EMPTY = Buffer.alloc(0);

/** The contents of all fields with this number. */
export function contentsOf(bytes: Buffer | undefined, wanted: number): Buffer[] {
  const found: Buffer[] = [];
  readFields({ bytes: bytes ?? EMPTY, at: 0, what: 'an object' }, (number, tag, cursor) => {
    if (number === wanted && (tag & 7) === BYTES) found.push(readBytes(cursor));
    else skipValue(cursor, tag);
  });
  return found;
}
