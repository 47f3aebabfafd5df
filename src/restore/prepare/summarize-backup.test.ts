import { expect, test } from 'vitest';
import { keyOfData, seedBackup } from '../../../test/support/backups/backups.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import { WardenError } from '../../errors.ts';
import { suggestReadableBackup } from './summarize-backup.ts';

const { signal } = new AbortController();

test('for an archived backup, the hint names the newest backup that can be read', async () => {
  const stores = [memoryStore('cold'), memoryStore('warm')];
  const [cold, warm] = stores;
  const oldest = seedBackup(stores, { time: '2026-11-22T07:00:00.000Z' });
  const older = seedBackup(stores, { time: '2026-11-22T08:00:00.000Z' });
  const newer = seedBackup([cold!], { time: '2026-11-22T09:00:00.000Z' });
  const archived = new WardenError('object-frozen', 'it is archived', { hint: 'restore it from the archive tier' });
  const { backups } = await readCatalog(stores, 'prod', { signal });
  const newestFirst = backups.toReversed();
  cold!.fail('get', archived);
  expect(newestFirst.map(({ id }) => id)).toEqual([newer.id, older.id, oldest.id]);
  const withHint = await suggestReadableBackup(archived, newestFirst, stores, signal);
  expect(withHint).toMatchObject({ code: 'object-frozen', message: 'it is archived' });
  expect(withHint.hint).toContain(`can be read now is ${older.id}`);
  expect(withHint.hint).toContain('restore it from the archive tier');
  warm!.fail('get', archived, keyOfData(older));
  expect((await suggestReadableBackup(archived, newestFirst, stores, signal)).hint).toContain(oldest.id);
  expect(await suggestReadableBackup(archived, newestFirst, [cold!], signal)).toBe(archived);
});
