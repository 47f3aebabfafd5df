/** Decodes a zstd file sequentially. Any .zst file is accepted, with or without a seek table. */
import { WardenError } from '../../errors.ts';
import type { ByteQueue } from '../byte-queue.ts';
import {
  BLOCK_HEADER_LENGTH,
  CHECKSUM_LENGTH,
  MAX_FRAME_HEADER_LENGTH,
  parseFrameHeader,
  SKIPPABLE_HEADER_LENGTH,
  skippableLength,
  walkBlocks,
} from './frame-header.ts';
import { createFrameDecoder, FRAME_LENGTH, MAX_FRAME_LENGTH, tooLarge } from './frames.ts';
import { decodeLongFrame } from './long-frame.ts';
import { frameChecksumOf, type ReadRecord, withoutChecksum } from './frame-access.ts';
import { type Frame, parseSeekTable, SEEK_TABLE_MAGIC } from './seek-table.ts';

/**
 * The stored length of the largest frame that we decode. Incompressible data grows by 3 bytes per
 * block of 128 KiB.
 */
const MAX_STORED_LENGTH = MAX_FRAME_LENGTH + 2 ** 20;

/** Our seek table for a 1 TiB database takes 8 MiB. No other tool is known to write larger skippable frames. */
const MAX_SKIPPABLE_LENGTH = 64 * 2 ** 20;

/** The number of frames that are decoded ahead, to keep the thread pool busy. Large frames are decoded one at a time. */
const DECODE_AHEAD_FRAMES = 6;

export interface FrameOptions {
  /**
   * Receives what `reopenObject` needs. If this is set, frame checksums are not verified, so the caller must verify the
   * hash of the stored bytes.
   */
  readonly readRecord?: ReadRecord | undefined;
  /** Another tool may have written the file, so its frames can have any length. In our own objects, a long frame is damage. */
  readonly mayBeForeign?: boolean | undefined;
}

/**
 * Yields the plain bytes in file order. A seek table at the end must match the frames; otherwise a bad table would go
 * unnoticed until a later random read.
 * @throws WardenError `verification-failed` naming the first damaged frame
 */
export async function* decodeFrames(queue: ByteQueue, { readRecord, mayBeForeign = false }: FrameOptions): AsyncGenerator<Buffer> {
  const frames: Frame[] = readRecord?.frames ?? [];
  const decoding: Promise<Buffer>[] = [];
  const decoder = createFrameDecoder(DECODE_AHEAD_FRAMES);
  try {
    while (await queue.fill(1)) {
      await queue.fill(MAX_FRAME_HEADER_LENGTH);
      const skippable = skippableLength(queue.peek(SKIPPABLE_HEADER_LENGTH));
      if (skippable !== undefined) {
        yield* drain(decoding, frames, 0);
        await skip(queue, skippable, frames);
        continue;
      }
      const label = `frame ${frames.length}`;
      const header = parseFrameHeader(queue.peek(MAX_FRAME_HEADER_LENGTH));
      const isLong = header !== undefined && (header.contentLength ?? Infinity) > FRAME_LENGTH;
      if (isLong && mayBeForeign) {
        yield* drain(decoding, frames, 0);
        frames.push(yield* decodeLongFrame(queue, header, label));
        continue;
      }
      let stored: Buffer;
      try {
        stored = await takeFrame(queue, label);
      } catch (error) {
        yield* drain(decoding, frames, 0); // an earlier frame may be damaged too, and the error must name the first one
        throw error;
      }
      frames.push({ storedLength: stored.length, plainLength: -1 });
      readRecord?.checks.push(frameChecksumOf(stored));
      const plain = decoder.decode(readRecord === undefined ? stored : withoutChecksum(stored), label);
      plain.catch(() => undefined); // awaited by drain
      decoding.push(plain);
      yield* drain(decoding, frames, isLong || stored.length > 2 * FRAME_LENGTH ? 0 : DECODE_AHEAD_FRAMES);
    }
    yield* drain(decoding, frames, 0);
  } finally {
    await Promise.allSettled(decoding);
    decoder.close();
  }
}

/** Yields decoded frames in order until at most `keep` are still being decoded. */
async function* drain(decoding: Promise<Buffer>[], frames: Frame[], keep: number): AsyncGenerator<Buffer> {
  while (decoding.length > keep) {
    const plain = await decoding[0]!;
    const index = frames.length - decoding.length;
    frames[index] = { storedLength: frames[index]!.storedLength, plainLength: plain.length };
    void decoding.shift();
    yield plain;
  }
}

async function takeFrame(queue: ByteQueue, label: string): Promise<Buffer> {
  const header = parseFrameHeader(queue.peek(MAX_FRAME_HEADER_LENGTH));
  if (header === undefined) throw verificationFailed(`${label} is damaged: it does not start with a zstd frame header`);
  if (Math.max(header.contentLength ?? 0, header.windowLength) > MAX_FRAME_LENGTH) throw tooLarge(label);
  let length = header.headerLength;
  for (;;) {
    if (!(await queue.fill(length + BLOCK_HEADER_LENGTH))) throw verificationFailed(`the file ends inside ${label}`);
    const { end, stoppedAt } = walkBlocks(queue.peek(queue.length), length);
    if (end > MAX_STORED_LENGTH) throw tooLarge(label);
    if (stoppedAt === 'reserved-type') throw verificationFailed(`${label} is damaged: one of its blocks has the reserved type`);
    length = end;
    if (stoppedAt === 'last-block') break;
  }
  if (header.checksum) length += CHECKSUM_LENGTH;
  if (!(await queue.fill(length))) throw verificationFailed(`the file ends inside ${label}`);
  return queue.take(length);
}

async function skip(queue: ByteQueue, contentLength: number, frames: readonly Frame[]): Promise<void> {
  if (contentLength > MAX_SKIPPABLE_LENGTH)
    throw verificationFailed(`after frame ${frames.length - 1}, a skippable frame of ${contentLength} bytes is too large`);
  if (!(await queue.fill(SKIPPABLE_HEADER_LENGTH + contentLength))) throw verificationFailed('the file ends inside its seek table');
  const table = queue.take(SKIPPABLE_HEADER_LENGTH + contentLength);
  if (table.readUInt32LE(0) !== SEEK_TABLE_MAGIC) return;
  let listed: readonly Frame[];
  try {
    listed = parseSeekTable(
      table,
      frames.reduce((sum, frame) => sum + frame.storedLength, 0),
    );
  } catch (error) {
    throw new WardenError('verification-failed', `all frames are intact, but ${(error as Error).message}`, { cause: error });
  }
  const differing = frames.findIndex(
    (frame, i) => frame.storedLength !== listed[i]?.storedLength || frame.plainLength !== listed[i].plainLength,
  );
  if (differing !== -1 || listed.length !== frames.length) {
    throw verificationFailed(
      `all frames are intact, but the seek table lists different lengths for frame ${differing === -1 ? frames.length : differing}`,
    );
  }
}

function verificationFailed(message: string): WardenError {
  return new WardenError('verification-failed', message);
}
