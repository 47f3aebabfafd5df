import { expect, test } from 'vitest';
import { keyOfData, keyOfManifest, seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { seededBytes } from '../../../test/support/backups/manifests.ts';
import { manualClock } from '../../../test/support/manual-clock.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { encodeManifest } from '../../format/manifest.ts';
import { holdBackup } from './hold.ts';
import { readCatalog } from '../load.ts';

const { signal } = new AbortController();
const context = { tool: 'test', now: new Date('2026-11-22T11:00:00.000Z'), random: seededBytes(3), signal };

test('a hold fails if the backup was removed before the hold was written', async () => {
  const store = memoryStore('local');
  const manifest = seedBackup([store]);
  store.objects.delete(keyOfManifest(manifest));
  const removal = setTimeout(() => store.objects.delete(keyOfData(manifest)), 20);
  await expect(holdBackup([store], manifest, '', context)).rejects.toThrow(`${manifest.id} was removed from local`);
  clearTimeout(removal);
});

test('a hold waits for a removal that puts the manifest back', async () => {
  manualClock();
  const store = memoryStore('local');
  const manifest = seedBackup([store]);
  store.objects.delete(keyOfManifest(manifest));
  setTimeout(() => store.objects.set(keyOfManifest(manifest), { body: encodeManifest(manifest), modified: new Date() }), 20);
  expect(await holdBackup([store], manifest, '', { ...context, timeoutMs: 500 })).toMatchObject([{ error: undefined }]);
});

test('a hold fails if one removal puts the manifest back, and another one then deletes the data', async () => {
  const store = memoryStore('local');
  const manifest = seedBackup([store]);
  const { put } = store;
  store.put = (key, body, options) => {
    store.objects.set(keyOfManifest(manifest), { body: encodeManifest(manifest), modified: store.now });
    setTimeout(() => store.objects.delete(keyOfData(manifest)), 20);
    return put(key, body, options);
  };
  await expect(holdBackup([store], manifest, '', { ...context, timeoutMs: 500 })).rejects.toThrow(`${manifest.id} was removed from local`);
});

test('a hold does not claim to have saved the data if only the host files are left', async () => {
  const store = memoryStore('local');
  const manifest = seedBackup([]);
  store.objects.set(`prod/${manifest.id}.files.tar.zst.age`, { body: Buffer.from('x'), modified: store.now });
  await expect(holdBackup([store], manifest, '', { ...context, timeoutMs: 500 })).rejects.toThrow(`${manifest.id} was removed from local`);
});

test('a hold counts even if an earlier release came from a host whose clock is ahead', async () => {
  const store = memoryStore('local');
  const manifest = seedBackup([store]);
  seedCheck([store], { id: manifest.id, kind: 'release', time: '2026-12-24T11:00:00.000Z' });
  await holdBackup([store], manifest, 'audit', context);
  expect((await readCatalog([store], 'prod', { signal })).backups[0]!.held).toBe('audit');
});
