import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { readTar, writeTar, type TarEntry } from './tar.ts';

const LONG = `etc/${'sehr-langer-name-'.repeat(12)}/${'ä'.repeat(90)}`;
const common = { mode: 0o640, uid: 0, gid: 4_000_000_000, modifiedNs: 1_766_300_000_123_456_789n };
const ENTRIES: readonly TarEntry[] = [
  { ...common, name: 'etc/pki', type: 'folder', mode: 0o2750, content: Buffer.alloc(0) },
  { ...common, name: 'etc/pki/ca.key', type: 'file', content: Buffer.from('key') },
  { ...common, name: 'etc/pki/leer', type: 'file', modifiedNs: 1_766_300_000_000_000_000n, content: Buffer.alloc(0) },
  { ...common, name: LONG, type: 'file', uid: 3_000_000_000, content: Buffer.alloc(512, 7) },
  { ...common, name: 'etc/line\nbreak', type: 'link', target: `../${LONG}`, content: Buffer.alloc(0) },
  { ...common, name: 'etc/plain', type: 'link', target: '/var/lib/x', uid: 5, gid: 6, content: Buffer.alloc(0) },
];

const ARCHIVE = await buffer(writeTar(ENTRIES));

async function* pieces(bytes: Buffer, length = 700): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length);
}

describe('tar archives', () => {
  test('keep names, owners, modes, times, links and contents', async () => {
    expect(await Array.fromAsync(readTar(pieces(ARCHIVE), 1000))).toEqual(ENTRIES);
  });

  test('that release 1.10.0 wrote open whole', async () => {
    const stored = gunzipSync(readFileSync(new URL('../../test/fixtures/host-files/release-1.10.0.tar.gz', import.meta.url)));
    expect(await Array.fromAsync(readTar(pieces(stored), 1000))).toEqual(ENTRIES);
  });

  test('keep a mode without any permission', async () => {
    const shadow: TarEntry = { ...common, name: 'etc/shadow', type: 'file', mode: 0, content: Buffer.from('x') };
    expect(await Array.fromAsync(readTar(writeTar([shadow]), 1000))).toEqual([shadow]);
  });

  test('have a long name in one piece, because 1.10.0 ignores the prefix field', async () => {
    const name = `${'a'.repeat(80)}/${'b'.repeat(80)}`;
    const bytes = await buffer(writeTar([{ ...common, name, type: 'file', content: Buffer.alloc(0) }]));
    expect(bytes.toString()).toContain(` path=${name}\n`);
  });

  test('pass on the error of their source, in both directions', async () => {
    const error = new Error('interrupted');
    async function* failingAfter<T>(first: T): AsyncGenerator<T> {
      yield first;
      throw error;
    }
    await expect(buffer(writeTar(failingAfter(ENTRIES[1]!)))).rejects.toBe(error);
    await expect(Array.fromAsync(readTar(failingAfter(ARCHIVE.subarray(0, 3073)), 1000))).rejects.toBe(error);
  });

  test('GNU tar lists the same entries', () => {
    const list = execFileSync(
      'tar',
      ['--list', '--verbose', '--full-time', '--utc', '--numeric-owner', '--quoting-style=escape', '-f', '-'],
      {
        input: ARCHIVE,
        encoding: 'utf8',
        env: { ...process.env, LC_ALL: 'C.UTF-8' },
      },
    );
    expect(
      list
        .trimEnd()
        .split('\n')
        .map((line) => line.replaceAll(/ +/g, ' ')),
    ).toEqual([
      'drwxr-s--- 0/4000000000 0 2025-12-21 06:53:20.123456789 etc/pki/',
      '-rw-r----- 0/4000000000 3 2025-12-21 06:53:20.123456789 etc/pki/ca.key',
      '-rw-r----- 0/4000000000 0 2025-12-21 06:53:20 etc/pki/leer',
      `-rw-r----- 3000000000/4000000000 512 2025-12-21 06:53:20.123456789 ${LONG}`,
      String.raw`lrw-r----- 0/4000000000 0 2025-12-21 06:53:20.123456789 etc/line\nbreak -> ../${LONG}`,
      'lrw-r----- 5/6 0 2025-12-21 06:53:20.123456789 etc/plain -> /var/lib/x',
    ]);
  });

  test.each([
    ['truncated', ARCHIVE.subarray(0, 1500), 'truncated'],
    ['missing its end marker', ARCHIVE.subarray(0, -1024), 'truncated'],
    ['changed', Buffer.concat([Buffer.from('X'), ARCHIVE.subarray(1)]), 'checksum'],
    ['in a different format', Buffer.alloc(2048, 'a'), 'Invalid tar number'],
  ])('an archive that is %s is refused', async (_, bytes, reason) => {
    await expect(Array.fromAsync(readTar(pieces(bytes), 1000))).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringContaining(reason),
    });
  });

  test('an oversized file is refused before it is read into memory', async () => {
    await expect(Array.fromAsync(readTar(pieces(ARCHIVE), 100))).rejects.toThrow('512 bytes');
  });
});
