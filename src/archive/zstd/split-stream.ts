/**
 * Prepares a zstd stream for Node's decoder, whose older releases drop the rest of a chunk after the end of a frame
 * (nodejs/node#64741), and report no error for a truncated frame (nodejs/node#64592).
 */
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
export async function* passFrame(queue: ByteQueue, header: FrameHeader, onTruncated: () => void): AsyncGenerator<Buffer> {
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
