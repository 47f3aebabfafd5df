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
