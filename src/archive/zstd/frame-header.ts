/**
 * Parses zstd frame and block headers, which give a frame's length without decoding it. We split files into frames
 * ourselves, because the decoder of older Node releases silently drops data when one call receives more than one frame
 * (nodejs/node#64741).
 *
 * Format: RFC 8878, sections 3.1.1 (frames), 3.1.1.2 (blocks) and 3.1.2 (skippable frames). All integers are
 * little-endian.
 */

export const ZSTD_MAGIC = 0xfd2fb528;
const SKIPPABLE_MAGIC = 0x184d2a50; // the low four bits may have any value

/** The sum of the maximum lengths of magic number, descriptor, window, dictionary ID and content size. */
export const MAX_FRAME_HEADER_LENGTH = 18;
export const BLOCK_HEADER_LENGTH = 3;
export const CHECKSUM_LENGTH = 4;
export const SKIPPABLE_HEADER_LENGTH = 8;

/** The descriptor is the byte after the magic number. One of its flags indicates a checksum. */
export const DESCRIPTOR_AT = 4;
export const DESCRIPTOR_CHECKSUM = 4;

export interface FrameHeader {
  readonly headerLength: number;
  /** The decoded length, if the frame declares it. */
  readonly contentLength: number | undefined;
  /** The memory that a decoder needs for bytes that it has already decoded. */
  readonly windowLength: number;
  /** Whether four bytes of xxHash64 follow the last block. */
  readonly checksum: boolean;
}

/** @returns undefined if there are too few bytes, or they are not the start of a zstd frame */
export function parseFrameHeader(bytes: Buffer): FrameHeader | undefined {
  if (bytes.length < 5 || bytes.readUInt32LE(0) !== ZSTD_MAGIC) return undefined;
  const descriptor = bytes.readUInt8(DESCRIPTOR_AT);
  const singleSegment = (descriptor & 0x20) !== 0;
  const windowBytes = singleSegment ? 0 : 1;
  const dictionaryBytes = [0, 1, 2, 4][descriptor & 3]!;
  const sizeBytes = [singleSegment ? 1 : 0, 2, 4, 8][descriptor >>> 6]!;
  const headerLength = 5 + windowBytes + dictionaryBytes + sizeBytes;
  if (bytes.length < headerLength) return undefined;
  const contentLength = readContentLength(bytes, headerLength - sizeBytes, sizeBytes);
  const windowLength = singleSegment ? (contentLength ?? 0) : windowLengthOf(bytes.readUInt8(5));
  return { headerLength, contentLength, windowLength, checksum: (descriptor & DESCRIPTOR_CHECKSUM) !== 0 };
}

/**
 * Parses the first eight bytes of a skippable frame.
 * @returns the length of its content; undefined for other frames
 */
export function skippableLength(bytes: Buffer): number | undefined {
  if (bytes.length < SKIPPABLE_HEADER_LENGTH || (bytes.readUInt32LE(0) & 0xfffffff0) >>> 0 !== SKIPPABLE_MAGIC) return undefined;
  return bytes.readUInt32LE(4);
}

/** Parses the header of a block. @returns undefined for the reserved type */
export function parseBlockHeader(bytes: Buffer, at: number): { readonly storedLength: number; readonly last: boolean } | undefined {
  const header = bytes.readUIntLE(at, BLOCK_HEADER_LENGTH);
  const type = (header >>> 1) & 3;
  if (type === 3) return undefined;
  const size = header >>> 3;
  return { storedLength: type === 1 ? 1 : size, last: (header & 1) === 1 }; // type 1 repeats one byte `size` times
}

interface BlockWalk {
  /** The end of the blocks that were passed. It may lie beyond the bytes, because only block headers are read. */
  readonly end: number;
  readonly stoppedAt: 'last-block' | 'reserved-type' | 'end-of-bytes';
}

/** Passes the blocks of one frame, from the block header at `start`. With more bytes, a walk can continue at its end. */
export function walkBlocks(bytes: Buffer, start: number): BlockWalk {
  let end = start;
  while (end + BLOCK_HEADER_LENGTH <= bytes.length) {
    const block = parseBlockHeader(bytes, end);
    if (block === undefined) return { end, stoppedAt: 'reserved-type' };
    end += BLOCK_HEADER_LENGTH + block.storedLength;
    if (block.last) return { end, stoppedAt: 'last-block' };
  }
  return { end, stoppedAt: 'end-of-bytes' };
}

/** Returns whether `bytes` end before the last block or the checksum of the frame with this header. */
export function isTruncated(bytes: Buffer, header: FrameHeader): boolean {
  const { end, stoppedAt } = walkBlocks(bytes, header.headerLength);
  // The decoder rejects such a block.
  if (stoppedAt === 'reserved-type') return false;
  const frameLength = end + (header.checksum ? CHECKSUM_LENGTH : 0);
  return stoppedAt === 'end-of-bytes' || frameLength > bytes.length;
}

function readContentLength(bytes: Buffer, at: number, sizeBytes: number): number | undefined {
  if (sizeBytes === 1) return bytes.readUInt8(at);
  if (sizeBytes === 2) return bytes.readUInt16LE(at) + 256;
  if (sizeBytes === 4) return bytes.readUInt32LE(at);
  if (sizeBytes === 8) return Number(bytes.readBigUInt64LE(at));
  return undefined;
}

function windowLengthOf(descriptor: number): number {
  const base = 2 ** (10 + (descriptor >>> 3));
  return base + (base / 8) * (descriptor & 7);
}
