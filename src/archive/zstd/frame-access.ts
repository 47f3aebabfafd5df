/** Random access to the plain bytes of a seekable zstd file: only the frames that hold them are fetched and decoded. */
import { crc32 } from 'node:zlib';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { WardenError } from '../../errors.ts';
import type { AgeKey } from '../age/age.ts';
import { checkedAccess } from '../file-access.ts';
import { CHECKSUM_LENGTH, DESCRIPTOR_AT, DESCRIPTOR_CHECKSUM, parseFrameHeader } from './frame-header.ts';
import { decodeFrame, MAX_FRAME_LENGTH, tooLarge } from './frames.ts';
import { FOOTER_LENGTH, type Frame, frameAt, indexFrames, parseSeekTable, seekTableLength } from './seek-table.ts';

/** The size of the cache of decoded frames. Tree lookups return to the upper pages repeatedly. */
export const CACHE_BYTES = 8 * 2 ** 20;

/** This is large enough to fetch the seek table of an 8 GiB database in one request. */
export const TAIL_READ_LENGTH = 2 ** 16 + 2 ** 10;

/** Reads the seek table at the end of `inner`. @throws WardenError `not-seekable` */
export async function readSeekTable(inner: RandomAccess, signal?: AbortSignal): Promise<Frame[]> {
  const tail = await inner.read(Math.max(0, inner.size - TAIL_READ_LENGTH), Math.min(inner.size, TAIL_READ_LENGTH), signal);
  const length = seekTableLength(tail.subarray(Math.max(0, tail.length - FOOTER_LENGTH)));
  if (length > inner.size)
    throw new WardenError('not-seekable', `the seek table declares a length of ${length} bytes, but the file has only ${inner.size}`);
  const table = length <= tail.length ? tail.subarray(tail.length - length) : await inner.read(inner.size - length, length, signal);
  return parseSeekTable(table, inner.size - length);
}

/**
 * @param checks the frame checksums from an earlier pass over the same frames
 * @throws WardenError `verification-failed` on reads, including when a frame does not match its checksum
 */
export function frameAccess(inner: RandomAccess, frames: readonly Frame[], checks?: ReadRecord['checks']): RandomAccess {
  const index = indexFrames(frames);
  const cache = new Map<number, Buffer>(); // least recently used first
  const loading = new Map<string, { readonly plains: Promise<Buffer[]>; readonly signal: AbortSignal | undefined }>();
  let cached = 0;

  function getCached(frame: number): Buffer | undefined {
    const plain = cache.get(frame);
    if (plain !== undefined && cache.delete(frame)) cache.set(frame, plain); // now the most recently used
    return plain;
  }

  function addToCache(frame: number, plain: Buffer): void {
    if (cache.has(frame)) return;
    cache.set(frame, plain);
    cached += plain.length;
    for (const [oldest, bytes] of cache) {
      if (cached <= CACHE_BYTES || cache.size === 1) break;
      cache.delete(oldest);
      cached -= bytes.length;
    }
  }

  async function load(first: number, last: number, signal?: AbortSignal): Promise<Buffer[]> {
    const start = index.storedOffsets[first]!;
    const stored = await inner.read(start, index.storedOffsets[last + 1]! - start, signal);
    const decoded: Buffer[] = [];
    for (let frame = first; frame <= last; frame += 1) {
      const { storedLength, plainLength } = frames[frame]!;
      if (plainLength > MAX_FRAME_LENGTH) throw tooLarge(`frame ${frame}`);
      const at = index.storedOffsets[frame]! - start;
      const bytes = stored.subarray(at, at + storedLength);
      if (checks !== undefined && frameChecksumOf(bytes) !== checks[frame])
        throw new WardenError('verification-failed', `frame ${frame} has changed since it was first read`);
      const plain = await decodeFrame(bytes, `frame ${frame}`);
      if (plain.length !== plainLength)
        throw new WardenError(
          'verification-failed',
          `frame ${frame} contains ${plain.length} bytes, but the seek table lists ${plainLength}`,
        );
      decoded.push(plain);
    }
    return decoded;
  }

  /** Concurrent reads of the same frames share one request, unless they may be aborted separately. */
  function loadOnce(first: number, last: number, signal?: AbortSignal): Promise<Buffer[]> {
    const name = `${first}-${last}`;
    const running = loading.get(name);
    if (running !== undefined && running.signal === signal) return running.plains;
    const plains = load(first, last, signal).finally(() => loading.delete(name));
    loading.set(name, { plains, signal });
    return plains;
  }

  return checkedAccess('the decompressed file', index.plainLength, async (offset, length, signal) => {
    const first = frameAt(index, offset);
    const last = frameAt(index, offset + length - 1);
    const plains = Array.from({ length: last - first + 1 }, (_, i) => getCached(first + i));
    const missing = plains.indexOf(undefined);
    if (missing !== -1) {
      const loaded = await loadOnce(first + missing, first + plains.lastIndexOf(undefined), signal);
      for (const [i, plain] of loaded.entries()) {
        plains[missing + i] = plain;
        addToCache(first + missing + i, plain);
      }
    }
    const from = offset - index.plainOffsets[first]!;
    const plain = plains.length === 1 ? plains[0]! : Buffer.concat(plains as Buffer[]);
    return plain.subarray(from, from + length);
  });
}

// What a sequential pass records about an archive, so that any part can be re-read later, provided that the archive has
// not changed. Without this check, parts of two files could be mistaken for one when a sync or a rollback replaces the
// object. Size and modification time may not change with the content, and not every S3 server honors If-Match.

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
