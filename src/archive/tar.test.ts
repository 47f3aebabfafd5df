import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { readTar, tarHeader, tarPadding, TAR_END, type TarEntry } from './tar.ts';

const LONG = `etc/${'sehr-langer-name-'.repeat(12)}/${'ä'.repeat(90)}`;
const common = { mode: 0o640, uid: 0, gid: 4_000_000_000, modifiedNs: 1_766_300_000_123_456_789n };
const ENTRIES: readonly (TarEntry & { readonly content: Buffer })[] = [
  { ...common, name: 'etc/pki', type: 'folder', mode: 0o2750, content: Buffer.alloc(0) },
  { ...common, name: 'etc/pki/ca.key', type: 'file', content: Buffer.from('key') },
  { ...common, name: 'etc/pki/leer', type: 'file', modifiedNs: 1_766_300_000_000_000_000n, content: Buffer.alloc(0) },
  { ...common, name: LONG, type: 'file', content: Buffer.alloc(512, 7) },
  { ...common, name: 'etc/line\nbreak', type: 'link', target: `../${LONG}`, content: Buffer.alloc(0) },
  { ...common, name: 'etc/plain', type: 'link', target: '/var/lib/x', uid: 5, gid: 6, content: Buffer.alloc(0) },
];

function archive(entries = ENTRIES): Buffer {
  const parts = entries.flatMap((entry) => [tarHeader(entry, entry.content.length), entry.content, tarPadding(entry.content.length)]);
  return Buffer.concat([...parts, TAR_END]);
}

async function* pieces(bytes: Buffer, length = 700): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length);
}

describe('tar archives', () => {
  test('keep names, owners, modes, times, links and contents', async () => {
    expect(await Array.fromAsync(readTar(pieces(archive()), 1000))).toEqual(ENTRIES);
  });

  test('GNU tar lists the same entries', () => {
    const list = execFileSync(
      'tar',
      ['--list', '--verbose', '--full-time', '--utc', '--numeric-owner', '--quoting-style=escape', '-f', '-'],
      {
        input: archive(),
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
      `-rw-r----- 0/4000000000 512 2025-12-21 06:53:20.123456789 ${LONG}`,
      String.raw`lrw-r----- 0/4000000000 0 2025-12-21 06:53:20.123456789 etc/line\nbreak -> ../${LONG}`,
      'lrw-r----- 5/6 0 2025-12-21 06:53:20.123456789 etc/plain -> /var/lib/x',
    ]);
  });

  test.each([
    ['truncated', archive().subarray(0, 1500), 'truncated'],
    ['missing its end marker', archive().subarray(0, -1024), 'truncated'],
    ['changed', Buffer.concat([Buffer.from('X'), archive().subarray(1)]), 'checksum'],
    ['in a different format', Buffer.alloc(2048, 'a'), 'no number'],
  ])('an archive that is %s is refused', async (_, bytes, reason) => {
    await expect(Array.fromAsync(readTar(pieces(bytes), 1000))).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringContaining(reason),
    });
  });

  test('an oversized file is refused before it is read into memory', async () => {
    await expect(Array.fromAsync(readTar(pieces(archive()), 100))).rejects.toThrow('512 bytes');
  });
});
