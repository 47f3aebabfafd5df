/**
 * The two meta pages, which give the byte order, the page size and the root of the current tree. Format: go.etcd.io/bbolt,
 * internal/common/meta.go, version 2, the same in bbolt 1.3 to 1.5. A meta is at offset 16 of its page: magic u32, version u32,
 * pageSize u32, flags u32, root page u64, root sequence u64, freelist page u64, high-water mark u64, txid u64, checksum u64
 * (FNV-1a 64 of the 56 bytes before it).
 */
import { notBolt } from './errors.ts';
import type { RandomAccess } from './random-access.ts';

const MAGIC = 0xed0cdaed;
const VERSION = 2;
const META_AT = 16;
const META_LENGTH = 64;
const CHECKSUM_AT = 56;

const NO_FREELIST = 0xffffffffffffffffn;

const FNV_OFFSET = 0xcbf29ce484222325n;
const FNV_PRIME = 0x100000001b3n;
const MASK_64 = 0xffffffffffffffffn;

/** The page sizes that bbolt tries to find the second meta page when the first is damaged (db.go, getPageSizeFromSecondMeta). */
const PAGE_SIZES = Array.from({ length: 15 }, (_, i) => 1024 << i);
/** Both meta pages start within this many bytes, whatever the page size. */
export const METAS_LENGTH = PAGE_SIZES.at(-1)! + PAGE_SIZES[0]!;

export interface Meta {
  readonly order: ByteOrder;
  readonly pageSize: number;
  /** The root page of the root bucket. */
  readonly root: bigint;
  /** The freelist page; undefined when no freelist is stored, as on Linux. */
  readonly freelist: bigint | undefined;
  /** The first page that was never used, so also the number of pages. */
  readonly highWater: bigint;
  readonly txid: bigint;
  /** No version of bbolt sets any flags. */
  readonly flags: number;
}

export interface Metas {
  /** The valid meta page with the higher txid. */
  readonly current: Meta;
  /** Pages 0 and 1; undefined when not valid. */
  readonly pages: readonly [Meta | undefined, Meta | undefined];
}

/** @throws WardenError `not-bolt` when neither page is valid */
export async function readMetas(file: RandomAccess, signal?: AbortSignal): Promise<Metas> {
  const first = await readMetaAt(file, 0, signal);
  const offsets = first === undefined ? PAGE_SIZES : [first.pageSize];
  let second: Meta | undefined;
  for (const offset of offsets) {
    const found = await readMetaAt(file, offset, signal);
    if (found?.pageSize === offset) second = found;
    if (second !== undefined) break;
  }
  const current = first !== undefined && second !== undefined && second.txid > first.txid ? second : (first ?? second);
  if (current === undefined)
    throw notBolt(`the file${file.size < METAS_LENGTH ? ` (${file.size} bytes)` : ''} has no valid bbolt meta page`);
  return { current, pages: [first, second] };
}

async function readMetaAt(file: RandomAccess, offset: number, signal?: AbortSignal): Promise<Meta | undefined> {
  if (offset + META_AT + META_LENGTH > file.size) return undefined;
  return parseMeta(await file.read(offset + META_AT, META_LENGTH, signal));
}

/**
 * Parses the 64 bytes of a meta.
 * @returns undefined when magic, version, page size or checksum are wrong
 */
export function parseMeta(bytes: Buffer): Meta | undefined {
  const order = [LITTLE_ENDIAN, BIG_ENDIAN].find((each) => each.u32(bytes, 0) === MAGIC);
  if (order === undefined || order.u32(bytes, 4) !== VERSION) return undefined;
  if (order.u64(bytes, CHECKSUM_AT) !== fnv1a64(bytes.subarray(0, CHECKSUM_AT))) return undefined;
  const pageSize = order.u32(bytes, 8);
  if (!PAGE_SIZES.includes(pageSize)) return undefined;
  const freelist = order.u64(bytes, 32);
  return {
    order,
    pageSize,
    root: order.u64(bytes, 16),
    freelist: freelist === NO_FREELIST ? undefined : freelist,
    highWater: order.u64(bytes, 40),
    txid: order.u64(bytes, 48),
    flags: order.u32(bytes, 12),
  };
}

export function fnv1a64(bytes: Buffer): bigint {
  let hash = FNV_OFFSET;
  for (const byte of bytes) hash = ((hash ^ BigInt(byte)) * FNV_PRIME) & MASK_64;
  return hash;
}

/**
 * The byte order of a database's integers. bbolt memory-maps its structures, so they use the byte order of the host
 * that wrote them: big-endian on s390x, little-endian elsewhere. The magic number in the meta page indicates which.
 */
export interface ByteOrder {
  readonly name: 'little-endian' | 'big-endian';
  u16(bytes: Buffer, at: number): number;
  u32(bytes: Buffer, at: number): number;
  u64(bytes: Buffer, at: number): bigint;
  /**
   * Reads a u64 page ID as a number. The IDs of a real database are exact; larger values lose precision, but are still
   * recognized as too large.
   */
  id(bytes: Buffer, at: number): number;
  /** The write methods do not validate their arguments, because a tree has millions of numbers. */
  writeU16(bytes: Buffer, value: number, at: number): void;
  writeU32(bytes: Buffer, value: number, at: number): void;
  writeU64(bytes: Buffer, value: bigint, at: number): void;
  /** Writes a u64 from a number below 2^53, for page IDs. */
  writeId(bytes: Buffer, value: number, at: number): void;
}

const U32 = 2 ** 32;

export const LITTLE_ENDIAN: ByteOrder = {
  name: 'little-endian',
  u16: (bytes, at) => bytes.readUInt16LE(at),
  u32: (bytes, at) => bytes.readUInt32LE(at),
  u64: (bytes, at) => bytes.readBigUInt64LE(at),
  id: (bytes, at) => bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * U32,
  writeU16(bytes, value, at) {
    bytes[at] = value;
    bytes[at + 1] = value >>> 8;
  },
  writeU32: writeLittle,
  writeU64: (bytes, value, at) => void bytes.writeBigUInt64LE(value, at),
  writeId(bytes, value, at) {
    writeLittle(bytes, value, at);
    writeLittle(bytes, value / U32, at + 4);
  },
};

export const BIG_ENDIAN: ByteOrder = {
  name: 'big-endian',
  u16: (bytes, at) => bytes.readUInt16BE(at),
  u32: (bytes, at) => bytes.readUInt32BE(at),
  u64: (bytes, at) => bytes.readBigUInt64BE(at),
  id: (bytes, at) => bytes.readUInt32BE(at) * U32 + bytes.readUInt32BE(at + 4),
  writeU16(bytes, value, at) {
    bytes[at] = value >>> 8;
    bytes[at + 1] = value;
  },
  writeU32: writeBig,
  writeU64: (bytes, value, at) => void bytes.writeBigUInt64BE(value, at),
  writeId(bytes, value, at) {
    writeBig(bytes, value / U32, at);
    writeBig(bytes, value, at + 4);
  },
};

function writeLittle(bytes: Buffer, value: number, at: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

function writeBig(bytes: Buffer, value: number, at: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}
