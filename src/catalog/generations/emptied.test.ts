import { expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO, type ManifestFields } from '../../../test/support/backups/manifests.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { findBackup } from '../find.ts';
import { readCatalog } from '../read.ts';
import { requireLatestWithData } from './emptied.ts';
import { mismatchOf } from './mismatch.ts';

const { signal } = new AbortController();

function storeWith(fields: ManifestFields) {
  const store = memoryStore('local');
  const earlier = seedBackup([store], { keyCount: 1000, revision: '9000' });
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
