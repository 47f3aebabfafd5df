import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { keyOfData, keyOfManifest, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO, sampleManifest, seededBytes } from '../../../test/support/backups/manifests.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { segmentKey } from '../../changes/segments/segments.ts';
import { WardenError } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { forgetBackup } from './last-listing.ts';
import { type InventoryRequest, takeInventory } from './take-inventory.ts';

const HOUR = 3_600_000;
const DAY_START = Date.parse('2026-11-22T00:00:00Z');
const { lineage } = sampleManifest();

/** Two stores that keep the last three backups. The backup of hour N has revision N * 100. */
function open() {
  const stateDir = mkdtempSync(join(tmpdir(), 'inventory-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  const [local, bucket] = [memoryStore('local'), memoryStore('bucket')];
  const stores = [local, bucket];
  const names = stores.map(({ name }) => name);
  const { changes, retention } = clusterConfig();
  const cluster = clusterConfig({
    backup: { stores: names },
    changes: { ...changes, stores: names, keepMs: 48 * HOUR },
    retention: { ...retention, keepHourly: 0, keepDaily: 0, keepWeekly: 0, keepMonthly: 0, keepYearly: 0, keepWithinMs: 0 },
  });
  const clock = { nowMs: DAY_START + 12 * HOUR };
  const context = {
    config: daemonConfig(stateDir, [cluster]),
    logger: silentLogger,
    signal: new AbortController().signal,
    now: () => new Date(clock.nowMs),
    progress: () => {},
  };
  const random = seededBytes(1);
  const list = (request?: InventoryRequest) => takeInventory(stores, cluster, context, request);
  function backUp(hour: number, history = lineage): Manifest {
    return seedBackup(stores, { time: new Date(DAY_START + hour * HOUR).toISOString(), revision: String(hour * 100), lineage: history });
  }
  function record(first: bigint, last: bigint): string {
    const key = segmentKey('prod', { generationId: lineage, first, last, encrypted: false }, random);
    for (const store of stores) store.objects.set(key, { body: Buffer.alloc(9), modified: new Date(DAY_START + 1.5 * HOUR) });
    return key;
  }
  const listLosses = async (): Promise<string[] | undefined> => (await list()).losses?.map(({ message }) => message);
  return { local, bucket, stores, cluster, context, clock, stateDir, list, listLosses, backUp, record };
}

function remove(stores: readonly MemoryStore[], ...keys: string[]): void {
  for (const store of stores) for (const key of keys) store.objects.delete(key);
}

test('the saved listing keeps the field names of earlier releases', async () => {
  const { list, backUp, record, stateDir } = open();
  backUp(1);
  record(101n, 105n);
  await list();
  const saved: unknown = JSON.parse(readFileSync(join(stateDir, 'listings', 'prod.json'), 'utf8'));
  expect(saved).toMatchObject({ contents: [{ lineage }, { lineage }], newestChange: { lineage } });
});

describe('lost backups', () => {
  test('are still found after the store is renamed', async () => {
    const { local, cluster, context, backUp } = open();
    function listAs(name: string) {
      const config = { ...context.config, stores: { [name]: { type: 'local' as const, name, path: '/srv/backups' } } };
      return takeInventory([{ ...local, name }], clusterConfig({ retention: cluster.retention, backup: { stores: [name] } }), {
        ...context,
        config,
      });
    }
    backUp(1);
    const lost = backUp(2);
    await listAs('local');
    remove([local], keyOfManifest(lost));
    expect((await listAs('nas')).losses).toMatchObject([{ message: `store nas has lost backup ${lost.id}` }]);
  });

  test('are reported for six hours, although a new backup came before the listing', async () => {
    const { stores, list, listLosses, backUp, clock } = open();
    backUp(1);
    const { id } = backUp(2);
    await list();
    for (const store of stores) store.objects.clear();
    backUp(3, GENERATION_TWO);
    expect(await listLosses()).toEqual(stores.map(({ name }) => `store ${name} has lost 2 backups, of which the newest is ${id}`));
    clock.nowMs += 5 * HOUR;
    expect(await listLosses()).toHaveLength(2);
    clock.nowMs += HOUR;
    expect(await listLosses()).toEqual([]);
  });

  test('do not include a pruned backup whose successor started earlier on another host', async () => {
    const { stores, list, listLosses, backUp } = open();
    const pruned = backUp(1);
    await list();
    const waited = seedBackup(stores, { time: new Date(DAY_START + HOUR - 2_000).toISOString(), revision: '102', lineage });
    backUp(2);
    backUp(3);
    remove(stores, keyOfManifest(pruned), keyOfData(pruned));
    expect(await listLosses()).toEqual([]);
    remove(stores, keyOfManifest(waited), keyOfData(waited));
    expect(await listLosses()).toHaveLength(2);
  });

  test('are irreplaceable only when the last copy is gone or cut', async () => {
    const { local, bucket, list, backUp } = open();
    const backup = backUp(1);
    await list();
    remove([bucket], keyOfManifest(backup));
    expect(await list()).toMatchObject({ damagedNewest: undefined, losses: [{ store: 'bucket', irreplaceable: undefined }] });
    local.objects.set(keyOfData(backup), { body: Buffer.alloc(1), modified: new Date(backup.time) });
    expect(await list()).toMatchObject({ damagedNewest: backup.id, losses: [{}, { store: 'local', irreplaceable: backup.id }] });
  });

  test('do not include those that retention or `delete` removed', async () => {
    const { stores, list, listLosses, backUp, cluster, context } = open();
    const [pruned, deleted] = [backUp(1), backUp(2), backUp(3)];
    await list();
    backUp(4);
    remove(stores, keyOfManifest(pruned));
    expect(await listLosses()).toEqual([]);
    remove(stores, keyOfManifest(deleted));
    await forgetBackup(deleted.id, cluster, context);
    expect(await listLosses()).toEqual([]);
  });

  test('of an unreachable store are found when it responds again', async () => {
    const { bucket, list, listLosses, backUp } = open();
    const { id } = backUp(1);
    await list();
    bucket.objects.clear();
    const outage = vi.spyOn(bucket, 'list').mockImplementation(() => {
      throw new WardenError('store-unavailable', 'no route');
    });
    expect(await listLosses()).toEqual([]);
    outage.mockRestore();
    expect(await listLosses()).toEqual([`store bucket has lost backup ${id}`]);
  });

  test('are not derived from a damaged state file, or from the listing of another location', async () => {
    const { local, list, listLosses, backUp, context, stateDir } = open();
    backUp(1);
    await list();
    writeFileSync(join(stateDir, 'listings/prod.json'), '{"schema":1,"contents":7}');
    expect(await listLosses()).toEqual([]);
    local.objects.clear();
    context.config = { ...context.config, stores: { local: { type: 'local', name: 'local', path: '/elsewhere' } } };
    expect(await listLosses()).toEqual([]);
  });
});

describe('the change log', () => {
  test.each([
    ['first', 0, '100'],
    ['middle', 1, '110'],
    ['last', 2, '120'],
  ])('is broken from the loss of its %s segment in all stores until the next backup', async (_, index, restorable) => {
    const { local, bucket, list, backUp, record } = open();
    backUp(1);
    const key = [record(101n, 110n), record(111n, 120n), record(121n, 130n)][index]!;
    await list();
    remove([bucket], key);
    const message = `store bucket has lost the change log for revisions ${Number(restorable) + 1} to ${Number(restorable) + 10}`;
    expect(await list()).toMatchObject({ changeLogBreak: undefined, losses: [{ message }] });
    remove([local], key);
    await list();
    expect((await list()).changeLogBreak).toMatchObject({ restorable, stored: { revision: '130' } });
    backUp(2);
    expect((await list()).changeLogBreak).toBeUndefined();
  });

  test('is broken if an upload vanishes before any listing', async () => {
    const { list, backUp, clock } = open();
    backUp(1);
    const uploaded = { generationId: lineage, revision: '105', storedMs: clock.nowMs };
    expect((await list({ uploaded })).changeLogBreak).toEqual({ restorable: '100', stored: uploaded });
    expect((await list()).losses).toMatchObject([{ message: 'store local has lost changes after revision 100' }, { store: 'bucket' }]);
  });

  test('loses nothing when segments are joined', async () => {
    const { stores, list, backUp, record } = open();
    backUp(1);
    const parts = [record(101n, 110n), record(111n, 120n)];
    await list();
    record(101n, 120n);
    remove(stores, ...parts);
    expect(await list()).toMatchObject({ changeLogBreak: undefined, losses: [] });
  });

  test('does not stay broken because of an object that claims a revision in the future', async () => {
    const { list, backUp, record } = open();
    backUp(1);
    record(9000n, 9001n);
    await list();
    backUp(2);
    expect((await list()).changeLogBreak).toBeUndefined();
  });
});
