import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { keyOfData, seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { boltFile } from '../../test/support/database/bolt-file.ts';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { readCatalog } from '../catalog/load.ts';
import type { Catalog } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { isFileReference, openSnapshot } from './open.ts';
import { streamSnapshot } from './key-directory.ts';
import { foreignKind } from './other-file-types.ts';

const { signal } = new AbortController();
const PLAIN = boltFile({ key: [], meta: [] }).bytes;
const BODY = zstdSeekable(PLAIN);

/** Creates one frame and its seek table. */
function zstdSeekable(plain: Buffer): Buffer {
  const frame = zstdCompressSync(plain);
  const table = Buffer.alloc(8 + 8 + 9);
  [0x184d2a5e, 17, frame.length, plain.length, 1].forEach((word, i) => table.writeUInt32LE(word, i * 4));
  table.writeUInt32LE(0x8f92eab1, 21);
  return Buffer.concat([frame, table]);
}

async function seeded(
  names: readonly string[],
  prepare?: (stores: MemoryStore[], id: string) => void,
): Promise<{ stores: MemoryStore[]; catalog: Catalog; id: string; key: string }> {
  const stores = names.map((name) => memoryStore(name));
  const manifest = seedBackup(stores, {
    plain: { bytes: PLAIN.length, sha256: 'a'.repeat(64), databaseSha256: 'b'.repeat(64) },
    stored: { bytes: BODY.length, sha256: 'c'.repeat(64), crc32: '0123abcd', compression: 'zstd-seekable', encryption: 'none' },
  });
  const key = keyOfData(manifest);
  for (const store of stores) store.objects.set(key, { body: BODY, modified: new Date(manifest.time) });
  prepare?.(stores, manifest.id);
  return { stores, catalog: await readCatalog(stores, 'prod', { signal }), id: manifest.id, key };
}

describe('a reference', () => {
  test.each([
    './snapshot.db',
    '/var/x',
    'snapshot.db',
    'a/b',
    'x.db.zst.age',
    '../x',
    '2026.db',
    '2021-01-08T21:16:56Z_etcd.db',
    '2021-01-08T21:16:56Z_etcd',
    'etcd-snapshot-node-a-1763805600',
  ])('%s names a file', (text) => expect(isFileReference(text)).toBe(true));
  test.each([
    'latest',
    '20261122T100000123Z-k3f9qa',
    '2026',
    '2026-11-22',
    '2026-11-22T10:00:00.5Z',
    '2026-11-22 10:00:00.123',
    'snapshot',
  ])('%s names a backup', (text) => expect(isFileReference(text)).toBe(false));

  test('to a backup without a store is a usage error', async () => {
    await expect(openSnapshot('latest', { stores: [], signal })).rejects.toMatchObject({ code: 'usage' });
  });
});

describe('copies of a backup', () => {
  test('a read fails over to the next copy after an error, with a note', async () => {
    const { stores, catalog, id, key } = await seeded(['one', 'two']);
    const notes: string[] = [];
    const opened = await openSnapshot(id, { catalog, stores, signal, note: (sentence) => notes.push(sentence) });
    expect(opened).toMatchObject({ name: id, store: { name: 'one' }, file: { size: PLAIN.length, compressed: true, encrypted: false } });
    stores[0]!.objects.set(key, { body: Buffer.alloc(BODY.length), modified: new Date() });
    const all = await Promise.all([0, 1024, 2048].map(async (at) => Buffer.from(await opened.file.read(at, 1024))));
    expect(Buffer.concat(all).equals(PLAIN.subarray(0, 3072))).toBe(true);
    expect(notes).toHaveLength(1);
    expect(notes[0]).toMatch(/^one: .*; reading .* from two instead$/u);
    await opened.close();
  });

  test('the last error is reported if no copy is left; an invalid range causes no failover', async () => {
    const { stores, catalog, id, key } = await seeded(['one']);
    const opened = await openSnapshot(id, { catalog, stores, signal });
    await expect(opened.file.read(PLAIN.length, 1)).rejects.toThrow('cannot read 1 bytes');
    stores[0]!.objects.delete(key);
    await expect(opened.file.read(0, 1024)).rejects.toMatchObject({ code: 'object-missing' });
  });

  test('a stream fails over to the next copy after an error', async () => {
    const { stores, catalog, id } = await seeded(['one', 'two']);
    const opened = await openSnapshot(id, { catalog, stores, signal });
    stores[0]!.fail('stream', new WardenError('store-unavailable', 'gone'));
    stores[0]!.fail('get', new WardenError('store-unavailable', 'gone'));
    const parts: Buffer[] = [];
    for await (const bytes of streamSnapshot(opened, { identities: undefined, signal })) parts.push(Buffer.from(bytes));
    expect(Buffer.concat(parts).equals(PLAIN)).toBe(true);
  });

  test('a copy with the wrong length is skipped', async () => {
    const longer = zstdSeekable(Buffer.concat([PLAIN, Buffer.alloc(512)]));
    const { stores, catalog, id, key } = await seeded(['one', 'two']);
    stores[0]!.objects.set(key, { body: longer, modified: new Date() });
    expect((await openSnapshot(id, { catalog, stores, signal })).store?.name).toBe('two');
    await expect(openSnapshot(id, { catalog, stores, signal, store: 'one' })).rejects.toMatchObject({ code: 'verification-failed' });
  });

  test('copies with a failed verification come last, only the chosen store is used, and a suspect backup causes a note', async () => {
    const { stores, catalog, id } = await seeded(['one', 'two'], (all, backup) => {
      seedCheck(all.slice(0, 1), { kind: 'verify', id: backup, store: 'one', outcome: 'failed', level: 'content' });
      seedCheck(all, { kind: 'suspect', id: backup, reason: 'members disagree' });
    });
    const notes: string[] = [];
    expect((await openSnapshot(id, { catalog, stores, signal, note: (sentence) => notes.push(sentence) })).store?.name).toBe('two');
    expect(notes).toEqual([`${id} is suspect: members disagree`]);
    expect((await openSnapshot(id, { catalog, stores, signal, store: 'one' })).store?.name).toBe('one');
    await expect(openSnapshot(id, { catalog, stores, signal, store: 'three' })).rejects.toMatchObject({ code: 'nothing-found' });
  });

  test('a missing private key is reported immediately, because all copies need it', async () => {
    const stores = [memoryStore('one'), memoryStore('two')];
    const body = Buffer.from('age-encryption.org/v1\n-> X25519 a\n--- b\n');
    const manifest = seedBackup(stores, {
      stored: { bytes: body.length, sha256: 'c'.repeat(64), crc32: '0123abcd', compression: 'zstd-seekable', encryption: 'age' },
    });
    for (const store of stores) store.objects.set(keyOfData(manifest), { body, modified: new Date() });
    const catalog = await readCatalog(stores, 'prod', { signal });
    await expect(openSnapshot(manifest.id, { catalog, stores, signal })).rejects.toMatchObject({ code: 'key-missing' });
    expect(stores[1]!.calls.some((call) => call.startsWith('head'))).toBe(false);
  });
});

describe('snapshot files', () => {
  let directory: string;
  beforeAll(() => (directory = mkdtempSync(join(tmpdir(), 'open-'))));
  afterAll(() => rmSync(directory, { recursive: true, force: true }));

  test.each([
    ['as it is', PLAIN],
    ['with a trailer', Buffer.concat([PLAIN, Buffer.alloc(32)])],
    ['longer than its pages', Buffer.concat([PLAIN, Buffer.alloc(4096)])],
    ['seekable', BODY],
    ['gzip', gzipSync(PLAIN)],
    ['gzip in two members', Buffer.concat([gzipSync(PLAIN.subarray(0, 1000)), gzipSync(PLAIN.subarray(1000))])],
    ['in one frame without a table', zstdCompressSync(PLAIN)],
    ['in two frames', Buffer.concat([zstdCompressSync(PLAIN.subarray(0, 1000)), zstdCompressSync(PLAIN.subarray(1000))])],
  ])('opens a snapshot: %s', async (name, bytes) => {
    const path = join(directory, `${name}.x`);
    writeFileSync(path, bytes);
    const events: number[] = [];
    const opened = await openSnapshot(path, { stores: [], signal, progress: ({ bytes: done }) => events.push(done ?? 0) });
    expect(opened).toMatchObject({ name: path, backup: undefined, store: undefined });
    expect((await opened.file.read(0, PLAIN.length)).equals(PLAIN)).toBe(true);
    const parts: Buffer[] = [];
    for await (const part of streamSnapshot(opened, { identities: undefined, signal })) parts.push(Buffer.from(part));
    expect(Buffer.concat(parts).subarray(0, PLAIN.length).equals(PLAIN)).toBe(true);
    await expect(opened.file.read(PLAIN.length * 100, 1)).rejects.toBeInstanceOf(WardenError);
    await opened.close();
  });

  test.each([
    ['truncated', gzipSync(PLAIN).subarray(0, -10), 'verification-failed', 'damaged or incomplete'],
    ['with a wrong checksum', Buffer.concat([gzipSync(PLAIN).subarray(0, -8), Buffer.alloc(8)]), 'verification-failed', 'damaged'],
    ['of a failed pipeline', gzipSync(''), 'not-bolt', 'contains an empty file'],
    ['of a tar archive', gzipSync(`${'\0'.repeat(257)}ustar`), 'not-bolt', 'contains a tar archive'],
  ])('refuses a gzip file: %s', async (name, bytes, code, message) => {
    const path = join(directory, `${name}.gz`);
    writeFileSync(path, bytes);
    await expect(openSnapshot(path, { stores: [], signal })).rejects.toMatchObject({ code, message: expect.stringContaining(message) });
  });

  test('an object in a bucket is not reported as missing, and a signed URL is not repeated', async () => {
    await expect(openSnapshot('s3://bkt/old/a.db', { stores: [], signal })).rejects.toMatchObject({
      code: 'usage',
      hint: expect.stringContaining('`aws s3 cp s3://bkt/old/a.db ./a.db`'),
    });
    await expect(openSnapshot('https://host/a.db?sig=secret', { stores: [], signal })).rejects.toMatchObject({
      message: 'a snapshot must be a file on this host, not a URL',
      hint: expect.not.stringContaining('secret'),
    });
  });

  test('a directory, a device and a missing file each cause their own error', async () => {
    await expect(openSnapshot(`${directory}/`, { stores: [], signal })).rejects.toMatchObject({
      code: 'usage',
      hint: expect.stringContaining('--from'),
    });
    await expect(openSnapshot('/dev/null', { stores: [], signal })).rejects.toThrow('not a regular file');
    await expect(openSnapshot(`${directory}/none.db`, { stores: [], signal })).rejects.toMatchObject({ code: 'nothing-found' });
  });
});

describe('files that are not snapshots', () => {
  test.each([
    ['a.db', '\x1f\x8b\x08', 'gzip'],
    ['a.db', '\xfd7zXZ\0', 'xz'],
    ['a.db', 'BZh9', 'bzip2'],
    ['a.db', '\x04\x22\x4d\x18', 'lz4'],
    ['a.db', 'PK\x03\x04', 'zip'],
    ['a.db', '-----BEGIN AGE ENCRYPTED FILE', 'ASCII-armored'],
    ['a.db', 'SQLite format 3\0', 'SQLite'],
    ['a.db', `${'\0'.repeat(257)}ustar`, 'tar'],
    ['a.db', '\x08\0\0\0\0\0\0\0\x08\x04\x10\0', 'write-ahead log'],
    ['a.wal', 'x', 'write-ahead log'],
    ['a.snap', 'x', 'etcd 2'],
    ['a.db', '\x08\x01{"Root":{"Path":"/"', 'etcd 2'],
    ['a.db', ' {"action":"get"}', 'JSON'],
    ['a.db', '', 'empty'],
    [
      'a.db',
      '<?xml version="1.0"?>\n<Error><Code>NoSuchKey</Code><Message>The key does not exist.</Message></Error>',
      'an object store: NoSuchKey. The key does not exist.',
    ],
    ['a.db', '\xef\xbb\xbf<?xml version="1.0"?><Error><Code>BlobNotFound</Code>', 'an object store: BlobNotFound'],
    ['a.db', '<!DOCTYPE html>\n<html><head><title>502 Bad\n Gateway</title>', 'an HTML page: 502 Bad Gateway'],
    ['a.db', '<html><body><h1>Login</h1>', 'an HTML page: Login'],
    ['a.db', '{"error":"unauthorized"}', 'a JSON error response: {"error":"unauthorized"}'],
    ['a.db', 'upstream connect error\n', 'plain text: upstream connect error'],
    ['a.db', 'version https://git-lfs.github.com/spec/v1\noid sha256:1', 'plain text: version https://git-lfs'],
  ])('identifies %s that starts with %j', (name, start, what) =>
    expect(foreignKind(name, Buffer.from(start, 'latin1'))?.what).toContain(what),
  );

  test('a database is recognized under any name, and unknown files are accepted', () => {
    expect(foreignKind('backup.snap', PLAIN.subarray(0, 512))).toBeUndefined();
    expect(foreignKind('x', boltFile({}, { bigEndian: true }).bytes)).toBeUndefined();
    expect(foreignKind('x', Buffer.from('hello'))).toBeUndefined();
  });
});
