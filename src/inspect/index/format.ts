/**
 * The format of a key index (docs/reference/formats.md, "Key index"): blocks of entries sorted by key, a list of the blocks, and a
 * footer. A reader needs the footer, the list and one block. The list has about 40 bytes for each block of 64 KiB.
 */
import { WardenError } from '../../errors.ts';
import { REVISION_LENGTH } from '../../mvcc/revision.ts';
import { command } from '../../util/quote.ts';
import type { KeyRevision } from '../types.ts';

export const INDEX_VERSION = 1;
export const FOOTER_LENGTH = 128;
const MAGIC = Buffer.from('EWKEYIDX');
const ID_LENGTH = 32;

/** A block ends after the entry that exceeds this length. */
export const BLOCK_LENGTH = 64 * 1024;

/** The size limit for a block and for the list. A list this large would belong to a 100 GiB index, and etcd accepts no key of this size. */
export const MAX_PART_LENGTH = 64 * 2 ** 20;

export const TOMBSTONE = 0x01;
/** The next revision belongs to the same key. */
export const MORE = 0x02;
export const HAS_SUB = 0x04;
export const HAS_LEASE = 0x08;
/** The create revision and the version are stored. Without this flag, they are the revision itself and 1. */
export const HAS_HISTORY = 0x10;
const KNOWN_FLAGS = TOMBSTONE | MORE | HAS_SUB | HAS_LEASE | HAS_HISTORY;

export interface LocatedRevision extends KeyRevision {
  /** Offset of the record's key, which is the encoded revision. */
  readonly at: number;
  /** Length of the KeyValue after this key. */
  readonly recordBytes: number;
}

export interface LocatedEntry {
  readonly key: Buffer;
  readonly revisions: readonly LocatedRevision[];
}

export interface IndexSubject {
  readonly id: string;
  /** The SHA-256 of the decoded snapshot, in hex. */
  readonly sha256: string;
  readonly plainBytes: number;
}

export interface Footer extends IndexSubject {
  readonly listOffset: number;
  readonly listLength: number;
  readonly blocks: number;
  readonly keys: number;
  readonly revisions: number;
}

export interface Block {
  /** A lower bound of the block's keys. Greater than all earlier keys, unless `continues` is set. */
  readonly lower: Buffer;
  readonly offset: number;
  readonly length: number;
  /** The first key is also the last key of the previous block, with earlier revisions. */
  readonly continues: boolean;
}

export function encodeFooter(footer: Footer): Buffer {
  const bytes = Buffer.alloc(FOOTER_LENGTH);
  let at = 0;
  for (const number of [footer.listOffset, footer.listLength, footer.blocks, footer.keys, footer.revisions, footer.plainBytes])
    at = bytes.writeBigUInt64LE(BigInt(number), at);
  at += bytes.write(footer.sha256, at, 'hex');
  bytes.write(footer.id, at, ID_LENGTH, 'latin1');
  bytes.writeUInt32LE(INDEX_VERSION, FOOTER_LENGTH - 12);
  MAGIC.copy(bytes, FOOTER_LENGTH - MAGIC.length);
  return bytes;
}

/**
 * @param size the size of the entire index
 * @throws WardenError `index-invalid`, including for an index that belongs to a different backup
 */
