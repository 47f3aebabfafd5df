import { expect, test } from 'vitest';
import { keyOfManifest, seedBackup } from '../../../test/support/backups/backups.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/read.ts';
import { chooseBackup } from '../choose-backup.ts';
import { passedOverNotes } from './passed-over.ts';

test('a restore names newer backups, changes and unreadable manifests, except those that its choice has explained', async () => {
  const store = memoryStore('local');
  const oldest = seedBackup([store]);
  const good = seedBackup([store], { time: '2026-11-22T11:00:00.000Z' });
  const suspect = seedBackup([store], { time: '2026-11-22T12:00:00.000Z', suspect: 'an alarm' });
  const unreadable = seedBackup([store], { time: '2026-11-22T13:00:00.000Z' });
  store.objects.set(keyOfManifest(unreadable), { body: Buffer.from('{'), modified: new Date(0) });
  const catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  const choose = (reference: string) => chooseBackup(catalog, { reference }, new Date(0));

  expect(passedOverNotes(catalog, { ...choose(oldest.id), laterPoint: '50' })).toEqual(
    [good.id, suspect.id, '--revision 50', unreadable.id].map((text) => expect.stringContaining(text)),
  );
  expect(passedOverNotes(catalog, choose('latest'))).toEqual([expect.stringContaining(unreadable.id)]);
});
