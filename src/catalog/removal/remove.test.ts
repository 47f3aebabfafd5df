import { describe, expect, test } from 'vitest';
import { clearanceToDelete } from '../../../test/support/backups/clearance.ts';
import { keyOfData, keyOfManifest, seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import type { Manifest } from '../../format/types.ts';
import { type Removal, type RemovalRequest, removeBackup } from './remove.ts';
import { readCatalog } from '../load.ts';

const { signal } = new AbortController();

async function remove(store: MemoryStore, { id }: Pick<Manifest, 'id'>, request: Partial<RemovalRequest> = {}): Promise<Removal> {
  return removeBackup(store, {
    cluster: 'prod',
    id,
    clearance: await clearanceToDelete(id),
    stores: [store],
    newer: undefined,
    signal,
    ...request,
  });
}

/** Lets another process act once, just before this key is deleted. */
function beforeDeleting(store: MemoryStore, awaited: string, act: () => Promise<unknown>): void {
  const { delete: remover } = store;
  store.delete = async (key, options) => {
    if (key === awaited) {
      store.delete = remover;
      await act();
    }
    return remover(key, options);
  };
}

describe('no manifest is left without its data', () => {
  test('if another prune removes both the backup and the newer one', async () => {
    const store = memoryStore('local');
    const old = seedBackup([store], { time: '2026-11-22T10:00:00.000Z' });
    const newer = seedBackup([store], { time: '2026-11-22T11:00:00.000Z' });
    beforeDeleting(store, keyOfManifest(old), () => Promise.all([remove(store, old), remove(store, newer)]));
    expect(await remove(store, old, { newer: newer.id })).toMatchObject({ outcome: 'absent' });
    expect([...store.objects.keys()]).toEqual([]);
  });

  test('if a removal is aborted after another one has finished', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const stop = new AbortController();
    beforeDeleting(store, keyOfManifest(manifest), () => remove(store, manifest).then(() => stop.abort(new Error('SIGTERM'))));
    await expect(remove(store, manifest, { signal: stop.signal })).rejects.toThrow('SIGTERM');
    expect([...store.objects.keys()]).toEqual([]);
  });

  test('if another removal puts it back just before the data is deleted', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const { body } = store.objects.get(keyOfManifest(manifest))!;
    beforeDeleting(store, keyOfData(manifest), () => store.put(keyOfManifest(manifest), body, { signal }));
    expect(await remove(store, manifest)).toMatchObject({ outcome: 'removed' });
    expect([...store.objects.keys()]).toEqual([]);
  });
});

