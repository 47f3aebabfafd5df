import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { keyOfManifest, seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { encodeManifest } from '../format/manifest.ts';
import { fileCache } from './cache.ts';
import { readCatalog } from './read.ts';

const { signal } = new AbortController();
const root = mkdtempSync(join(tmpdir(), 'catalog-cache-'));
afterAll(() => rmSync(root, { recursive: true }));

let directories = 0;
function newDirectory(): string {
  directories += 1;
  return join(root, String(directories), 'state');
}

function gets(calls: readonly string[]): number {
  return calls.filter((call) => call.startsWith('get')).length;
}

describe('the catalog cache', () => {
  test('each object is read only once, even across processes', async () => {
    const directory = newDirectory();
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    seedCheck([store], { id, kind: 'hold' });
    const first = await readCatalog([store], 'prod', { signal, cache: fileCache(directory) });
    expect(gets(store.calls)).toBe(2);
    expect(await readCatalog([store], 'prod', { signal, cache: fileCache(directory) })).toEqual(first);
    expect(gets(store.calls)).toBe(2);
    expect(statSync(join(directory, 'catalog.local.prod')).mode & 0o777).toBe(0o600);
    expect(readdirSync(directory)).toEqual(['catalog.local.prod']);
  });

  test('a replaced object is read again', async () => {
    const cache = fileCache(newDirectory());
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    await readCatalog([store], 'prod', { signal, cache });
    store.objects.set(keyOfManifest(manifest), { body: encodeManifest({ ...manifest, label: 'other' }), modified: new Date(0) });
    expect((await readCatalog([store], 'prod', { signal, cache })).backups[0]!.manifest.label).toBe('other');
  });

  test('deleted objects are dropped from the cache', async () => {
    const directory = newDirectory();
    const cache = fileCache(directory);
    const store = memoryStore('local');
    seedBackup([store]);
    await readCatalog([store], 'prod', { signal, cache });
    store.objects.clear();
    await readCatalog([store], 'prod', { signal, cache });
    expect(readFileSync(join(directory, 'catalog.local.prod'), 'utf8').split('\n')[2]).toBe('[]');
  });

  test('a read-only state directory is tolerated', async () => {
    const file = join(root, 'file');
    writeFileSync(file, '');
    const store = memoryStore('local');
    seedBackup([store]);
    expect((await readCatalog([store], 'prod', { signal, cache: fileCache(join(file, 'below')) })).backups).toHaveLength(1);
    expect(existsSync(join(file, 'below'))).toBe(false);
  });

  const digested = (body: string): string => `etcd-warden catalog cache 1\n${createHash('sha256').update(body).digest('hex')}\n${body}`;
  test.each([
    ['truncated', (good: Buffer) => good.subarray(0, good.length / 2)],
    ['empty', () => Buffer.alloc(0)],
    ['random bytes', () => randomBytes(500)],
    [
      'corrupted by a flipped bit',
      (good: Buffer) => Buffer.from(good.map((byte, index) => (index === good.length - 20 ? byte ^ 1 : byte))),
    ],
    ['JSON of a different shape', () => Buffer.from(digested('{"a":[1]}'))],
    ['a list of malformed entries', () => Buffer.from(digested('[[1,2,3,4],null]'))],
    ['from a newer version', (good: Buffer) => Buffer.from(good.toString().replace('cache 1', 'cache 2'))],
    ['only a header', () => Buffer.from('etcd-warden catalog cache 1')],
  ])('a cache file that is %s is ignored and replaced', async (_, corrupt) => {
    const directory = newDirectory();
    const store = memoryStore('local');
    seedBackup([store]);
    const good = await readCatalog([store], 'prod', { signal, cache: fileCache(directory) });
    const file = join(directory, 'catalog.local.prod');
    const bytes = readFileSync(file);
    writeFileSync(file, corrupt(bytes));
    expect(await readCatalog([store], 'prod', { signal, cache: fileCache(directory) })).toEqual(good);
    expect(gets(store.calls)).toBe(2);
    expect(readFileSync(file)).toEqual(bytes);
  });

  test('an invalid entry with a valid checksum is read from the store', async () => {
    const directory = newDirectory();
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const { size, modified } = { size: store.objects.get(keyOfManifest(manifest))!.body.length, modified: new Date(manifest.time) };
    await fileCache(directory).save(
      'local',
      'prod',
      new Map([[keyOfManifest(manifest), { size, modifiedMs: modified.getTime(), body: Buffer.from('{}') }]]),
    );
    expect((await readCatalog([store], 'prod', { signal, cache: fileCache(directory) })).backups[0]!.manifest).toEqual(manifest);
  });
});
