import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  existsSync,
  symlinkSync,
  utimesSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { afterAll, describe, expect, test } from 'vitest';
import { keyOfManifest, seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { writeBackup } from '../../test/support/backups/many-clusters.ts';
import { trustedSigner, untrustedSigner } from '../../test/support/backups/signing-keys.ts';
import type { Config, LocalStoreConfig } from '../config/types.ts';
import { encodeManifest, serialize } from '../format/manifest.ts';
import { signJson } from '../format/signatures.ts';
import type { Manifest } from '../format/types.ts';
import { openLocalStore } from '../store/local/store.ts';
import { fileCache } from './cache.ts';
import { loadCatalog, readCatalog } from './load.ts';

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

function onlyFile(directory: string): string {
  const names = readdirSync(directory);
  expect(names).toHaveLength(1);
  return join(directory, names[0]!);
}

function timeAt(minute: number): string {
  return new Date(Date.UTC(2026, 10, 1, 0, minute)).toISOString();
}

function seedMany(stores: readonly MemoryStore[], count: number): Manifest[] {
  return Array.from({ length: count }, (_, index) =>
    seedBackup(stores, { time: timeAt(index), revision: String(41 + index), label: index % 7 === 0 ? 'weekly' : undefined }),
  );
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
    expect(statSync(onlyFile(directory)).mode & 0o777).toBe(0o600);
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
    expect(readFileSync(onlyFile(directory), 'utf8').split('\n').slice(1)).toEqual(['']);
  });

  test('a read-only state directory is tolerated', async () => {
    const file = join(root, 'file');
    writeFileSync(file, '');
    const store = memoryStore('local');
    seedBackup([store]);
    expect((await readCatalog([store], 'prod', { signal, cache: fileCache(join(file, 'below')) })).backups).toHaveLength(1);
    expect(existsSync(join(file, 'below'))).toBe(false);
  });

  const withLine = (json: string) => (good: Buffer) =>
    Buffer.from(`${good.toString().split('\n')[0]}\n${crc32(json).toString(16).padStart(8, '0')}${json}\n`);
  test.each([
    ['truncated', (good: Buffer) => good.subarray(0, good.length / 2)],
    ['empty', () => Buffer.alloc(0)],
    ['random bytes', () => randomBytes(500)],
    [
      'corrupted by a flipped bit',
      (good: Buffer) => Buffer.from(good.map((byte, index) => (index === good.length - 20 ? byte ^ 1 : byte))),
    ],
    ['JSON of a different shape', withLine('{"a":[1]}')],
    ['a list of malformed entries', withLine('[[1,2,3,4],null]')],
    ['from a newer version', (good: Buffer) => Buffer.from(good.toString().replace('cache 2', 'cache 3'))],
    ['from another release', (good: Buffer) => Buffer.from(good.toString().replace(/ etcd-warden \S+/, ' etcd-warden 99.0.0'))],
    ['only a header', (good: Buffer) => good.subarray(0, good.indexOf('\n'))],
  ])('a cache file that is %s is ignored and replaced', async (_, corrupt) => {
    const directory = newDirectory();
    const store = memoryStore('local');
    seedBackup([store]);
    const good = await readCatalog([store], 'prod', { signal, cache: fileCache(directory) });
    const file = onlyFile(directory);
    const bytes = readFileSync(file);
    writeFileSync(file, corrupt(bytes));
    expect(await readCatalog([store], 'prod', { signal, cache: fileCache(directory) })).toEqual(good);
    expect(gets(store.calls)).toBe(2);
    expect(readFileSync(file)).toEqual(bytes);
  });

  test('what other hosts add and remove is seen, and only new objects are read', async () => {
    const directory = newDirectory();
    const stores = [memoryStore('a'), memoryStore('b')];
    const [first, second, third] = seedMany(stores, 120);
    const read = () => readCatalog(stores, 'prod', { signal, cache: fileCache(directory) });
    await read();
    const file = join(directory, readdirSync(directory)[0]!);
    const before = readFileSync(file, 'utf8');
    seedCheck(stores, { id: first!.id, kind: 'hold', reason: 'audit' });
    seedCheck(stores, { id: second!.id, kind: 'suspect', reason: 'odd' });
    seedBackup(stores, { time: timeAt(500), revision: '900' });
    for (const { objects } of stores) objects.delete(keyOfManifest(third!));
    const cached = await read();
    expect(await read()).toEqual(cached);
    expect(stores.map(({ calls }) => gets(calls))).toEqual([123, 123]);
    expect(JSON.stringify(cached)).toBe(JSON.stringify(await readCatalog(stores, 'prod', { signal })));
    expect(cached.backups.slice(0, 2)).toMatchObject([{ held: 'audit' }, { suspect: 'odd' }]);
    expect(readFileSync(file, 'utf8').startsWith(before)).toBe(true);
  });

  test('a file that was overwritten with the same size and time is read again', async () => {
    const [cache, path] = [fileCache(newDirectory()), newDirectory()];
    const { manifest } = writeBackup(path, sampleManifest({ label: 'one' }));
    const store = openLocalStore({ name: 'local', path } as LocalStoreConfig);
    const file = join(path, keyOfManifest(manifest));
    utimesSync(file, 1, 1);
    await readCatalog([store], 'prod', { signal, cache });
    const changedMs = Math.trunc(statSync(file).ctimeMs);
    do {
      writeFileSync(file, encodeManifest({ ...manifest, label: 'two' }));
      utimesSync(file, 1, 1);
    } while (Math.trunc(statSync(file).ctimeMs) === changedMs);
    expect((await readCatalog([store], 'prod', { signal, cache })).backups[0]!.manifest.label).toBe('two');
  });

  test('stores with the same name do not share entries', async () => {
    const cache = fileCache(newDirectory());
    const stores = ['one', 'two'].map((label) => {
      const store = { ...memoryStore('local'), location: label };
      seedBackup([store], { label });
      return store;
    });
    for (const store of [...stores, ...stores])
      expect((await readCatalog([store], 'prod', { signal, cache })).backups[0]!.manifest.label).toBe(store.location);
    expect(stores.map(({ calls }) => gets(calls))).toEqual([1, 1]);
  });

  test('signatures count by the keys that are trusted now, also in objects with unknown fields', async () => {
    const cache = fileCache(newDirectory());
    const store = memoryStore('local');
    const manifests = seedMany([store], 3);
    const withUnknownField = signJson((signature) => serialize({ ...manifests[0], later: 1, signature }), trustedSigner);
    for (const [index, body] of [withUnknownField, encodeManifest(manifests[1]!, untrustedSigner)].entries())
      store.objects.set(keyOfManifest(manifests[index]!), { body, modified: new Date(0) });
    await readCatalog([store], 'prod', { signal, cache });
    for (const [index, { publicKey }] of [trustedSigner, untrustedSigner].entries()) {
      const { backups } = await readCatalog([store], 'prod', { signal, cache, trust: { keys: new Set([publicKey]), except: [] } });
      expect(backups.map(({ id }) => id)).toEqual([manifests[index]!.id]);
    }
    expect(gets(store.calls)).toBe(3);
  });

  test.each([
    ['everyone can write', true, (file: string) => chmodSync(file, 0o666)],
    ['another user owns', process.geteuid?.() === 0, (file: string) => chownSync(file, 65_534, 65_534)],
  ])('a cache file that %s is not used', async (_, isPossible, change) => {
    const directory = newDirectory();
    const store = memoryStore('local');
    seedBackup([store]);
    await readCatalog([store], 'prod', { signal, cache: fileCache(directory) });
    if (isPossible) change(onlyFile(directory));
    await readCatalog([store], 'prod', { signal, cache: fileCache(directory) });
    expect(gets(store.calls)).toBe(isPossible ? 2 : 1);
  });

  test('a link in place of the cache file is replaced, not followed', async () => {
    const directory = newDirectory();
    const store = memoryStore('local');
    seedBackup([store]);
    await readCatalog([store], 'prod', { signal, cache: fileCache(directory) });
    const [file, target] = [onlyFile(directory), join(directory, '../target')];
    writeFileSync(target, 'kept');
    rmSync(file);
    symlinkSync(target, file);
    await readCatalog([store], 'prod', { signal, cache: fileCache(directory) });
    expect(readFileSync(target, 'utf8')).toBe('kept');
  });

  test('concurrent readers get the same catalog, and leave a usable cache', async () => {
    const directory = newDirectory();
    const store = memoryStore('local');
    seedMany([store], 120);
    const expected = await readCatalog([store], 'prod', { signal });
    const read = () => readCatalog([store], 'prod', { signal, cache: fileCache(directory) });
    expect(await Promise.all([read(), read(), read()])).toEqual([expected, expected, expected]);
    store.calls.length = 0;
    expect(await read()).toEqual(expected);
    expect(gets(store.calls)).toBe(0);
  });

  test('an interrupted scan keeps what it has read', async () => {
    const cache = fileCache(newDirectory());
    const store = memoryStore('local');
    seedMany([store], 40);
    const stop = new AbortController();
    const get: MemoryStore['get'] = (key, options) => {
      if (gets(store.calls) === 30) stop.abort();
      return store.get(key, options);
    };
    await expect(readCatalog([{ ...store, get }], 'prod', { signal: stop.signal, cache })).rejects.toThrow('aborted');
    await readCatalog([store], 'prod', { signal, cache });
    expect(gets(store.calls)).toBe(40);
  });
});

