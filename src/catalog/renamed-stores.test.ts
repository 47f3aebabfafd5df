import { describe, expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { withoutEvidence } from '../../test/support/backups/clearance.ts';
import { clusterConfig, daemonConfig } from '../../test/support/daemon-fakes.ts';
import { type MemoryStore, memoryStore } from '../../test/support/stores/memory-store.ts';
import { keepsFiles } from '../backup/cleanup/verdicts.ts';
import { pendingCopiesFor } from '../backup/transfer/missing.ts';
import { filesKey } from '../format/object-keys.ts';
import { filesOnlyStoresOf } from './host-files.ts';
import { readCatalog } from './load.ts';
import { sweepCluster } from './removal/sweep.ts';
import { withRenamedStores } from './renamed-stores.ts';

const { signal } = new AbortController();
const at = (hour: number): string => `2026-11-22T${hour}:00:00.000Z`;
const NAMED = { stores: ['disk', 'offsite'], keyCount: 1 };
const retention = { ...clusterConfig().retention, keepLast: 10 };

async function read(...stores: MemoryStore[]) {
  const names = stores.map(({ name }) => name);
  return withRenamedStores(await readCatalog(stores, 'prod', { signal }), { all: names, targets: names });
}

test('a copy that a renamed store lacks is reported and copied', async () => {
  const [nas, offsite] = [memoryStore('nas'), memoryStore('offsite')];
  seedBackup([nas, offsite], { ...NAMED, time: at(10) });
  const { id } = seedBackup([offsite], { ...NAMED, time: at(11) });
  const catalog = await read(nas, offsite);
  expect(catalog.backups.map(({ state }) => state)).toEqual(['complete', 'partial']);
  expect(pendingCopiesFor(catalog, 'nas', retention)).toMatchObject([{ id }]);
});

test('a store that replaces another gets no old backups unasked', async () => {
  const [nas, offsite] = [memoryStore('nas'), memoryStore('offsite')];
  seedBackup([offsite], { ...NAMED, time: at(10) });
  expect(pendingCopiesFor(await read(nas, offsite), 'nas', retention)).toEqual([]);
  // It has one copy, but it was once configured beside the old store.
  seedBackup([nas, offsite], { ...NAMED, time: at(11) });
  seedBackup([nas, offsite], { stores: ['disk', 'offsite', 'nas'], time: at(12) });
  expect(pendingCopiesFor(await read(nas, offsite), 'nas', retention)).toEqual([]);
});

describe('host files that went only to the store disk', () => {
  const files = {
    host: 'n1',
    paths: ['/etc/kubernetes'],
    count: 1,
    plainBytes: 9,
    bytes: 4,
    crc32: '00000000',
    sha256: '0'.repeat(64),
    stores: ['disk'],
  };

  function seed(holders: MemoryStore[], withFiles: MemoryStore[], hour: number, fields = {}) {
    const manifest = seedBackup(holders, { ...NAMED, time: at(hour), files, ...fields });
    for (const { objects } of withFiles)
      objects.set(filesKey('prod', manifest.id), { body: Buffer.alloc(4), modified: new Date(at(hour)) });
    return manifest;
  }

  test.each([
    ['nas', 'offsite'],
    ['offsite', 'disk'],
  ])('stay after it is renamed to %s, while %s keeps their backup', async (diskName, otherName) => {
    const [disk, other] = [memoryStore(diskName), memoryStore(otherName)];
    seed([other], [disk], 10);
    seed([disk, other], [disk], 11);
    const catalog = await read(disk, other);
    expect(keepsFiles(catalog.backups[1]!, diskName, { ...retention, stores: { [diskName]: retention, [otherName]: retention } })).toBe(
      true,
    );
    const options = { clearance: withoutEvidence(catalog), stores: [disk, other], graceMs: 0, now: new Date(at(23)), signal };
    expect((await sweepCluster(disk, options)).removed).toEqual([]);
  });

  test('are still reported as missing or damaged after a rename', async () => {
    const nas = memoryStore('nas');
    seed([nas], [nas], 10);
    seed([nas], [], 11);
    const { id } = seed([nas], [nas], 12);
    seedCheck([nas], { kind: 'verify', id, time: at(13), store: 'disk', level: 'stored', outcome: 'ok', files: 'failed' });
    expect((await read(nas)).backups.map(({ copies }) => copies[0]!.files)).toEqual(['present', 'missing', 'missing']);
  });

  test('are looked for in the renamed store if that holds no backups', () => {
    const manifest = seed([], [], 10, { stores: ['offsite'] });
    const cluster = clusterConfig({ backup: { stores: ['offsite'], filesStores: ['vault'] } });
    expect(filesOnlyStoresOf(manifest, daemonConfig('/state', [cluster], { stores: {} }))).toEqual(['vault']);
  });
});
