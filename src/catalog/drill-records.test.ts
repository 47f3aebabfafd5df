import { describe, expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { withoutEvidence } from '../../test/support/backups/clearance.ts';
import { type MemoryStore, memoryStore } from '../../test/support/stores/memory-store.ts';
import type { Store } from '../store/types.ts';
import { drillsOn, failedDrill } from '../verify/drill-summary.ts';
import { readCatalog } from './load.ts';
import { removeBackup } from './removal/remove.ts';
import { sweepCluster } from './removal/sweep.ts';
import { readStoreIdentity } from './store-identity.ts';

const { signal } = new AbortController();
const at = (hour: number): string => `2026-11-22T${hour}:00:00.000Z`;
const read = (...stores: Store[]) => readCatalog(stores, 'prod', { signal });

function drilledStores() {
  const disk = { ...memoryStore('disk'), location: '/srv/backups', identifyDirectory: async () => ({ inode: '7', born: '1' }) };
  const offsite = { ...memoryStore('offsite'), location: 's3://bucket' };
  const { id } = seedBackup([disk, offsite], { time: at(10) });
  let hour = 11;
  async function drill(store: Store, outcome: 'ok' | 'failed' | 'inconclusive', holders: MemoryStore[] = [disk, offsite]) {
    const source = await readStoreIdentity(store, 'prod', signal);
    return seedCheck(holders, { kind: 'drill', id, time: at(hour++), store: store.name, source, outcome });
  }
  return { id, disk, offsite, drill };
}

async function credited(...stores: Store[]): Promise<string[]> {
  const catalog = await read(...stores);
  return stores.map(({ name }) => name).filter((name) => drillsOn(catalog, name).sound !== undefined);
}

describe('a successful drill', () => {
  test('counts for a bucket that another host calls s3', async () => {
    const { disk, offsite, drill } = drilledStores();
    await drill({ ...offsite, name: 's3' }, 'ok', [offsite]);
    expect(await credited(disk, offsite)).toEqual(['offsite']);
  });

  test('counts for a share that another host has mounted elsewhere', async () => {
    const { disk, offsite, drill } = drilledStores();
    await drill({ ...disk, name: 'local', location: '/mnt/nas', identifyDirectory: async () => ({ inode: '7' }) }, 'ok', [disk]);
    expect(await credited(disk, offsite)).toEqual(['disk']);
  });

  test('follows its store when two stores swap their names', async () => {
    const { disk, offsite, drill } = drilledStores();
    await drill(disk, 'ok');
    expect(await credited({ ...disk, name: 'offsite' }, { ...offsite, name: 'disk' })).toEqual(['offsite']);
    expect(await credited({ ...offsite, name: 'disk' })).toEqual([]);
  });

  test('does not count for a copy of the store with the same name and inode number', async () => {
    const { disk, drill } = drilledStores();
    await drill(disk, 'ok');
    expect(await credited({ ...disk, location: '/mirror', identifyDirectory: async () => ({ inode: '7', born: '2' }) })).toEqual([]);
  });

  test('counts for a store that has rejected the record', async () => {
    const { disk, offsite, drill } = drilledStores();
    await drill(offsite, 'ok', [disk]);
    expect(await credited(disk, offsite)).toEqual(['offsite']);
  });
});

test('a failed drill of 1.7.0 follows a renamed store, and does not fall to the store that is left', async () => {
  const { id, disk, offsite } = drilledStores();
  seedCheck([disk, offsite], { kind: 'drill', id, time: at(11), store: 'disk', outcome: 'failed' });
  expect(failedDrill(drillsOn(await read(offsite, { ...disk, name: 'nas' }), 'nas'))).toMatchObject({ id });
  expect(failedDrill(drillsOn(await read(offsite), 'offsite'))).toBeUndefined();
});

describe('a failure that a later drill has ended', () => {
  test('does not return when the store moves', async () => {
    const { disk, drill } = drilledStores();
    const moved = { ...disk, location: '/srv/moved', identifyDirectory: async () => ({ inode: '8' }) };
    await drill(disk, 'failed');
    expect(failedDrill(drillsOn(await read(moved), 'disk'))).toBeDefined();
    await drill({ ...disk, name: 'local' }, 'ok');
    expect(failedDrill(drillsOn(await read(moved), 'disk'))).toBeUndefined();
  });

  test('does not return under another name if 1.7.0 has recorded both', async () => {
    const { id, disk, offsite } = drilledStores();
    seedCheck([disk, offsite], { kind: 'drill', id, time: at(11), store: 'disk', outcome: 'failed' });
    seedCheck([disk, offsite], { kind: 'drill', id, time: at(12), store: 'disk', outcome: 'ok' });
    expect(failedDrill(drillsOn(await read(offsite, { ...disk, name: 'nas' }), 'nas'))).toBeUndefined();
  });
});

test('the newest success of each store and the failures after it outlive their backup, until a drill succeeds', async () => {
  const { id, disk, offsite, drill } = drilledStores();
  const stores = [disk, offsite];
  const newer = seedBackup(stores, { time: at(20) }).id;
  await drill(disk, 'ok');
  await drill(disk, 'failed');
  const lasting = [await drill(offsite, 'ok'), await drill(disk, 'ok'), await drill(disk, 'failed')];
  await drill(disk, 'inconclusive');
  const left = () => [...disk.objects.keys()].filter((key) => key.includes(id));
  const sweep = async () =>
    sweepCluster(disk, { clearance: withoutEvidence(await read(...stores)), stores, graceMs: 0, now: new Date(at(23)), signal });

  const clearance = withoutEvidence(await read(...stores));
  for (const store of stores) await removeBackup(store, { cluster: 'prod', id, clearance, stores, newer, signal });
  await sweep();
  expect(left()).toEqual(lasting);
  expect(drillsOn(await read(...stores), 'disk')).toMatchObject({ sound: { id }, failed: { id } });

  const success = await drill(disk, 'ok');
  await sweep();
  expect(left()).toEqual([lasting[0], success]);
});
