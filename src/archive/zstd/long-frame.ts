/** Decodes a frame of any length as a stream. The `zstd` command writes a whole file as one frame. */
import { Readable } from 'node:stream';
import { constants, createZstdDecompress } from 'node:zlib';
import { asError, refused, usageError, WardenError } from '../../errors.ts';
import { isErrno } from '../../util/errno.ts';
import { formatBytes } from '../../util/units.ts';
import { ByteQueue } from '../byte-queue.ts';
import {
  BLOCK_HEADER_LENGTH,
  CHECKSUM_LENGTH,
  type FrameHeader,
  MAX_FRAME_HEADER_LENGTH,
  parseFrameHeader,
  SKIPPABLE_HEADER_LENGTH,
  skippableLength,
  walkBlocks,
} from './frame-header.ts';
import { MAX_FRAME_LENGTH } from './frames.ts';
import type { Frame } from './seek-table.ts';

/** `zstd --long=31` has the largest window that zstd writes. */
const MAX_WINDOW_LOG = 31;
/** Lets a decoder accept every window. {@link requireWindow} bounds its memory. */
export const ANY_WINDOW = { [constants.ZSTD_d_windowLogMax]: MAX_WINDOW_LOG };
const OUTPUT_LENGTH = 2 ** 18;

/**
 * Yields the plain bytes of the frame at the start of the queue. Only its window is in memory.
 * @returns the lengths of the frame
 * @throws WardenError `verification-failed`; `refused` or `usage` for an intact frame that cannot be decoded here
 */
export async function* decodeLongFrame(queue: ByteQueue, header: FrameHeader, label: string): AsyncGenerator<Buffer, Frame> {
  requireWindow(header, label, process.availableMemory());
  let [storedLength, plainLength] = [0, 0];
  async function* readStored(): AsyncGenerator<Buffer> {
    const chunks = passFrame(queue, header, () => {
      throw new WardenError('verification-failed', `the file ends inside ${label}`);
    });
    for await (const chunk of chunks) {
      storedLength += chunk.length;
      yield chunk;
    }
  }

  const source = Readable.from(readStored(), { highWaterMark: 1 });
  const plain = source.pipe(createZstdDecompress({ chunkSize: OUTPUT_LENGTH, params: ANY_WINDOW }));
  // pipe() does not forward errors.
  source.on('error', (error) => plain.destroy(error));
  try {
    for await (const chunk of plain as AsyncIterable<Buffer>) {
      plainLength += chunk.length;
      yield chunk;
    }
  } catch (error) {
    if (error !== source.errored) throw decoderError(error, label);
    throw error;
  } finally {
    source.destroy();
    plain.destroy();
  }
  return { storedLength, plainLength };
}

/** A window above zstd's default limit may take half of the available memory, because etcd may run on this host. */
export function requireWindow({ windowLength }: Pick<FrameHeader, 'windowLength'>, label: string, availableBytes: number): void {
  const window = formatBytes(windowLength);
  if (windowLength > 2 ** MAX_WINDOW_LOG)
    throw new WardenError('verification-failed', `${label} is damaged: it declares a window of ${window}, which zstd never writes`);
  if (windowLength > Math.max(MAX_FRAME_LENGTH, availableBytes / 2))
    throw refused(
      `${label} needs ${window} of memory to decompress, and only ${formatBytes(availableBytes)} is available`,
      'decompress the file with `zstd -d --long=31` on a host with more memory, and pass the decompressed file',
    );
}

function decoderError(error: unknown, label: string): WardenError {
  if (isErrno(error, 'ZSTD_error_dictionary_wrong'))
    return usageError(
      `${label} needs a zstd dictionary`,
      'decompress the file with `zstd -d -D DICTIONARY`, and pass the decompressed file',
    );
  return new WardenError('verification-failed', `${label} is damaged: ${asError(error).message}`, { cause: error });
}

// Prepares a zstd stream for Node's decoder, whose older releases drop the rest of a chunk after the end of a frame
// (nodejs/node#64741), and report no error for a truncated frame (nodejs/node#64592).

const CHUNK_LENGTH = 2 ** 20;

/**
 * Yields the same bytes, in chunks that never span two frames. It holds no complete frame in
 * memory. Bytes that are not zstd are passed on, so that the decoder names the fault.
 * @param onTruncated is called if the stream ends inside a frame
 * @param checkFrame may refuse a frame before it is yielded
 */
export async function* splitAtFrames(
  source: AsyncIterable<Buffer>,
  onTruncated: () => void,
  checkFrame: (header: FrameHeader) => void,
): AsyncGenerator<Buffer> {
  const queue = new ByteQueue(source);
  try {
    while (await queue.fill(1)) {
      await queue.fill(MAX_FRAME_HEADER_LENGTH);
      const start = queue.peek(MAX_FRAME_HEADER_LENGTH);
      const header = parseFrameHeader(start);
      if (header !== undefined) checkFrame(header);
      if (header === undefined) yield* pass(queue, SKIPPABLE_HEADER_LENGTH + (skippableLength(start) ?? Infinity), onTruncated);
      else yield* passFrame(queue, header, onTruncated);
    }
  } finally {
    await queue.close();
  }
}

/** Yields the stored bytes of the frame at the start of the queue. */
async function* passFrame(queue: ByteQueue, header: FrameHeader, onTruncated: () => void): AsyncGenerator<Buffer> {
  yield* pass(queue, header.headerLength, onTruncated);
  yield* passBlocks(queue, onTruncated);
  if (header.checksum) yield* pass(queue, CHECKSUM_LENGTH, onTruncated);
}

async function* passBlocks(queue: ByteQueue, onTruncated: () => void): AsyncGenerator<Buffer> {
  while (await queue.fill(BLOCK_HEADER_LENGTH)) {
    const { end, stoppedAt } = walkBlocks(queue.peek(queue.length), 0);
    yield* pass(queue, stoppedAt === 'reserved-type' ? Infinity : end, onTruncated);
    if (stoppedAt !== 'end-of-bytes') return;
  }
  yield* pass(queue, BLOCK_HEADER_LENGTH, onTruncated);
}

async function* pass(queue: ByteQueue, length: number, onTruncated: () => void): AsyncGenerator<Buffer> {
  let left = length;
  while (left > 0 && (await queue.fill(1))) {
    const chunk = queue.take(Math.min(left, CHUNK_LENGTH));
    left -= chunk.length;
    yield chunk;
  }
  if (left > 0 && length !== Infinity) onTruncated();
}
