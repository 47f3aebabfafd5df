import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { seeded } from '../../test/support/random.ts';
import { zipFile, type ZipContent, type ZipOptions } from '../../test/support/backups/zip-file.ts';
import { WardenError } from '../errors.ts';
import { isZip, readZip, unzip } from './unpack.ts';

const directory = mkdtempSync(join(tmpdir(), 'zip-'));
afterAll(() => rmSync(directory, { recursive: true }));
const path = join(directory, 'x.zip');
const { signal } = new AbortController();
const random = seeded(23);
const plain = Buffer.concat([random.fill(Buffer.alloc(300_000)), Buffer.alloc(700_000, 'etcd')]);

async function read(bytes: Buffer): Promise<Buffer> {
  writeFileSync(path, bytes);
  const blocks: Buffer[] = [];
  for await (const block of unzip(path, await readZip(path), signal)) blocks.push(Buffer.from(block));
  return Buffer.concat(blocks);
}

const one = (options: ZipOptions = {}, more: readonly ZipContent[] = []): Buffer =>
  zipFile([{ name: 'etcd-snapshot-a-1763805600', plain }, ...more], options);

describe('a zip archive with one file', () => {
  test.each<[string, Buffer]>([
    ['deflated, with sizes after the data', one()],
    ['stored', one({ method: 0 })],
    ['with zip64 sizes', one({ zip64: true })],
    ['with a comment at its end', one({ comment: 'made by k3s' })],
    [
      'as RKE writes it, next to the cluster state',
      zipFile([
        { name: '/backup/2021-01-08T21:16:56Z_etcd', plain },
        { name: '/backup/2021-01-08T21:16:56Z_etcd.rkestate', plain: Buffer.from('{"desiredState":{}}') },
      ]),
    ],
    ['next to its directory entry', one({}, [{ name: 'snapshots/', plain: Buffer.alloc(0) }])],
  ])('%s is read', async (_how, bytes) => {
    expect(isZip(bytes.subarray(0, 4))).toBe(true);
    expect((await read(bytes)).equals(plain)).toBe(true);
  });

  test.each<[string, Buffer, string, RegExp]>([
    ['two files', one({}, [{ name: 'b', plain }]), 'usage', /exactly one snapshot/],
    [
      'a thousand more files',
      one(
        {},
        Array.from({ length: 1000 }, (_, i) => ({ name: `${i}`, plain: Buffer.alloc(0) })),
      ),
      'usage',
      /contains 1001 entries/,
    ],
    ['no file', zipFile([{ name: 'a/', plain: Buffer.alloc(0) }]), 'usage', /exactly one snapshot/],
    ['an encrypted file', one({ flags: 9 }), 'usage', /is encrypted/],
    ['an unsupported compression method', one({ method: 93 }), 'usage', /compression method 93/],
    ['a truncated archive', one().subarray(0, -30), 'verification-failed', /is damaged: .*truncated/],
    ['a wrong CRC32', one({ lie: { crc32: 1 } }), 'verification-failed', /etcd-snapshot-a-1763805600 does not match its CRC32/],
    ['more than it declares', one({ lie: { plainBytes: 1000 } }), 'verification-failed', /more than the declared 1000 bytes/],
    [
      'less than it declares',
      one({ lie: { plainBytes: 2_000_000 } }),
      'verification-failed',
      /has 1000000 bytes instead of the declared 2000000/,
    ],
    [
      'a declared size of a terabyte',
      one({ zip64: true, lie: { plainBytes: 2 ** 40 } }),
      'verification-failed',
      /declares 1099511627776 bytes/,
    ],
    ['an empty file', zipFile([{ name: 'a', plain: Buffer.alloc(0) }], { method: 0 }), 'verification-failed', /is empty/],
  ])('%s is refused', async (_what, bytes, code, pattern) => {
    await expect(read(bytes)).rejects.toMatchObject({ code, message: expect.stringMatching(pattern) });
  });

  test('any flipped byte is a documented error, or does not change the file', async () => {
    const bytes = zipFile([{ name: 'a', plain: plain.subarray(299_000, 301_000) }], { zip64: true });
    for (let at = 0; at < bytes.length; at += at < 1100 ? 37 : 1) {
      const damaged = Buffer.from(bytes);
      damaged[at]! ^= 1 << (at % 8);
      const outcome = await read(damaged).catch((error: unknown) => error);
      if (outcome instanceof Buffer) expect(outcome.equals(plain.subarray(299_000, 301_000))).toBe(true);
      else expect(outcome).toBeInstanceOf(WardenError);
    }
  });
});
