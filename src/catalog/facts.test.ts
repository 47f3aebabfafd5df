import { isAccepted } from './generations/states.ts';
import { describe, expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO, sampleRestore, seededBytes } from '../../test/support/backups/manifests.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { announceRestore, dateAfterStoredChecks, releaseBackup, writeGenerationFact, writeCheck, type FactContext } from './facts.ts';
import { holdBackup } from './removal/hold.ts';
import { readCatalog } from './load.ts';

const { signal } = new AbortController();
const random = seededBytes(11);

function at(time: string): FactContext {
  return { tool: 'etcd-warden 0.1.0', now: new Date(`2026-11-22T${time}:00.000Z`), random, signal };
}

describe('facts', () => {
  test('a hold and a release have the same object key on every store', async () => {
    const stores = [memoryStore('local'), memoryStore('s3')];
    const manifest = seedBackup(stores);
    await holdBackup(stores, manifest, 'before upgrade', at('11:00'));
    const held = await readCatalog(stores, 'prod', { signal });
    expect(held.backups[0]!.held).toBe('before upgrade');
    expect([...stores[0]!.objects.keys()]).toEqual([...stores[1]!.objects.keys()]);
    const released = await releaseBackup(stores, held, held.backups[0]!, at('11:01'));
    expect(released).toMatchObject({ outcomes: [{ error: undefined }, { error: undefined }], releasedGeneration: undefined });
    expect((await readCatalog(stores, 'prod', { signal })).backups[0]!.held).toBeUndefined();
  });

  test('a hold needs no reason', async () => {
    const stores = [memoryStore('local')];
    await holdBackup(stores, seedBackup(stores), '', at('11:00'));
    expect((await readCatalog(stores, 'prod', { signal })).backups[0]!.held).toBe('no reason given');
  });

  test('two checks in the same millisecond have different object keys', async () => {
    const stores = [memoryStore('local')];
    const { id } = seedBackup(stores);
    for (const outcome of ['ok', 'failed'] as const)
      await writeCheck(stores, 'prod', { kind: 'verify', id, store: 'local', level: 'stored', outcome }, at('11:00'));
    expect((await readCatalog(stores, 'prod', { signal })).backups[0]!.copies[0]).toMatchObject({ check: { outcome: 'failed' } });
  });

  test('a failed check counts even if an earlier success came from a host whose clock is ahead', async () => {
    const stores = [memoryStore('local')];
    const manifest = seedBackup(stores);
    seedCheck(stores, { id: manifest.id, kind: 'verify', level: 'proved', time: '2026-12-24T11:00:00.000Z' });
    const context = await dateAfterStoredChecks(['verify'], stores, manifest, at('11:00'));
    await writeCheck(stores, 'prod', { kind: 'verify', id: manifest.id, store: 'local', level: 'proved', outcome: 'failed' }, context);
    expect((await readCatalog(stores, 'prod', { signal })).backups[0]!.state).toBe('damaged');
  });

  test('writing a fact fails only when all stores fail', async () => {
    const stores = [memoryStore('local'), memoryStore('s3')];
    const manifest = seedBackup(stores);
    stores[1]!.fail('put', new Error('403'));
    expect(await holdBackup(stores, manifest, '', at('11:00'))).toMatchObject([
      { error: undefined },
      { store: 's3', error: { message: '403' } },
    ]);
    stores[0]!.fail('put', new Error('disk full'));
    await expect(holdBackup(stores, manifest, '', at('11:01'))).rejects.toThrow('disk full');
    await expect(holdBackup(stores, manifest, '', { ...at('11:01'), signal: AbortSignal.abort(new Error('stop')) })).rejects.toThrow(
      'stop',
    );
  });

  test('an unresponsive store is reported, and does not delay the other stores for long', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const manifest = seedBackup([local, s3]);
    s3.put = () => new Promise(() => {});
    expect(await holdBackup([s3, local], manifest, '', { ...at('11:00'), timeoutMs: 20 })).toMatchObject([
      { store: 's3', error: { code: 'store-slow' } },
      { store: 'local', error: undefined },
    ]);
  });

  test('releasing the newest verified backup of an earlier generation releases that generation', async () => {
    const stores = [memoryStore('local')];
    seedBackup(stores, { time: '2026-11-22T08:00:00.000Z' });
    seedBackup(stores, { time: '2026-11-22T09:00:00.000Z' });
    seedBackup(stores, { time: '2026-11-22T10:00:00.000Z', lineage: GENERATION_TWO });
    const catalog = await readCatalog(stores, 'prod', { signal });
    expect((await releaseBackup(stores, catalog, catalog.backups[0]!, at('11:00'))).releasedGeneration).toBeUndefined();
    expect((await releaseBackup(stores, catalog, catalog.backups[1]!, at('11:00'))).releasedGeneration).toBe(GENERATION_ONE);
    expect((await readCatalog(stores, 'prod', { signal })).generations).toMatchObject([
      { isReleased: true },
      { isReleased: false, state: 'unaccepted' },
    ]);
  });

  test('a restore record is written to every store, and accepts the new generation', async () => {
    const stores = [memoryStore('local'), memoryStore('s3')];
    seedBackup(stores, { time: '2026-11-22T09:00:00.000Z' });
    const restore = sampleRestore({ clusterId: 'b' });
    expect(await announceRestore(stores, restore, at('10:00'))).toMatchObject([{ store: 'local' }, { store: 's3' }]);
    seedBackup(stores, { time: '2026-11-22T11:00:00.000Z', lineage: GENERATION_TWO, clusterId: 'b' });
    const catalog = await readCatalog([stores[1]!], 'prod', { signal });
    expect(catalog.facts).toMatchObject([{ kind: 'restore', sourceGenerationId: GENERATION_ONE, record: restore }]);
    expect(catalog.generations.map(isAccepted)).toEqual([true, true]);
  });

  test('a restore from a file is announced only if the cluster has a name', async () => {
    const stores = [memoryStore('local')];
    const restore = sampleRestore({ source: { databaseSha256: 'b'.repeat(64) } });
    expect(await announceRestore(stores, restore, at('10:00'))).toEqual([]);
    expect(stores[0]!.objects.size).toBe(0);
    await announceRestore(stores, restore, at('10:00'), 'prod');
    expect((await readCatalog(stores, 'prod', { signal })).facts).toMatchObject([{ sourceGenerationId: '0'.repeat(16), record: restore }]);
  });

  test('the next catalog shows an accepted generation', async () => {
    const stores = [memoryStore('local')];
    seedBackup(stores, { time: '2026-11-22T09:00:00.000Z' });
    seedBackup(stores, { time: '2026-11-22T10:00:00.000Z', lineage: GENERATION_TWO, clusterId: 'b' });
    await writeGenerationFact(
      stores,
      'prod',
      { kind: 'acceptance', generationId: GENERATION_TWO, clusterId: 'b', backup: undefined, reason: 'moved' },
      at('11:00'),
    );
    const catalog = await readCatalog(stores, 'prod', { signal });
    expect(catalog.generations.map(isAccepted)).toEqual([true, true]);
    expect(catalog.facts).toMatchObject([{ kind: 'acceptance', reason: 'moved' }]);
  });
});
