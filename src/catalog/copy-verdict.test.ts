import { expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { type MemoryStore, memoryStore } from '../../test/support/stores/memory-store.ts';
import { summarizeVerification } from '../verify/verification-plan.ts';
import { defectOf } from './choice.ts';
import { readCatalog } from './load.ts';

const { signal } = new AbortController();
const at = (hour: number): string => `2026-11-22T${hour}:00:00.000Z`;

/** A backup whose manifest names `disk` and `offsite`, in stores with these names. */
function backupIn(...names: string[]) {
  const stores = names.map((name) => memoryStore(name));
  const { id } = seedBackup(stores, { time: at(10), stores: ['disk', 'offsite'], keyCount: 1 });
  let hour = 11;
  const read = () => readCatalog(stores, 'prod', { signal });
  return {
    id,
    stores,
    read,
    record: (holders: MemoryStore[], outcome: string, store: string, more = {}) =>
      seedCheck(holders, { kind: 'verify', id, time: at(hour++), level: 'content', store, outcome: outcome as 'ok', ...more }),
    verified: async () => (await read()).backups[0]!.copies.filter(({ verified }) => verified).map(({ store }) => store),
  };
}

test.each([
  ['failed as disk', 'damaged'],
  ['failed as disk, ok as disk', 'complete'],
  ['failed as disk, ok as nas', 'complete'],
  ['failed as disk, ok as local', 'damaged'],
  ['failed as nas, ok as disk', 'damaged'],
  ['ok as nas, failed as local', 'damaged'],
  ['failed as disk, failed as local, ok as local', 'damaged'],
  ['failed as disk, inconclusive as nas', 'damaged'],
])('after "%s", the backup in the store nas is %s', async (history, state) => {
  const { stores, record, read } = backupIn('nas');
  for (const result of history.split(', ')) record(stores, ...(result.split(' as ') as [string, string]));
  expect((await read()).backups[0]!.state).toBe(state);
});

test('after two stores have swapped their names, the damage stays with the copy that has it', async () => {
  const { stores, record, verified } = backupIn('offsite', 'disk');
  record([stores[0]!], 'failed', 'disk');
  record([stores[1]!], 'ok', 'offsite');
  expect(await verified()).toEqual(['disk']);
});

test('a damaged copy in a renamed store makes the backup partial', async () => {
  const { stores, record, read } = backupIn('nas', 'offsite');
  record([stores[0]!], 'failed', 'disk');
  expect((await read()).backups[0]).toMatchObject({ state: 'partial', incompleteOn: ['nas'] });
});

test.each(['disk', 'local', 'offsite'])('a success that was synced to a mirror as %s does not clear its damage', async (name) => {
  const { stores, record, verified } = backupIn('disk', 'offsite');
  record([stores[1]!], 'failed', 'local');
  record(stores, 'ok', name);
  expect(await verified()).toEqual(['disk']);
});

test('a failure that was synced to a mirror counts until the daemon has read the mirror', async () => {
  const { id, stores, record, read, verified } = backupIn('disk', 'offsite');
  seedBackup(stores, { time: at(20) });
  const policy = { everyMs: 1e10, intervalMs: 1 };
  const due = async () =>
    summarizeVerification(await read(), ['disk', 'offsite'], policy, Date.parse(at(21))).due.filter((each) => each.id === id);
  record(stores, 'failed', 'disk');
  expect(await verified()).toEqual([]);
  expect(await due()).toEqual([{ id, store: 'offsite' }]);
  record([stores[1]!], 'ok', 'offsite');
  expect(await verified()).toEqual(['offsite']);
  expect(await due()).toEqual([]);
});

test('a restore that skips a backup says if the failure may have been synced', async () => {
  const { stores, record, read } = backupIn('mirror');
  const defect = async () => defectOf((await read()).backups[0]!);
  record(stores, 'failed', 'disk');
  expect(await defect()).toMatch(/in a store named disk .* verify this copy/);
  record(stores, 'failed', 'mirror');
  expect(await defect()).toBe('its verification failed');
});

test('a signature list is no verdict', async () => {
  const { stores, record, read } = backupIn('nas');
  record(stores, 'inconclusive', 'nas', { objects: ['0'.repeat(64)] });
  expect((await read()).backups[0]!.copies).toMatchObject([{ check: undefined, verified: true }]);
});