export function decodeFooter(bytes: Buffer, size: number, subject: IndexSubject): Footer {
  if (bytes.length !== FOOTER_LENGTH || !bytes.subarray(-MAGIC.length).equals(MAGIC))
    throw indexInvalid('it is incomplete, or is not an index file', subject.id);
  const version = bytes.readUInt32LE(FOOTER_LENGTH - 12);
  if (version !== INDEX_VERSION)
    throw indexInvalid(`a newer etcd-warden wrote it (version ${version} instead of ${INDEX_VERSION})`, subject.id);
  const [listOffset, listLength, blocks, keys, revisions, plainBytes] = Array.from({ length: 6 }, (_, i) =>
    Number(bytes.readBigUInt64LE(i * 8)),
  ) as [number, number, number, number, number, number];
  if (listOffset + listLength + FOOTER_LENGTH !== size || listLength > MAX_PART_LENGTH)
    throw indexInvalid(`it has ${size} bytes, but its footer records ${listOffset} + ${listLength} + ${FOOTER_LENGTH}`, subject.id);
  const id = bytes.toString('latin1', 80, 80 + ID_LENGTH).replace(/\0+$/u, '');
  const sha256 = bytes.toString('hex', 48, 80);
  if (id !== subject.id || sha256 !== subject.sha256 || plainBytes !== subject.plainBytes) {
    const other = id === subject.id ? `with ${plainBytes} bytes and SHA-256 ${sha256}` : id;
    throw indexInvalid(`it belongs to a different backup, ${other}`, subject.id);
  }
  return { listOffset, listLength, blocks, keys, revisions, ...subject };
}

/** @throws WardenError `index-invalid` */
export function decodeList(bytes: Buffer, footer: Footer): Block[] {
  const cursor: VarintCursor = { bytes, at: 0 };
  const blocks: Block[] = [];
  let lower: Buffer = Buffer.alloc(0);
  let offset = 0;
  while (cursor.at < bytes.length) {
    const key = readKey(cursor, lower);
    const tagged = readVarint(cursor);
    if (key === undefined || tagged === undefined) throw indexInvalid('its block list is damaged', footer.id);
    const length = Math.floor(tagged / 2);
    if (length === 0 || length > MAX_PART_LENGTH || (blocks.length > 0 && Buffer.compare(key, lower) < 0))
      throw indexInvalid('its block list is out of order', footer.id);
    blocks.push({ lower: key, offset, length, continues: tagged % 2 === 1 });
    lower = key;
    offset += length;
  }
  if (offset !== footer.listOffset || blocks.length !== footer.blocks)
    throw indexInvalid(
      `its block list has ${blocks.length} blocks with ${offset} bytes, but its footer records ${footer.blocks} blocks with ${footer.listOffset} bytes`,
      footer.id,
    );
  return blocks;
}

/**
 * Yields one entry at a time, because thousands of entries at once would outlive the garbage collector's young
 * generation.
 * @throws WardenError `index-invalid`
 */
export function* decodeBlock(bytes: Buffer, { id, plainBytes }: IndexSubject): Generator<LocatedEntry, void, undefined> {
  const cursor: VarintCursor = { bytes, at: 0 };
  let previous: Buffer | undefined;
  while (cursor.at < bytes.length) {
    const key = readKey(cursor, previous ?? Buffer.alloc(0));
    if (key === undefined) throw indexInvalid('one of its keys is damaged', id);
    if (previous !== undefined && Buffer.compare(previous, key) >= 0) throw indexInvalid('its keys are out of order', id);
    const revisions: LocatedRevision[] = [];
    for (;;) {
      const flags = bytes[cursor.at];
      const revision = readRevision(cursor, key.length, plainBytes);
      const last = revisions.at(-1);
      if (flags === undefined || revision === undefined) throw indexInvalid('one of its revisions is damaged', id);
      if (last !== undefined && !isBefore(last, revision)) throw indexInvalid('its revisions are out of order', id);
      revisions.push(revision);
      if ((flags & MORE) === 0) break;
    }
    yield { key, revisions };
    previous = key;
  }
}

export function isBefore(a: KeyRevision, b: KeyRevision): boolean {
  return a.main < b.main || (a.main === b.main && a.sub < b.sub);
}

export function indexInvalid(why: string, id?: string): WardenError {
  return new WardenError('index-invalid', `the key index${id === undefined ? '' : ` of ${id}`} is unusable: ${why}`, {
    hint: `the backup itself may be intact; rebuild the index with \`${command('etcd-warden', 'verify', id ?? 'ID', '--repair-index')}\``,
  });
}

