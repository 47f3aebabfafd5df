import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { afterAll, expect, test, vi } from 'vitest';
import { boltFile } from '../../test/support/database/bolt-file.ts';
import { OpenScratch } from '../archive/scratch.ts';
import { openSnapshotFile, requireFile } from './snapshot-file.ts';

const { signal } = new AbortController();
const directory = mkdtempSync(join(tmpdir(), 'snapshot-file-'));
afterAll(() => rmSync(directory, { recursive: true }));

const { bytes } = boltFile({ key: [], meta: [] }, { pageSize: 4096 });
const TRUNCATED = bytes.subarray(0, 8192);
const INCOMPLETE = `is incomplete: it has only 8.00 KiB of ${(bytes.length / 1024).toFixed(1)} KiB`;
const UNFINISHED = '; the suffix .part marks an unfinished snapshot';

function open(name: string, content: Buffer): Promise<unknown> {
  writeFileSync(join(directory, name), content);
  return openSnapshotFile(join(directory, name), { identities: undefined, signal, scratchDirectory: directory });
}

test.each([
  ['s.db', TRUNCATED, INCOMPLETE],
  ['s.db.gz', gzipSync(TRUNCATED), INCOMPLETE],
  ['s.db.part', TRUNCATED, `${INCOMPLETE}${UNFINISHED}`],
])('a truncated %s is reported as incomplete, with its size and what to do', async (name, content, message) => {
  await expect(open(name, content)).rejects.toMatchObject({
    code: 'bolt-damaged',
    message: `${join(directory, name)} ${message}`,
    hint: expect.stringMatching(/copy it again; otherwise use another snapshot, or take a new one$/) as string,
  });
});

test('an empty .part file is reported as an unfinished snapshot', async () => {
  await expect(open('empty.db.part', Buffer.alloc(0))).rejects.toMatchObject({
    code: 'not-bolt',
    message: `${join(directory, 'empty.db.part')} is empty, not an etcd 3 snapshot${UNFINISHED}`,
  });
});

test.each([
  ['zeros.gz', gzipSync],
  ['zeros.zst', zstdCompressSync],
])('%s is refused before most of it is unpacked', async (name, pack) => {
  const path = join(directory, name);
  writeFileSync(path, Buffer.concat(Array<Buffer>(10).fill(pack(Buffer.alloc(10 * 2 ** 20)))));
  const append = vi.spyOn(OpenScratch.prototype, 'append');
  try {
    await expect(openSnapshotFile(path, { identities: undefined, signal, scratchDirectory: directory })).rejects.toMatchObject({
      code: 'not-bolt',
      message: expect.stringMatching(/is not an etcd snapshot: .*the file has no valid bbolt meta page/) as string,
    });
    expect(append.mock.calls.reduce((bytes, [chunk]) => bytes + chunk.length, 0)).toBeLessThan(20 * 2 ** 20);
  } finally {
    append.mockRestore();
  }
});

const V2_BACKUP = boltFile({ members: [] }, { pageSize: 4096 }).bytes;

test.each<[string, Record<string, Buffer>, RegExp]>([
  ['its snapshot, before its member', { 'snapshot.db': bytes, 'member/snap/db': bytes }, /^use the snapshot \S+\/snapshot\.db$/],
  ['its snapshot that is complete', { 'a.db': bytes, 'b.db': TRUNCATED }, /^use the snapshot \S+\/a\.db, or list/],
  ['its database', { 'member/snap/db': bytes }, /^this is an etcd data directory: .*\/member\/snap\/db$/],
  ['no database of etcd 2', { 'member/snap/db': V2_BACKUP, 'snapshot.db.gz': gzipSync(bytes) }, /^list the backups [^:]+: `[^`]+`$/],
])('the hint for a directory names %s', async (_, files, hint) => {
  const path = mkdtempSync(join(directory, 'nightly-'));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(path, name)), { recursive: true });
    writeFileSync(join(path, name), content);
  }
  await expect(requireFile(path)).rejects.toMatchObject({ code: 'usage', hint: expect.stringMatching(hint) as string });
});
