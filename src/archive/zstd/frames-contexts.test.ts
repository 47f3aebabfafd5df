import { createZstdDecompress, zstdCompressSync } from 'node:zlib';
import { expect, test, vi } from 'vitest';
import { createFrameDecoder, FRAME_LENGTH } from './frames.ts';

vi.mock('node:zlib', async (original) => {
  const zlib = await original<typeof import('node:zlib')>();
  return { ...zlib, createZstdDecompress: vi.fn<typeof createZstdDecompress>(zlib.createZstdDecompress) };
});

test.each([
  { frames: 3, length: 100, contexts: 0 },
  { frames: 1, length: FRAME_LENGTH, contexts: 1 },
  { frames: 5, length: FRAME_LENGTH, contexts: 2 },
])('a decoder with two lanes keeps $contexts zstd contexts for $frames frames of $length bytes', async ({ frames, length, contexts }) => {
  vi.mocked(createZstdDecompress).mockClear();
  const plain = Buffer.alloc(length, 'x');
  const decoder = createFrameDecoder(2);
  for (let frame = 0; frame < frames; frame += 1) expect((await decoder.decode(zstdCompressSync(plain), 'frame')).equals(plain)).toBe(true);
  decoder.close();
  expect(createZstdDecompress).toHaveBeenCalledTimes(contexts);
});
