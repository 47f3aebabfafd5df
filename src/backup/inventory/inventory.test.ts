import { describe, expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { pendingCopiesFor } from '../transfer/missing.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { RetentionConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { inventoryOf } from './inventory.ts';

const signal = new AbortController().signal;
const now = new Date('2026-11-22T12:00:00.000Z');
const keepAll: RetentionConfig = {
  keepLast: 0,
  keepHourly: 0,
  keepDaily: 0,
  keepWeekly: 0,
  keepMonthly: 0,
  keepYearly: 0,
  keepWithinMs: 0,
  timeZone: 'UTC',
  maxRemovals: 10,
};

async function readInventory(stores: readonly MemoryStore[], policy = keepAll): Promise<ReturnType<typeof inventoryOf>> {
  return inventoryOf(
    await readCatalog(stores, 'prod', { signal }),
    stores.map(({ name }) => name),
    { policy, now },
  );
}

describe('the inventory', () => {
  test('counts a backup as complete although its store has a different name in this configuration', async () => {
    const { id } = seedBackup([memoryStore('local')], { stores: ['local'] });
    const disk = memoryStore('disk');
    expect(seedBackup([disk], { stores: ['local'] }).id).toBe(id);
    expect(await readInventory([disk])).toMatchObject({ newestComplete: { id } });
  });

  test('lists proved and unproved backups, and members with different data', async () => {
    const local = memoryStore('local');
    const proof = { revision: '41', compactRevision: '12', hash: 7, members: ['m2'] };
    seedBackup([local], { time: '2026-11-22T08:00:00.000Z', proof, disagreement: { members: ['m3'], reason: 'm3 differs' } });
    seedBackup([local], { time: '2026-11-22T09:00:00.000Z', unproved: { code: 'disabled', reason: 'why' } });
    const wanting = seedBackup([local], { time: '2026-11-22T10:00:00.000Z', unproved: { code: 'timeout', reason: 'why' } });
    const before = await readInventory([local]);
    expect(before.proof).toEqual({
      newestProvedMs: Date.parse('2026-11-22T08:00:00.000Z'),
      wanting: [{ id: wanting.id, code: 'timeout' }],
      disagreement: { members: ['m3'], reason: 'm3 differs' },
    });
    seedCheck([local], { id: wanting.id, kind: 'verify', level: 'proved', outcome: 'ok', proof });
    expect((await readInventory([local])).proof).toMatchObject({ newestProvedMs: Date.parse('2026-11-22T10:00:00.000Z'), wanting: [] });
    // A proof no longer counts once the stored bytes are damaged.
    seedCheck([local], { id: wanting.id, kind: 'verify', level: 'stored', outcome: 'failed', time: '2026-11-23T10:00:00.000Z' });
    expect((await readInventory([local])).proof).toMatchObject({ newestProvedMs: Date.parse('2026-11-22T08:00:00.000Z') });
  });

  test('names backups that no trusted key has signed', async () => {
    const local = memoryStore('local');
    const { id } = seedBackup([local]);
    const catalog = await readCatalog([local], 'prod', { signal, trust: { keys: new Set(['a key']), except: [] } });
    expect(inventoryOf(catalog, ['local'], { policy: keepAll, now })).toMatchObject({ newest: undefined, unsigned: [id] });
    expect(await readInventory([local])).not.toHaveProperty('unsigned');
  });

  test('finds nothing in an empty store', async () => {
    expect(await readInventory([memoryStore('local')])).toMatchObject({
      backups: { complete: 0, partial: 0, damaged: 0 },
      newest: undefined,
      newestComplete: undefined,
      unaccepted: undefined,
    });
  });

  test('distinguishes the newest backup from the newest complete one', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const old = seedBackup([a, b], { time: '2026-11-22T09:00:00.000Z' });
    const newer = seedBackup([a], { time: '2026-11-22T10:00:00.000Z', stores: ['a', 'b'] });
    expect(await readInventory([a, b])).toMatchObject({
      backups: { complete: 1, partial: 1 },
      newest: { id: newer.id },
      newestComplete: { id: old.id },
      stores: [
        { store: 'a', missing: 0 },
        { store: 'b', missing: 1, newestVerifiedMs: Date.parse(old.time) },
      ],
    });
  });

  test('does not count a copy whose check failed', async () => {
    const a = memoryStore('a');
    const { id } = seedBackup([a]);
    seedCheck([a], { id, kind: 'verify', store: 'a', outcome: 'failed' });
    expect(await readInventory([a])).toMatchObject({ newestComplete: undefined, stores: [{ newestVerifiedMs: undefined }] });
  });

  test('counts backups and bytes in each store, and reports the oldest backup and the start of unbroken coverage', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const times = ['04:00', '08:00', '09:00', '10:00'].map((time) => `2026-11-22T${time}:00.000Z`);
    for (const time of times) seedBackup([a, b], { time });
    seedBackup([a], { time: '2026-11-22T11:00:00.000Z', stores: ['a', 'b'] });
    const catalog = await readCatalog([a, b], 'prod', { signal });
    expect(inventoryOf(catalog, ['a', 'b'], { policy: keepAll, now, maxAgeMs: 2 * 3_600_000 })).toMatchObject({
      oldestMs: Date.parse(times[0]!),
      unbrokenMs: Date.parse(times[1]!),
      stores: [
        { store: 'a', backups: 5, bytes: 25 },
        { store: 'b', backups: 4, bytes: 20 },
      ],
      days: [{ backups: 5, faulty: 1 }],
    });
  });

  test('reports a store that cannot be listed, and no missing copies there', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    seedBackup([a, b]);
    b.fail('list', new WardenError('timeout', 'no response'));
    expect((await readInventory([a, b])).stores[1]).toMatchObject({ missing: 0, error: { code: 'timeout', message: 'no response' } });
  });

  test('reports a generation that an operator must accept', async () => {
    const a = memoryStore('a');
    seedBackup([a], { time: '2026-11-22T09:00:00.000Z' });
    seedBackup([a], { time: '2026-11-22T10:00:00.000Z', lineage: GENERATION_TWO, clusterId: 'abc', clusterIdAtEnd: 'abc' });
    expect(await readInventory([a])).toMatchObject({ unaccepted: { lineage: GENERATION_TWO, clusterId: 'abc' } });
  });
});

test('a store is not missing a backup that retention would remove again', async () => {
  const [a, b] = [memoryStore('a'), memoryStore('b')];
  seedBackup([a], { time: '2026-11-22T09:00:00.000Z', stores: ['a', 'b'] });
  const newer = seedBackup([a, b], { time: '2026-11-22T10:00:00.000Z' });
  const catalog = await readCatalog([a, b], 'prod', { signal });
  expect(pendingCopiesFor(catalog, 'b', keepAll)).toHaveLength(1);
  expect(pendingCopiesFor(catalog, 'b', { ...keepAll, keepLast: 1 })).toEqual([]);
  expect(newer.id).toBe(catalog.backups.at(-1)?.id);
});
