/**
 * Prepares a zstd stream for Node's decoder, whose older releases drop the rest of a chunk after the end of a frame
 * (nodejs/node#64741), and report no error for a truncated frame (nodejs/node#64592).
 */
import { ByteQueue } from '../byte-queue.ts';
import {
  BLOCK_HEADER_LENGTH,
  CHECKSUM_LENGTH,
  MAX_FRAME_HEADER_LENGTH,
  parseFrameHeader,
  SKIPPABLE_HEADER_LENGTH,
  skippableLength,
  walkBlocks,
} from './frame-header.ts';

const CHUNK_LENGTH = 2 ** 20;

/**
 * Yields the same bytes, in chunks that never span two frames. Unlike `decodeFrames`, it holds no complete frame in
 * memory. Bytes that are not zstd are passed on, so that the decoder names the fault.
 * @param onTruncated is called if the stream ends inside a frame
 */
export async function* splitAtFrames(source: AsyncIterable<Buffer>, onTruncated: () => void): AsyncGenerator<Buffer> {
  const queue = new ByteQueue(source);

  async function* pass(length: number): AsyncGenerator<Buffer> {
    let left = length;
    while (left > 0 && (await queue.fill(1))) {
      const chunk = queue.take(Math.min(left, CHUNK_LENGTH));
      left -= chunk.length;
      yield chunk;
    }
    if (left > 0 && length !== Infinity) onTruncated();
  }

  async function* passBlocks(): AsyncGenerator<Buffer> {
    while (await queue.fill(BLOCK_HEADER_LENGTH)) {
      const { end, stoppedAt } = walkBlocks(queue.peek(queue.length), 0);
      yield* pass(stoppedAt === 'reserved-type' ? Infinity : end);
      if (stoppedAt !== 'end-of-bytes') return;
    }
    yield* pass(BLOCK_HEADER_LENGTH);
  }

  try {
    while (await queue.fill(1)) {
      await queue.fill(MAX_FRAME_HEADER_LENGTH);
      const start = queue.peek(MAX_FRAME_HEADER_LENGTH);
      const header = parseFrameHeader(start);
      if (header === undefined) {
        yield* pass(SKIPPABLE_HEADER_LENGTH + (skippableLength(start) ?? Infinity));
        continue;
      }
      yield* pass(header.headerLength);
      yield* passBlocks();
      if (header.checksum) yield* pass(CHECKSUM_LENGTH);
    }
  } finally {
    await queue.close();
  }
}
