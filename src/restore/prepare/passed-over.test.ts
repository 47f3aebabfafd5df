import { expect, test } from 'vitest';
import { keyOfManifest, seedBackup } from '../../../test/support/backups/backups.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import { chooseBackup } from '../choose-backup.ts';
import { flawedBackupNotes, passedOverNotes, unlistedWarnings } from './passed-over.ts';

test('a restore names newer backups and changes, except those that its choice has explained', async () => {
  const store = memoryStore('local');
  const oldest = seedBackup([store]);
  const good = seedBackup([store], { time: '2026-11-22T11:00:00.000Z' });
  const suspect = seedBackup([store], { time: '2026-11-22T12:00:00.000Z', suspect: 'an alarm' });
  const catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  const choose = (reference: string) => chooseBackup(catalog, { reference }, new Date(0));

  expect(passedOverNotes(catalog, { ...choose(oldest.id), laterPoint: '50' })).toEqual(
    [good.id, suspect.id, '--revision 50'].map((text) => expect.stringContaining(text)),
  );
  expect(passedOverNotes(catalog, choose('latest'))).toEqual([]);
  expect(flawedBackupNotes(catalog, Date.parse(good.time))).toEqual([`${suspect.id} is newer, but it is suspect: an alarm`]);
  expect(flawedBackupNotes(catalog, Date.parse(suspect.time))).toEqual([]);
});

test('a newer snapshot without a manifest, or with an unreadable one, gets a warning', async () => {
  const store = memoryStore('local');
  const warningsAfter = async (time: string | undefined): Promise<string[]> => {
    const catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
    return unlistedWarnings({ catalog, stores: [store] }, time === undefined ? undefined : Date.parse(time));
  };
  const listed = seedBackup([store]);
  const bare = seedBackup([store], { time: '2026-11-22T11:00:00.000Z' });
  store.objects.delete(keyOfManifest(bare));
  expect(await warningsAfter(listed.time)).toEqual([expect.stringContaining(`verify ${store.location}/prod/${bare.id}.db.zst`)]);
  expect(await warningsAfter(undefined)).toEqual([expect.stringContaining(`${bare.id} is in the store, but it has no manifest`)]);
  expect(await warningsAfter('2026-11-22T12:00:00.000Z')).toEqual([]);

  const unreadable = seedBackup([store], { time: '2026-11-22T13:00:00.000Z' });
  store.objects.set(keyOfManifest(unreadable), { body: Buffer.from('{'), modified: new Date(0) });
  expect(await warningsAfter(listed.time)).toEqual([expect.stringContaining(`${unreadable.id} is newer, but its manifest cannot be read`)]);
});
