/**
 * What a sequential pass records about an archive, so that any part can be re-read later, provided that the archive has
 * not changed. Without this check, parts of two files could be mistaken for one when a sync or a rollback replaces the
 * object. Size and modification time may not change with the content, and not every S3 server honors If-Match.
 */
import { crc32 } from 'node:zlib';
import type { AgeKey } from '../age/age.ts';
import { CHECKSUM_LENGTH, DESCRIPTOR_AT, DESCRIPTOR_CHECKSUM, parseFrameHeader } from './frame-header.ts';
import type { Frame } from './seek-table.ts';

export interface ReadRecord {
  /** The key is set only for an encrypted archive. */
  key: AgeKey | undefined;
  readonly frames: Frame[];
  /** The result of {@link frameChecksumOf} for each frame. */
  readonly checks: number[];
}

export function createReadRecord(): ReadRecord {
  return { key: undefined, frames: [], checks: [] };
}

/**
 * Returns the frame's own content checksum, which costs nothing. Falls back to CRC32, because other tools may write
 * frames without a checksum.
 */
export function frameChecksumOf(frame: Buffer): number {
  return hasChecksum(frame) ? frame.readUInt32LE(frame.length - CHECKSUM_LENGTH) : crc32(frame);
}

/**
 * Removes the checksum from a frame. Computing it takes a tenth of the decoder's time, and the caller verifies a hash
 * of all stored bytes anyway.
 * @param frame is modified in place
 */
export function withoutChecksum(frame: Buffer): Buffer {
  if (!hasChecksum(frame)) return frame;
  frame[DESCRIPTOR_AT]! &= ~DESCRIPTOR_CHECKSUM;
  return frame.subarray(0, frame.length - CHECKSUM_LENGTH);
}

function hasChecksum(frame: Buffer): boolean {
  return parseFrameHeader(frame)?.checksum === true;
}