describe('removing a backup from a store', () => {
  test('deletes manifest, data and checks in this order, and no other backup', async () => {
    const store = memoryStore('local');
    const neighbour = seedBackup([store], { time: '2026-11-22T10:00:00.000Z' });
    const manifest = seedBackup([store], { time: '2026-11-22T11:00:00.000Z' });
    const check = seedCheck([store], { id: manifest.id, kind: 'verify' });
    store.objects.set(`prod/${manifest.id}.txt`, { body: Buffer.from('foreign'), modified: new Date() });
    const files = `prod/${manifest.id}.files.tar.zst.age`;
    store.objects.set(files, { body: Buffer.from('x'), modified: new Date() });
    const before = store.objects.size;
    const removal = await remove(store, manifest);
    expect(removal).toEqual({ outcome: 'removed', removed: [keyOfManifest(manifest), keyOfData(manifest), files, check], kept: [] });
    expect(store.objects.size).toBe(before - 4);
    expect((await readCatalog([store], 'prod', { signal })).backups.map(({ id }) => id)).toEqual([neighbour.id]);
  });

  test('after a failure partway through, the backup is no longer listed', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    store.fail('delete', new Error('503'), '.db.zst');
    await expect(remove(store, manifest)).rejects.toThrow('503');
    expect(await readCatalog([store], 'prod', { signal })).toMatchObject({ backups: [], anomalies: [{ kind: 'data-without-manifest' }] });
    store.heal();
    expect(await remove(store, manifest)).toMatchObject({ outcome: 'absent', removed: [keyOfData(manifest)] });
    expect(await remove(store, manifest)).toEqual({ outcome: 'absent', removed: [], kept: [] });
  });

  test('a locked backup stays intact, and the expiry of the lock is reported', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const until = new Date('2027-01-01T00:00:00.000Z');
    store.lock(keyOfManifest(manifest), until);
    expect(await remove(store, manifest)).toEqual({
      outcome: 'kept',
      removed: [],
      kept: [{ key: keyOfManifest(manifest), until, reason: 'object lock' }],
    });
    expect((await readCatalog([store], 'prod', { signal })).backups[0]!.state).toBe('complete');
  });

  test('a backup stays intact if only its data is locked', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    seedCheck([store], { id: manifest.id, kind: 'verify' });
    const objects = new Map(store.objects);
    store.lock(keyOfData(manifest));
    expect(await remove(store, manifest)).toMatchObject({
      outcome: 'kept',
      removed: [],
      kept: [{ key: keyOfData(manifest), until: undefined }],
    });
    expect(new Set(store.objects.keys())).toEqual(new Set(objects.keys()));
  });

  test.each(['a', 'b'])('a hold written to store %s during the removal saves the backup', async (holder) => {
    const stores = [memoryStore('a'), memoryStore('b')];
    const manifest = seedBackup(stores);
    const objects = new Map(stores[0]!.objects);
    const { delete: remover } = stores[0]!;
    stores[0]!.delete = async (key, options) => {
      const result = await remover(key, options);
      if (key === keyOfManifest(manifest))
        seedCheck(
          stores.filter(({ name }) => name === holder),
          { id: manifest.id, kind: 'hold' },
        );
      return result;
    };
    expect(await remove(stores[0]!, manifest, { stores })).toMatchObject({ outcome: 'spared', reason: 'held since this command started' });
    for (const [key, { body }] of objects) expect(stores[0]!.objects.get(key)?.body).toEqual(body);
  });

  test("two processes that each rely on the other's backup remove at most one", async () => {
    const store = memoryStore('local');
    const [one, other] = [
      seedBackup([store], { time: '2026-11-22T10:00:00.000Z' }),
      seedBackup([store], { time: '2026-11-22T11:00:00.000Z' }),
    ];
    const outcomes = await Promise.all([remove(store, one, { newer: other.id }), remove(store, other, { newer: one.id })]);
    expect(outcomes.map(({ outcome }) => outcome)).toContain('spared');
    expect((await readCatalog([store], 'prod', { signal })).backups.filter(({ state }) => state === 'complete').length).toBeGreaterThan(0);
  });

  test('succeeds if another process removes the backup between the listing and the read of its manifest', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const { get } = store;
    store.get = async (key, options) => {
      store.get = get;
      await remove(store, manifest);
      return get(key, options);
    };
    expect(await remove(store, manifest)).toEqual({ outcome: 'absent', removed: [], kept: [] });
    expect([...store.objects.keys()]).toEqual([]);
  });

  test('a manifest that another removal has just put back for a hold stays, with its data', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const { get } = store;
    store.get = (key, options) => {
      store.get = get;
      seedCheck([store], { id: manifest.id, kind: 'hold' });
      const object = store.objects.get(key)!;
      store.objects.delete(key);
      return get(key, options).finally(() => store.objects.set(key, object));
    };
    expect(await remove(store, manifest)).toMatchObject({ outcome: 'spared', reason: 'held since this command started' });
    expect((await readCatalog([store], 'prod', { signal })).backups).toMatchObject([{ id: manifest.id, state: 'complete' }]);
  });

  test('nothing is deleted if the store fails to read the manifest', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    store.fail('get', new Error('503'));
    await expect(remove(store, manifest)).rejects.toThrow('503');
    expect([...store.objects.keys()]).toEqual([keyOfData(manifest), keyOfManifest(manifest)]);
  });

  test('a removal that is aborted before it has read the holds leaves the backup unchanged', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const stop = new AbortController();
    const { delete: remover } = store;
    store.delete = async (key, options) => {
      const result = await remover(key, options);
      stop.abort(new Error('SIGTERM'));
      return result;
    };
    await expect(remove(store, manifest, { signal: stop.signal })).rejects.toThrow('SIGTERM');
    expect((await readCatalog([store], 'prod', { signal })).backups[0]).toMatchObject({ id: manifest.id, state: 'complete' });
  });
});
