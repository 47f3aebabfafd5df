import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { clearanceToDelete } from '../../../test/support/backups/clearance.ts';
import { keyOfData, seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { withOwner } from '../../catalog/generations/owner.ts';
import { readCatalog } from '../../catalog/load.ts';
import { removeBackup } from '../../catalog/removal/remove.ts';
import { StoreFull } from '../../disk/free-space.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { freeUpSpace } from './free-space.ts';

const directory = mkdtempSync(join(tmpdir(), 'make-room-'));
afterAll(() => rmSync(directory, { recursive: true }));

const MIB = 2 ** 20;
const data = Buffer.alloc(5, 1);
const sha256 = createHash('sha256').update(data).digest('hex');
const stored = { bytes: 5, sha256, crc32: '0123abcd', compression: 'zstd-seekable', encryption: 'age' } as const;

/** Creates four backups of one MiB each on a disk that holds exactly four. */
async function fullDisk(keepLast: number) {
  const store = memoryStore('disk');
  const ids = ['18', '19', '20', '21'].map(
    (day) => seedBackup([store], { time: `2026-11-${day}T10:00:00.000Z`, stores: ['disk'], stored }).id,
  );
  const free = (): number =>
    (4 - ids.filter((id) => [...store.objects.keys()].some((key) => key.startsWith(`prod/${id}.db`))).length) * MIB;
  store.check = async (needed) => {
    if (free() < needed) throw new StoreFull('full', needed - free(), { hint: '' });
  };
  const cluster = clusterConfig({ retention: { ...clusterConfig().retention, keepLast } });
  const context = {
    config: daemonConfig(directory, [cluster]),
    signal: new AbortController().signal,
    logger: silentLogger,
    progress: () => {},
    now: () => new Date('2026-11-22T12:00:00.000Z'),
  };
  const freeUp = async (neededBytes: number, afterListing?: () => Promise<unknown>): Promise<void> => {
    const full = await store.check(neededBytes, context).catch((error: unknown) => error as StoreFull);
    const catalog = await readCatalog([store], 'prod', context);
    await afterListing?.();
    await freeUpSpace(store, full!, { stores: [store], catalog, cluster, neededBytes, context });
  };
  return { store, ids, make: freeUp, cluster, context };
}

function left(store: MemoryStore, ids: readonly string[]): number[] {
  return ids.flatMap((id, index) => ([...store.objects.keys()].some((key) => key.startsWith(`prod/${id}.r`)) ? [index] : []));
}

test('the oldest backups that retention allows are removed from a full store until the next backup fits', async () => {
  const { store, ids, make: freeUp } = await fullDisk(1);
  await freeUp(2 * MIB);
  expect(left(store, ids)).toEqual([2, 3]);
});

test.each([1, 3])('space that another prune has freed since the listing counts, with keepLast %i', async (keepLast) => {
  const { store, ids, make: freeUp } = await fullDisk(keepLast);
  const { signal } = new AbortController();
  const clearance = await clearanceToDelete(ids[0]!);
  await freeUp(MIB, () => removeBackup(store, { cluster: 'prod', id: ids[0]!, clearance, stores: [store], newer: undefined, signal }));
  expect(left(store, ids)).toEqual([1, 2, 3]);
});

test('backups that retention keeps are never removed, and the error reports how much space is missing', async () => {
  const { store, ids, make: freeUp } = await fullDisk(3);
  await expect(freeUp(3 * MIB)).rejects.toMatchObject({
    code: 'disk-full',
    message: expect.stringContaining('another 2.00 MiB is needed, and the retention rules keep all remaining backups'),
    hint: expect.stringContaining('one more backup'),
  });
  expect(left(store, ids)).toEqual([1, 2, 3]);
  const held = await fullDisk(1);
  seedCheck([held.store], { id: held.ids[0]!, kind: 'hold' });
  await held.make(MIB);
  expect(left(held.store, held.ids)).toEqual([0, 2, 3]);
});

test('a rebuilt cluster that is not accepted names the backups of its predecessor as the cause, and not the rules', async () => {
  const { store, ids, cluster, context } = await fullDisk(1);
  seedBackup([store], { time: '2026-11-22T10:00:00.000Z', lineage: GENERATION_TWO, clusterId: 'abc', clusterIdAtEnd: 'abc', stored });
  const catalog = withOwner(await readCatalog([store], 'prod', context), GENERATION_TWO);
  const request = { stores: [store], catalog, cluster, neededBytes: MIB, context };
  await expect(freeUpSpace(store, new StoreFull('full', MIB), request)).rejects.toMatchObject({
    code: 'disk-full',
    message: expect.stringMatching(/the backups of an earlier or another cluster of this name are kept$/),
    hint: expect.stringMatching(/^enlarge the disk or the quota\. If the cluster has lost its data, `etcd-warden doctor`[^`]+$/),
  });
  expect(left(store, ids)).toEqual([0, 1, 2, 3]);
});

test('nothing is removed if the newest verified backup cannot be re-verified', async () => {
  const { store, ids, make: freeUp } = await fullDisk(1);
  const newest = (await readCatalog([store], 'prod', { signal: new AbortController().signal })).backups.at(-1)!;
  store.objects.set(keyOfData(newest.manifest), { body: Buffer.alloc(5, 2), modified: store.now });
  await expect(freeUp(MIB)).rejects.toMatchObject({
    code: 'disk-full',
    message: expect.stringContaining(`nothing was removed, because the newest verified backup ${newest.id} could not be re-verified`),
    hint: 'enlarge the disk or the quota',
  });
  expect(left(store, ids)).toEqual([0, 1, 2, 3]);
});
