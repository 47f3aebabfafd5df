import { describe, expect, test } from 'vitest';
import { withoutEvidence } from '../../../test/support/backups/clearance.ts';
import { keyOfData, keyOfManifest, seedAcceptance, seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { seededBytes } from '../../../test/support/backups/manifests.ts';
import { encodeManifest } from '../../format/manifest.ts';
import { holdBackup } from './hold.ts';
import { readCatalog } from '../load.ts';
import { sweepCluster, type SweepResult } from './sweep.ts';

const { signal } = new AbortController();
const now = new Date('2026-11-24T00:00:00.000Z');
const graceMs = 86_400_000;
const OLD = '2026-11-22T08:00:00.000Z';
const LATER = '2026-11-22T10:00:00.000Z';
const YOUNG = '2026-11-23T10:00:00.000Z';

async function sweep(store: MemoryStore, others: readonly MemoryStore[] = []): Promise<SweepResult> {
  const catalog = await readCatalog([store, ...others], 'prod', { signal });
  store.calls.length = 0;
  const result = await sweepCluster(store, { clearance: withoutEvidence(catalog, now), stores: [store, ...others], graceMs, now, signal });
  expect(store.calls).not.toContain('list prod/');
  return result;
}

/** Seeds backup data without a manifest. */
function seedLeftover(store: MemoryStore, time: string): string {
  const manifest = seedBackup([store], { time });
  store.objects.delete(keyOfManifest(manifest));
  return keyOfData(manifest);
}

describe('the sweep', () => {
  test('removes data without a manifest and checks without a backup, and reports what the store swept', async () => {
    const store = memoryStore('local');
    const leftover = seedLeftover(store, OLD);
    const index = leftover.replace('.db.', '.index.');
    store.objects.set(index, { body: Buffer.from('x'), modified: new Date(OLD) });
    const files = leftover.replace('.db.zst', '.files.tar.zst.age');
    store.objects.set(files, { body: Buffer.from('x'), modified: new Date(OLD) });
    const check = seedCheck([store], { id: '20261122T070000000Z-k3f9qa', kind: 'hold', time: OLD });
    seedBackup([store], { time: LATER });
    store.leftovers = [{ what: 'temporary-file', name: '.tmp/1' }];
    const before = store.objects.size;
    expect(await sweep(store)).toEqual({
      removed: [leftover, index, files, check],
      kept: [],
      restored: [],
      store: { removed: [{ what: 'temporary-file', name: '.tmp/1' }] },
    });
    expect(store.objects.size).toBe(before - 4);
    expect((await sweep(store)).removed).toEqual([]);
  });

  test('removes an old key index without a backup', async () => {
    const store = memoryStore('local');
    const indexOf = (data: string): string => data.replace('.db.', '.index.');
    const put = (key: string, time: string): string => (store.objects.set(key, { body: Buffer.from('x'), modified: new Date(time) }), key);
    const leftover = seedLeftover(store, OLD);
    store.objects.delete(leftover);
    const orphan = put(indexOf(leftover), OLD);
    const young = put(indexOf(leftover).replace(/\d{9}Z/, '080000001Z'), YOUNG);
    const own = put(indexOf(keyOfData(seedBackup([store], { time: LATER }))), LATER);
    expect((await sweep(store)).removed).toEqual([orphan]);
    for (const key of [young, own]) expect(store.objects.has(key)).toBe(true);
  });

  test('keeps objects that are within the grace period by object key or modification time', async () => {
    const store = memoryStore('local');
    seedBackup([store], { time: '2026-11-23T23:00:00.000Z' });
    seedLeftover(store, YOUNG);
    store.objects.set(seedLeftover(store, OLD), { body: Buffer.from('still copied'), modified: new Date(YOUNG) });
    seedCheck([store], { id: '20261122T070000000Z-k3f9qa', kind: 'hold', time: YOUNG });
    expect((await sweep(store)).removed).toEqual([]);
  });

  test('never removes foreign objects', async () => {
    const store = memoryStore('local');
    seedBackup([store], { time: LATER });
    seedAcceptance([store], { time: OLD });
    for (const key of [
      'prod/20261122T080000000Z-k3f9qa.db',
      'prod/notes.txt',
      'prod/changes/1.zst',
      'prod/checks/x.json',
      'other/20261122T080000000Z-k3f9qa.db.zst',
      'snap.db',
    ]) {
      store.objects.set(key, { body: Buffer.from('x'), modified: new Date(0) });
    }
    expect((await sweep(store)).removed).toEqual([]);
  });

  test('keeps data and checks of unreadable and newer manifests', async () => {
    const store = memoryStore('local');
    seedBackup([store], { time: LATER });
    for (const [time, body] of [
      [OLD, 'x'],
      ['2026-11-22T08:30:00.000Z', '{"schema":9}'],
    ] as const) {
      const manifest = seedBackup([store], { time });
      store.objects.set(keyOfManifest(manifest), { body: Buffer.from(body), modified: new Date(time) });
      seedCheck([store], { id: manifest.id, kind: 'hold', time });
    }
    expect((await sweep(store)).removed).toEqual([]);
  });

  test('removes data without a manifest only if the store has a newer verified backup', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    seedLeftover(local, OLD);
    seedBackup([s3], { time: LATER });
    expect((await sweep(local, [s3])).removed).toEqual([]);
    const { id } = seedBackup([local], { time: LATER });
    seedCheck([local], { id, kind: 'verify', outcome: 'failed' });
    expect((await sweep(local, [s3])).removed).toEqual([]);
  });

  test('keeps checks while any store has the backup or is unreachable', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const elsewhere = seedBackup([s3], { time: OLD });
    const unreadable = seedBackup([s3], { time: LATER });
    s3.objects.set(keyOfManifest(unreadable), { body: Buffer.from('x'), modified: new Date(OLD) });
    s3.objects.set('prod/notes.txt', { body: Buffer.from('foreign'), modified: new Date(OLD) });
    for (const { id } of [elsewhere, unreadable]) seedCheck([local], { id, kind: 'hold', time: OLD });
    expect((await sweep(local, [s3])).removed).toEqual([]);
    s3.fail('list', new Error('timeout'));
    expect((await sweep(local, [s3])).removed).toEqual([]);
    s3.heal();
    s3.objects.clear();
    expect((await sweep(local, [s3])).removed).toHaveLength(2);
  });

  test('a backup that is published after the listing keeps its data', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store], { time: OLD });
    store.objects.delete(keyOfManifest(manifest));
    seedBackup([store], { time: LATER });
    const catalog = await readCatalog([store], 'prod', { signal });
    store.objects.set(keyOfManifest(manifest), { body: encodeManifest(manifest), modified: now });
    expect(
      (await sweepCluster(store, { clearance: withoutEvidence(catalog, now), stores: [store], graceMs, now, signal })).removed,
    ).toEqual([]);
    expect(store.objects.has(keyOfData(manifest))).toBe(true);
  });

  test('reports locked objects', async () => {
    const store = memoryStore('local');
    const leftover = seedLeftover(store, OLD);
    seedBackup([store], { time: LATER });
    store.lock(leftover);
    expect(await sweep(store)).toMatchObject({ removed: [], kept: [{ key: leftover, reason: 'object lock' }] });
  });

  test('spares the data of a held backup, and puts back its manifest if a removal was killed halfway', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store], { time: OLD });
    seedBackup([store], { time: LATER });
    await holdBackup([store], manifest, 'audit', { tool: 'x', now: new Date(LATER), random: seededBytes(5), signal });
    const { body } = store.objects.get(keyOfManifest(manifest))!;
    store.objects.delete(keyOfManifest(manifest));
    expect(await sweep(store)).toMatchObject({ removed: [], restored: [manifest.id] });
    expect(store.objects.get(keyOfManifest(manifest))?.body).toEqual(body);

    // Holds written by earlier releases do not contain the manifest.
    const other = seedBackup([store], { time: '2026-11-22T08:30:00.000Z' });
    store.objects.delete(keyOfManifest(other));
    seedCheck([store], { id: other.id, kind: 'hold', time: LATER });
    expect(await sweep(store)).toMatchObject({ removed: [], restored: [] });
    seedCheck([store], { id: other.id, kind: 'release', time: '2026-11-22T12:00:00.000Z' });
    expect((await sweep(store)).removed).toContain(keyOfData(other));
  });
});
