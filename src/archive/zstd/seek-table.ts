/**
 * The seek table of a zstd file: a skippable frame at the end that lists the lengths of all frames,
 * for random access.
 *
 * Format: github.com/facebook/zstd, contrib/seekable_format/zstd_seekable_compression_format.md,
 * version 0.1.0. All integers are little-endian and unsigned.
 */
import { WardenError } from '../../errors.ts';
import { partitionPoint } from '../../util/values.ts';

export interface Frame {
  readonly storedLength: number;
  readonly plainLength: number;
}

export const SEEK_TABLE_MAGIC = 0x184d2a5e;
const SEEKABLE_MAGIC = 0x8f92eab1;
const HEADER_LENGTH = 8;
const ENTRY_LENGTH = 8;

/** The footer is the end of the table, and gives the table's length. */
export const FOOTER_LENGTH = 9;

export function encodeSeekTable(frames: readonly Frame[]): Buffer {
  const table = Buffer.alloc(HEADER_LENGTH + frames.length * ENTRY_LENGTH + FOOTER_LENGTH);
  table.writeUInt32LE(SEEK_TABLE_MAGIC, 0);
  table.writeUInt32LE(table.length - HEADER_LENGTH, 4);
  let at = HEADER_LENGTH;
  for (const frame of frames) {
    table.writeUInt32LE(frame.storedLength, at);
    table.writeUInt32LE(frame.plainLength, at + 4);
    at += ENTRY_LENGTH;
  }
  table.writeUInt32LE(frames.length, at);
  table.writeUInt8(0, at + 4); // no per-frame checksums: each frame carries its own
  table.writeUInt32LE(SEEKABLE_MAGIC, at + 5);
  return table;
}

/**
 * @param footer the last {@link FOOTER_LENGTH} bytes of the file
 * @throws WardenError `not-seekable`
 */
export function seekTableLength(footer: Buffer): number {
  if (footer.length !== FOOTER_LENGTH || footer.readUInt32LE(5) !== SEEKABLE_MAGIC) {
    throw notSeekable('the file does not end in a zstd seek table');
  }
  return HEADER_LENGTH + footer.readUInt32LE(0) * entryLength(footer) + FOOTER_LENGTH;
}

/**
 * @param storedLength the length of the file without the table. The listed lengths must add up to it.
 * @throws WardenError `not-seekable`
 */
export function parseSeekTable(table: Buffer, storedLength: number): Frame[] {
  const footer = table.subarray(-FOOTER_LENGTH);
  if (seekTableLength(footer) !== table.length || table.readUInt32LE(0) !== SEEK_TABLE_MAGIC) {
    throw notSeekable(`the seek table is damaged (${table.length} bytes)`);
  }
  const frames: Frame[] = [];
  let sum = 0;
  for (let at = HEADER_LENGTH; at < table.length - FOOTER_LENGTH; at += entryLength(footer)) {
    const frame = { storedLength: table.readUInt32LE(at), plainLength: table.readUInt32LE(at + 4) };
    sum += frame.storedLength;
    frames.push(frame);
  }
  if (sum !== storedLength) {
    throw notSeekable(`the seek table adds up to ${sum} bytes, but the file has ${storedLength}`);
  }
  return frames;
}

/** The start offset of each frame. An extra entry at the end holds the total length. */
export interface FrameIndex {
  readonly plainOffsets: Float64Array;
  readonly storedOffsets: Float64Array;
  readonly plainLength: number;
}

export function indexFrames(frames: readonly Frame[]): FrameIndex {
  const plainOffsets = new Float64Array(frames.length + 1);
  const storedOffsets = new Float64Array(frames.length + 1);
  for (const [i, { plainLength, storedLength }] of frames.entries()) {
    plainOffsets[i + 1] = plainOffsets[i]! + plainLength;
    storedOffsets[i + 1] = storedOffsets[i]! + storedLength;
  }
  return { plainOffsets, storedOffsets, plainLength: plainOffsets[frames.length]! };
}

/**
 * The number of the frame that holds the plain byte at `offset`, which must be below `plainLength`.
 */
export function frameAt({ plainOffsets }: FrameIndex, offset: number): number {
  return partitionPoint(plainOffsets.length - 2, (frame) => plainOffsets[frame + 1]! <= offset);
}

/** Bit 7 of the descriptor means that each entry has a checksum. We never write these checksums, but other tools may. */
function entryLength(footer: Buffer): number {
  return footer.readUInt8(4) & 0x80 ? ENTRY_LENGTH + 4 : ENTRY_LENGTH;
}

function notSeekable(message: string): WardenError {
  return new WardenError('not-seekable', message, {
    hint: 'use another copy, or decompress this one with `zstd -d` and pass the decompressed file',
  });
}
