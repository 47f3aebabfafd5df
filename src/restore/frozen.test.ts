import { expect, test } from 'vitest';
import { keyOfData, seedBackup } from '../../test/support/backups.ts';
import { memoryStore } from '../../test/support/memory-store.ts';
import { readCatalog } from '../catalog/read.ts';
import { WardenError } from '../errors.ts';
import { withReadable } from './frozen.ts';

const { signal } = new AbortController();

test('for an archived backup, the hint names the newest backup that can be read', async () => {
  const stores = [memoryStore('cold'), memoryStore('warm')];
  const [cold, warm] = stores;
  const oldest = seedBackup(stores, { time: '2026-11-22T07:00:00.000Z' });
  const older = seedBackup(stores, { time: '2026-11-22T08:00:00.000Z' });
  const newer = seedBackup([cold!], { time: '2026-11-22T09:00:00.000Z' });
  const frozen = new WardenError('object-frozen', 'it is archived', { hint: 'restore it from the archive tier' });
  const { backups } = await readCatalog(stores, 'prod', { signal });
  const newestFirst = backups.toReversed();
  cold!.fail('get', frozen);
  expect(newestFirst.map(({ id }) => id)).toEqual([newer.id, older.id, oldest.id]);
  const named = await withReadable(frozen, newestFirst, stores, signal);
  expect(named).toMatchObject({ code: 'object-frozen', message: 'it is archived' });
  expect(named.hint).toContain(`can be read now is ${older.id}`);
  expect(named.hint).toContain('restore it from the archive tier');
  warm!.fail('get', frozen, keyOfData(older));
  expect((await withReadable(frozen, newestFirst, stores, signal)).hint).toContain(oldest.id);
  expect(await withReadable(frozen, newestFirst, [cold!], signal)).toBe(frozen);
});