describe('a command', () => {
  function contextIn(stateDir: string) {
    return { config: { stateDir, clusters: {}, stores: {} } as Config, signal };
  }

  test('leaves no cache of a small store', async () => {
    const [stateDir, store] = [newDirectory(), memoryStore('local')];
    seedMany([store], 3);
    await loadCatalog([store], 'prod', contextIn(stateDir));
    expect(existsSync(stateDir)).toBe(false);
  });

  test('reads only the newest manifest of a small store again if it recurs', async () => {
    const [stateDir, store] = [newDirectory(), memoryStore('local')];
    seedMany([store], 3);
    await loadCatalog([store], 'prod', contextIn(stateDir), { isRecurring: true });
    store.calls.length = 0;
    await loadCatalog([store], 'prod', contextIn(stateDir), { isRecurring: true });
    expect(gets(store.calls)).toBe(1);
  });

  test('reads only the newest and the named manifest of a large store again, and sees their bit rot', async () => {
    const [stateDir, store] = [newDirectory(), memoryStore('local')];
    const manifests = seedMany([store], 120);
    await loadCatalog([store], 'prod', contextIn(stateDir));
    onlyFile(join(stateDir, 'cache'));
    const keys = [manifests[5]!, manifests[119]!].map(keyOfManifest);
    for (const key of keys) store.objects.get(key)!.body.fill(0, 0, 1);
    store.calls.length = 0;
    for (const except of [[manifests[5]!.id], []]) {
      const { anomalies } = await loadCatalog([store], 'prod', contextIn(stateDir), { except });
      expect(anomalies).toMatchObject(keys.map((key) => ({ key, kind: 'unreadable-manifest' })));
    }
    expect(gets(store.calls)).toBe(4);
  });
});
