import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { memoryScratch } from '../../test/support/database/history.ts';
import type { Scratch, ScratchFile } from '../mvcc/scratch.ts';
import { ScratchCache } from './scratch-cache.ts';
import { FRAME_LENGTH } from './zstd/frames.ts';

const FRAMES = 12;
const PLAIN = randomBytes(FRAMES * FRAME_LENGTH - 1_000);
const VALUE_LENGTH = 100;
/** Each value is in another frame than the one before. Some span two frames. */
const SCATTERED = Array.from({ length: 600 }, (_, index) => (index % FRAMES) * FRAME_LENGTH + (index % 7 === 0 ? -50 : index)).slice(1);

async function readValues(offsets: readonly number[], changeFile?: (file: ScratchFile) => void) {
  const counts = { reads: 0, writtenBytes: 0 };
  const files: ScratchFile[] = [];
  const scratch: Scratch = {
    async create() {
      const file = await memoryScratch().create();
      changeFile?.(file);
      files.push(file);
      return file;
    },
  };
  async function read(offset: number, length: number): Promise<Buffer> {
    counts.reads += 1;
    return PLAIN.subarray(offset, offset + length);
  }
  const cache = new ScratchCache({ size: PLAIN.length, read }, scratch);
  for (const offset of offsets.filter((each) => each >= 0))
    expect((await cache.read(offset, VALUE_LENGTH)).equals(PLAIN.subarray(offset, offset + VALUE_LENGTH))).toBe(true);
  counts.writtenBytes = files[0]?.size ?? 0;
  await cache.close();
  return counts;
}

test('values that are read out of file order cost a few decodings for each frame, and not one each', async () => {
  const { reads, writtenBytes } = await readValues(SCATTERED);
  expect(reads).toBeLessThan(4 * FRAMES);
  expect(writtenBytes).toBe(PLAIN.length);
});

test('values that are read in file order need no scratch file', async () => {
  expect(await readValues(SCATTERED.toSorted((a, b) => a - b))).toMatchObject({ writtenBytes: 0 });
});

test('the cache leaves half of the free space', async () => {
  const { writtenBytes } = await readValues(SCATTERED, (file) => (file.readFreeBytes = async () => 6.5 * FRAME_LENGTH));
  expect(Math.round(writtenBytes / FRAME_LENGTH)).toBe(3);
});

test('values are still read if the scratch file cannot be created or written', async () => {
  await readValues(SCATTERED, (file) => (file.append = () => Promise.reject(new Error('disk full'))));
  await readValues(SCATTERED, () => {
    throw new Error('read-only');
  });
});