/** Copies the key, so that the block can be freed. */
function readKey(cursor: VarintCursor, previous: Buffer): Buffer | undefined {
  const shared = readVarint(cursor);
  const length = readVarint(cursor);
  if (shared === undefined || length === undefined || shared > previous.length || cursor.at + length > cursor.bytes.length)
    return undefined;
  const key = Buffer.allocUnsafe(shared + length);
  previous.copy(key, 0, 0, shared);
  key.set(cursor.bytes.subarray(cursor.at, cursor.at + length), shared);
  cursor.at += length;
  return key;
}

/** The maximum size of a record excluding key and value. Allows for fields that future etcd releases add. */
const MAX_OVERHEAD = 2 ** 20;

function readRevision(cursor: VarintCursor, keyLength: number, plainBytes: number): LocatedRevision | undefined {
  const flags = cursor.bytes[cursor.at];
  if (flags === undefined || (flags & ~KNOWN_FLAGS) !== 0) return undefined;
  cursor.at += 1;
  const tombstone = (flags & TOMBSTONE) !== 0;
  const main = readVarint(cursor);
  const sub = (flags & HAS_SUB) === 0 ? 0 : readVarint(cursor);
  let createRevision = tombstone ? 0 : main;
  let version: number | undefined = tombstone ? 0 : 1;
  let lease: bigint | undefined = 0n;
  let valueBytes: number | undefined = 0;
  if ((flags & HAS_HISTORY) !== 0) {
    createRevision = readVarint(cursor);
    version = readVarint(cursor);
  }
  if ((flags & HAS_LEASE) !== 0) lease = readLease(cursor);
  if (!tombstone) valueBytes = readVarint(cursor);
  const overhead = readVarint(cursor);
  const at = readVarint(cursor);
  if (main === undefined || sub === undefined || createRevision === undefined || version === undefined) return undefined;
  if (lease === undefined || valueBytes === undefined || overhead === undefined || at === undefined) return undefined;
  const recordBytes = keyLength + valueBytes + overhead;
  if (overhead > MAX_OVERHEAD || at + REVISION_LENGTH + (tombstone ? 1 : 0) + recordBytes > plainBytes) return undefined;
  return {
    main: BigInt(main),
    sub: BigInt(sub),
    tombstone,
    createRevision: BigInt(createRevision),
    version: BigInt(version),
    lease,
    valueBytes,
    at,
    recordBytes,
  };
}

function readLease(cursor: VarintCursor): bigint | undefined {
  const { bytes, at } = cursor;
  if (at + 8 > bytes.length) return undefined;
  cursor.at += 8;
  return new DataView(bytes.buffer, bytes.byteOffset).getBigInt64(at, true);
}

// Unsigned varints as in protobuf, for numbers up to 2^53.

/** 53 bits, seven in each byte. */
export const MAX_VARINT_LENGTH = 8;

/** @returns the offset after the number */
export function writeVarint(into: Uint8Array, at: number, value: number): number {
  let rest = value;
  let next = at;
  while (rest >= 2 ** 28) {
    into[next++] = (rest % 128) | 0x80;
    rest = Math.floor(rest / 128);
  }
  while (rest >= 0x80) {
    into[next++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  into[next++] = rest;
  return next;
}

interface VarintCursor {
  readonly bytes: Uint8Array;
  at: number;
}

/** @returns undefined if the number is incomplete or too large */
function readVarint(cursor: VarintCursor): number | undefined {
  const { bytes } = cursor;
  let value = 0;
  for (let unit = 1, i = 0; i < MAX_VARINT_LENGTH; i += 1, unit *= 128) {
    const byte = bytes[cursor.at];
    if (byte === undefined) return undefined;
    cursor.at += 1;
    value += (byte & 0x7f) * unit;
    if (byte < 0x80) return value <= Number.MAX_SAFE_INTEGER ? value : undefined;
  }
  return undefined;
}
