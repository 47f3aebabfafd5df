import { Readable } from 'node:stream';
import { constants, zstdCompressSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { seeded } from '../../../test/support/random.ts';
import { openLog } from './decode.ts';

/** Each text needs three blocks. */
const [FIRST, SECOND] = [1, 2].map((seed) => seeded(seed).fill(Buffer.alloc(150_000)).toString('hex')) as [string, string];
const SKIPPABLE_FRAME = Buffer.from('502a4d1804000000aabbccdd', 'hex');

const compress = (text: string) => zstdCompressSync(text, { params: { [constants.ZSTD_c_checksumFlag]: 1 } });

async function read(...parts: Buffer[]) {
  const log = await openLog(Readable.from([Buffer.concat(parts)]), new AbortController().signal);
  const chunks = await Array.fromAsync(log.text);
  return { text: chunks.join(''), damage: log.damage() };
}

describe('a log that is compressed with zstd', () => {
  test('is read completely if it has several frames, as after `cat 1.zst 2.zst`', async () => {
    const { text, damage } = await read(compress(FIRST), SKIPPABLE_FRAME, compress(SECOND));
    expect(text === FIRST + SECOND).toBe(true);
    expect(damage).toBeUndefined();
  });

  test('is read if it starts with a skippable frame, as from pzstd', async () => {
    expect(await read(SKIPPABLE_FRAME, compress('a line'))).toEqual({ text: 'a line', damage: undefined });
  });

  test.each([
    { where: 'a block', missing: 1000 },
    { where: 'the checksum', missing: 2 },
  ])('is reported as truncated if it ends inside $where, and its start is read', async ({ missing }) => {
    const { text, damage } = await read(compress(FIRST).subarray(0, -missing));
    expect(text.slice(0, 200_000) === FIRST.slice(0, 200_000)).toBe(true);
    expect(damage).toBe('the zstd file is truncated');
  });

  test('is read if it has a long window, as from `journalctl | zstd --long=28`', async () => {
    // A frame without a content size, whose only block is raw.
    const header = Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 0, (28 - 10) << 3, (6 << 3) | 1, 0, 0]);
    expect(await read(header, Buffer.from('a line'))).toEqual({ text: 'a line', damage: undefined });
  });

  test('is not called empty if it ends inside its first block', async () => {
    await expect(read(compress(FIRST).subarray(0, 100))).rejects.toThrow('no line of the log can be read: the zstd file is truncated');
  });

  test('is reported as damaged if its content does not match its checksum', async () => {
    const frame = compress(FIRST);
    frame[frame.length - 1]! ^= 1;
    expect((await read(frame)).damage).toMatch(/^the zstd file is damaged/);
  });
});
