import { describe, expect, test } from 'vitest';
import { seedBackup } from '../../test/support/backups/backups.ts';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { listClustersInLockstep, listClusters } from './clusters.ts';
import { readCatalog } from './load.ts';

const { signal } = new AbortController();

function setBody(store: MemoryStore, key: string, body: string): void {
  store.objects.set(key, { body: Buffer.from(body), modified: new Date('2026-11-22T10:00:00.000Z') });
}

/** Lists the clusters, each formatted as `name: store count, ...`. */
async function listTogether(stores: readonly MemoryStore[], failed: string[] = []): Promise<string[]> {
  const found: string[] = [];
  const options = {
    signal,
    idleTimeoutMs: 50,
    failed: ({ name }: { name: string }, { message }: Error) => void failed.push(`${name}: ${message}`),
  };
  for await (const { name, listed } of listClustersInLockstep(stores, options))
    found.push(`${name}: ${Array.from(listed, ([store, objects]) => `${store.name} ${objects.length}`).join(', ')}`);
  return found;
}

describe('cluster names', () => {
  test('clusters whose names share a prefix are kept separate', async () => {
    const store = memoryStore('local');
    for (const cluster of ['prod', 'prod-2', 'prod2', 'v1', 'env1']) seedBackup([store], { cluster });
    expect((await readCatalog([store], 'prod', { signal })).backups).toHaveLength(1);
    expect((await readCatalog([store], 'prod-2', { signal })).backups[0]!.cluster).toBe('prod-2');
    expect(await listClusters([store], { signal })).toEqual({ clusters: ['env1', 'prod', 'prod-2', 'prod2', 'v1'], unreachable: [] });
  });

  test('directories without an etcd-warden object are not clusters', async () => {
    const store = memoryStore('local');
    seedBackup([store]);
    setBody(store, 'README', '');
    setBody(store, 'Photos/1.jpg', '');
    setBody(store, 'empty/notes.txt', '');
    for (let index = 0; index < 120; index += 1) setBody(store, `pictures/${index}.jpg`, '');
    expect((await listClusters([store], { signal })).clusters).toEqual(['prod']);
  });

  test('a store that cannot be listed is reported', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    seedBackup([local]);
    s3.fail('list', new Error('403'));
    expect(await listClusters([local, s3], { signal })).toMatchObject({ clusters: ['prod'], unreachable: [{ store: 's3' }] });
    await expect(listClusters([local], { signal: AbortSignal.abort(new Error('stop')) })).rejects.toThrow('stop');
  });
});

describe('listing several stores', () => {
  test('lists each store once, and reports which store has which cluster', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    for (const cluster of ['prod', 'prod-2']) seedBackup([local, s3], { cluster });
    seedBackup([s3], { cluster: 'prod0' });
    seedBackup([local], { cluster: 'a' });
    expect(await listTogether([local, s3])).toEqual(['a: local 2', 'prod-2: local 2, s3 2', 'prod: local 2, s3 2', 'prod0: s3 2']);
    expect([...local.calls, ...s3.calls]).toEqual(['list ', 'list ']);
  });

  test('skips thousands of foreign objects and change log segments', async () => {
    const store = memoryStore('s3');
    seedBackup([store], { cluster: 'prod' });
    seedBackup([store], { cluster: 'zoo' });
    for (let index = 0; index < 3000; index += 1) {
      setBody(store, `pictures/${index}.jpg`, '');
      setBody(store, `prod/changes/${index}`, '');
    }
    setBody(store, 'prod/checks/generations/20261122T100000000Z-accept-aaaaaa.json', '');
    expect(await listTogether([store])).toEqual(['prod: s3 3', 'zoo: s3 2']);
    expect(store.calls).toHaveLength(3);
  });

  test('continues without a store that hangs or fails', async () => {
    const [good, silent, broken] = [memoryStore('good'), memoryStore('silent'), memoryStore('broken')];
    for (const cluster of ['a', 'b']) seedBackup([good, silent, broken], { cluster });
    broken.fail('list', new Error('403'));
    const list = silent.list.bind(silent);
    silent.list = async function* (...call) {
      for await (const info of list(...call)) {
        if (info.key.startsWith('b/')) await new Promise(() => {});
        yield info;
      }
    };
    const failed: string[] = [];
    // Only the first object of `b` shows that the listing of `a` is complete.
    expect(await listTogether([good, silent, broken], failed)).toEqual(['a: good 2', 'b: good 2']);
    expect(failed.sort()).toEqual(['broken: 403', expect.stringMatching(/^silent: silent did not respond for /)]);
  });
});
