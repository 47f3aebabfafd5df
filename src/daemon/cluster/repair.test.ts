import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { backupResult, clusterConfig, inventoryResult, runCluster } from '../../../test/support/daemon-fakes.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import type { StoreLoss } from '../../backup/inventory/losses.ts';
import { WardenError } from '../../errors.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const START = Date.parse('2026-11-22T03:00:00Z');
const LAST_SUCCESS = 'etcd_warden_backup_last_success_timestamp_seconds';
const LOSS: StoreLoss = { store: 'local', kind: 'backups', foundMs: START + HOUR, message: 'lost' };
const BREAK = { restorable: '42', stored: { generationId: 'L', revision: '50', storedMs: START } };

/** Starts a daemon that has taken its daily backup. The stores have `world.inventory`, which each backup replaces. */
async function runDaily({ isScheduled = true } = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'repair-'));
  const world = {
    inventory: inventoryResult(),
    keepsBackups: true,
    failing: undefined as 'backup' | 'survey' | undefined,
    backupMinutes: [] as number[],
  };
  const schedule = { cron: isScheduled ? '0 2 * * *' : undefined, timeZone: 'UTC', jitterMs: 0 };
  const cluster = await runCluster(directory, {
    startMs: START,
    config: clusterConfig({ backup: { schedule, maxAgeMs: 48 * HOUR } }),
    answer: ({ kind }, clock) => {
      if (kind === 'backup') world.backupMinutes.push(Math.round((clock.now() - START) / MINUTE));
      if (kind === world.failing) throw new WardenError('permission-denied', 'wrong key');
      if (kind === 'survey') return world.inventory;
      if (kind !== 'backup') return undefined;
      if (world.keepsBackups) world.inventory = inventoryResult(clock.now(), { losses: world.inventory.losses ?? [] });
      return backupResult({ id: 'x' });
    },
  });
  onTestFinished(async () => {
    await cluster.close();
    rmSync(directory, { recursive: true });
  });
  await cluster.clock.advance(MINUTE);
  world.backupMinutes.length = 0;
  return { ...cluster, world };
}

function unlisted(store: string, code: string): BackupInventory['stores'][number] {
  return { store, newestVerifiedMs: undefined, missing: 0, error: { code, message: code } };
}

test.each<[string, BackupInventory]>([
  ['no-backup', inventoryResult()],
  ['no-backup', inventoryResult(START, { lacksEncryptedBase: true })],
  [
    'no-backup',
    inventoryResult(undefined, {
      losses: [LOSS],
      stores: [...inventoryResult().stores, unlisted('s3', 'store-unavailable')],
    }),
  ],
  ['newest-lost', inventoryResult(START - 24 * HOUR, { damagedNewest: 'y' })],
  ['newest-lost', inventoryResult(START - 24 * HOUR, { losses: [{ ...LOSS, irreplaceable: 'y' }] })],
  ['changes-broken', inventoryResult(START, { changeLogBreak: BREAK })],
  [
    'copy-failed',
    inventoryResult(START, {
      newestVerified: inventoryResult(START).newest,
      losses: [LOSS],
      stores: [{ store: 'local', newestVerifiedMs: undefined, missing: 1 }],
    }),
  ],
])('takes one backup after the listing that shows the loss: %s (%#)', async (reason, inventory) => {
  const { world, clock, metric } = await runDaily();
  world.inventory = inventory;
  await clock.advance(61 * MINUTE);
  expect(world.backupMinutes).toHaveLength(1);
  expect(await metric('etcd_warden_backup_repairs_total', `reason="${reason}"`)).toBe(1);
});

test('slows down to one backup an hour if they keep vanishing, and does not export the time of a deleted one', async () => {
  const { world, clock, metric } = await runDaily();
  expect(await metric(LAST_SUCCESS)).toBeDefined();
  Object.assign(world, { inventory: inventoryResult(), keepsBackups: false });
  await clock.advance(4.5 * HOUR);
  expect(world.backupMinutes).toEqual([60, 61, 63, 67, 75, 91, 123, 183, 243]);
  expect(await metric(LAST_SUCCESS)).toBeUndefined();
});

test('does not wait for the next day once failed backups have made the newest one too old', async () => {
  const { world, clock, metric } = await runDaily();
  world.failing = 'backup';
  clock.jump(49 * HOUR - 2 * MINUTE);
  await clock.advance(MINUTE);
  world.failing = undefined;
  await clock.advance(HOUR);
  expect(world.backupMinutes).toHaveLength(2);
  expect(await metric('etcd_warden_backup_repairs_total', 'too-old')).toBe(1);
});

test('retries a failed repair until the fault ends, and then stops', async () => {
  const { world, clock } = await runDaily();
  Object.assign(world, { inventory: inventoryResult(undefined, { losses: [{ ...LOSS, irreplaceable: 'y' }] }), failing: 'backup' });
  await clock.advance(75 * MINUTE);
  world.failing = undefined;
  await clock.advance(3 * HOUR);
  expect(world.backupMinutes).toEqual([60, 70, 80]);
});

test.each<[string, BackupInventory]>([
  ['an unmounted disk', inventoryResult(undefined, { stores: [unlisted('local', 'store-missing')] })],
  ['a suspect backup', inventoryResult(undefined, { newest: { ...inventoryResult(START - 72 * HOUR).newest!, suspect: 'differs' } })],
  [
    'the loss of an old backup',
    inventoryResult(START, { newestVerified: inventoryResult(START).newest, losses: [{ ...LOSS, irreplaceable: 'a' }] }),
  ],
])('takes no backup for %s', async (_, inventory) => {
  const { world, clock } = await runDaily();
  world.inventory = inventory;
  await clock.advance(2 * HOUR);
  expect(world.backupMinutes).toEqual([]);
});

test('takes no backup on a standby, or without a schedule', async () => {
  const standby = await runDaily();
  standby.lead({ role: 'standby', leader: 'other' });
  for (const { world, clock } of [standby, await runDaily({ isScheduled: false })]) {
    world.inventory = inventoryResult();
    await clock.advance(2 * HOUR);
    expect(world.backupMinutes).toEqual([]);
  }
});

test('reports the stores as unreachable while the listing fails as a whole, and lists them again within minutes', async () => {
  const { world, clock, metric } = await runDaily();
  world.failing = 'survey';
  await clock.advance(HOUR);
  expect(await metric('etcd_warden_store_reachable')).toBe(0);
  world.failing = undefined;
  await clock.advance(5 * MINUTE);
  expect(await metric('etcd_warden_store_reachable')).toBe(1);
});
