import { describe, expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO, type ManifestFields, sampleRestore } from '../../../test/support/backups/manifests.ts';
import { sampleSuccession } from '../../../test/support/backups/successions.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { RESTORE_LOST_WARNING } from '../../format/backup-warnings.ts';
import { findBackup } from '../find.ts';
import { readCatalog } from '../load.ts';
import { requireLatestWithData } from './emptied.ts';
import { mismatchOf } from './mismatch.ts';
import { pendingRestoredDataOf } from './restored-data.ts';

const { signal } = new AbortController();

function storeWith(fields: ManifestFields, earlierFields: ManifestFields = {}) {
  const store = memoryStore('local');
  const earlier = seedBackup([store], { keyCount: 1000, revision: '9000', ...earlierFields });
  const later = seedBackup([store], { time: '2026-11-22T11:00:00.000Z', lineage: GENERATION_TWO, ...fields });
  const find = async (reference: string) => findBackup(await readCatalog([store], 'prod', { signal }), reference).id;
  return { store, earlier, later, find };
}

test.each([
  ['is empty', { keyCount: 2, revision: '13' }],
  ['has few keys, but has passed the old revision', { keyCount: 40, revision: '20000' }],
  ['was refilled in part by its clients', { keyCount: 700, revision: '800' }],
])('`latest` is refused for a new cluster that %s, until it is accepted', async (_, fields) => {
  const { store, earlier, later, find } = storeWith(fields);
  await expect(find('latest')).rejects.toThrow(
    `${later.id} of ${later.time} has ${fields.keyCount} keys, but the earlier backup ${earlier.id} of ${earlier.time} has 1000 keys`,
  );
  expect([await find(later.id), await find('2026-11-23')]).toEqual([later.id, earlier.id]);
  seedAcceptance([store]);
  expect(await find('latest')).toBe(later.id);
});

test.each([
  ['restored from an older snapshot', { keyCount: 800, revision: '7000' }],
  ['loaded with the same keys', { keyCount: 990, revision: '991' }],
])('a cluster that was %s is `latest`, although it is not accepted', async (_, fields) => {
  const { later, find } = storeWith(fields);
  expect(await find('latest')).toBe(later.id);
});

test('the disk of an emptied cluster is not taken for a survivor, even if it has the highest revision', async () => {
  const { store, later } = storeWith({ keyCount: 40, revision: '20000' });
  const catalog = await readCatalog([store], 'prod', { signal });
  const planFrom = (revision: string) => () => requireLatestWithData(catalog, { clusterId: later.clusterId, revision });
  expect(planFrom('20005')).toThrow('lost its data');
  expect(planFrom('9005')).not.toThrow();
});

test('a cluster that has kept its revisions is compared first, because its leases may just have expired', async () => {
  const { store, earlier, later, find } = storeWith({ keyCount: 40, revision: '1000009000' });
  const catalog = await readCatalog([store], 'prod', { signal });
  const advice = expect.stringMatching(`diff ${earlier.id} ${later.id}.*leases.*gives up all later writes.*${earlier.id}.*accept-cluster`);
  expect(mismatchOf(catalog, catalog.generations.at(-1)!)).toMatchObject({
    kind: 'emptied',
    message: expect.not.stringContaining('GONE'),
    remedy: advice,
  });
  await expect(find('latest')).rejects.toMatchObject({ code: 'refused', hint: advice });
});

test('leases explain no loss if no client had one', async () => {
  const { find } = storeWith({ keyCount: 40, revision: '20000' }, { leases: 0 });
  await expect(find('latest')).rejects.toMatchObject({ code: 'refused', hint: expect.not.stringContaining('leases') });
});

test('a cluster that has started empty stays GONE after its clients have passed the old revision', async () => {
  const { store } = storeWith({ keyCount: 2, revision: '13' }, { leases: 5 });
  seedBackup([store], { time: '2026-11-22T12:00:00.000Z', lineage: GENERATION_TWO, keyCount: 40, revision: '20000' });
  const catalog = await readCatalog([store], 'prod', { signal });
  expect(mismatchOf(catalog, catalog.generations.at(-1)!)?.message).toContain('IS GONE');
});

describe('after a restore', () => {
  const clusterId = 'b0c4e1f2a3d4c5b6';
  const time = '2026-11-22T12:00:00.000Z';
  const warnings = [{ code: RESTORE_LOST_WARNING, message: 'gone' }];

  function restoredStore(command: 'restore' | 'recover') {
    const store = memoryStore('local');
    const source = seedBackup([store], { revision: '41' });
    seedBackup([store], { time: '2026-11-22T11:00:00.000Z', revision: '50' });
    const origin = { backup: source.id, cluster: 'prod', lineage: GENERATION_ONE, databaseSha256: 'b'.repeat(64) };
    const restore = sampleRestore({ clusterId, source: origin });
    const recovered = { kind: 'backup', revision: '41', backup: source.id };
    const succession = sampleSuccession({ predecessor: source.clusterId, successor: clusterId, time, source: recovered, revision: '41' });
    if (command === 'recover') seedAcceptance([store], { kind: 'succession', clusterId, time, succession });
    seedAcceptance([store], { kind: 'restore', clusterId, time, ...(command === 'restore' && { restore }) });
    const backUp = (hour: number, fields: ManifestFields) =>
      seedBackup([store], { time: `2026-11-22T${hour}:00:00.000Z`, lineage: GENERATION_TWO, clusterId, ...fields });
    return { store, source, restore, backUp, read: () => readCatalog([store], 'prod', { signal }) };
  }

  test.each(['restore', 'recover'] as const)(
    'a generation without the data of its %s stays emptied however many keys it gets, and leads back to the same backup',
    async (command) => {
      const { store, source, backUp, read } = restoredStore(command);
      expect(pendingRestoredDataOf(await read(), clusterId)).toMatchObject({ sourceId: source.id, sourceRevision: 41n });
      backUp(13, { revision: '5', warnings });
      backUp(14, { revision: '5000', keyCount: 5000 });
      const catalog = await read();
      expect(catalog.backups.map(({ emptiedAfter }) => emptiedAfter)).toEqual([undefined, undefined, source.id, source.id]);
      expect(catalog.generations.at(-1)?.state).toBe('unaccepted');

      seedAcceptance([store], { clusterId, time: '2026-11-22T15:00:00.000Z' });
      expect((await read()).backups.at(-1)?.emptiedAfter).toBeUndefined();
    },
  );

  test('a second restore right after the emptied backup does not accept it', async () => {
    const { store, restore, backUp, read } = restoredStore('restore');
    backUp(13, { revision: '5', warnings });
    seedAcceptance([store], { kind: 'restore', clusterId, time: '2026-11-22T13:01:00.000Z', restore });
    expect((await read()).generations.at(-1)?.state).toBe('unaccepted');
  });

  test('key counts decide nothing', async () => {
    const { backUp, read } = restoredStore('restore');
    backUp(13, { keyCount: 1, empty: true });
    expect((await read()).backups.at(-1)?.emptiedAfter).toBeUndefined();
  });

  test('of two restores with one token, either may have been started', async () => {
    const { store, restore, read } = restoredStore('restore');
    const later = { ...restore, revision: '2000000041' };
    seedAcceptance([store], { kind: 'restore', clusterId, time: '2026-11-22T12:30:00.000Z', restore: later });
    expect(pendingRestoredDataOf(await read(), clusterId)?.revision).toBe(BigInt(restore.revision));
  });
});
