import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { clusterConfig, clusterStatus, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import { clusterViewOf, memberView } from '../../../test/support/etcd/membership.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { inventoryOf } from '../../backup/inventory/inventory.ts';
import { readCatalog } from '../../catalog/load.ts';
import { WardenError } from '../../errors.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { awaitsRecheck, uncheckedIn } from './unchecked.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');

function observed(down: number, absenceMs = 0): Partial<ClusterStatus> {
  const members = [1, 2, 3, 4, 5].map((id) => memberView(BigInt(id), { is: id > 5 - down ? 'down' : 'healthy' }));
  return { observation: { view: clusterViewOf(members), members: [], alarms: [], crossings: [], absenceMs } };
}

function isUnchecked(code: string, part: Partial<ClusterStatus>, { subjects, cron }: { subjects?: string[]; cron?: string } = {}): boolean {
  const clusters = { prod: clusterConfig({ doctor: { schedule: { cron, timeZone: 'UTC', jitterMs: 0 } } }) };
  return uncheckedIn([clusterStatus(NOW, { ...observed(0), ...part })], { clusters })({ cluster: 'prod', code, subjects });
}

test('a store that cannot be listed hides only its own problems', () => {
  const error = { code: 'store-unavailable', message: 'down' } as const;
  const listed = { store: 'disk', newestVerifiedMs: NOW, missing: 0 };
  const inventory = inventoryResult(NOW, { stores: [listed, { ...listed, store: 'bucket', error }] });
  expect(isUnchecked('verification-failed', { inventory }, { subjects: ['bucket'] })).toBe(true);
  expect(isUnchecked('verification-failed', { inventory }, { subjects: ['disk'] })).toBe(false);
  expect(isUnchecked('too-old', { inventory })).toBe(false);
});

test('an unsigned backup in one store is not resolved while only the other store can be listed', async () => {
  const [disk, bucket] = [memoryStore('disk'), memoryStore('bucket')];
  const { id } = seedBackup([bucket]);
  const list = async () => {
    const catalog = await readCatalog([disk, bucket], 'prod', {
      signal: new AbortController().signal,
      trust: { keys: new Set(['a key']), except: [] },
    });
    return inventoryOf(catalog, ['disk', 'bucket'], { policy: clusterConfig().retention, now: new Date(NOW) });
  };
  expect((await list()).unsigned).toEqual([id]);

  bucket.fail('list', new WardenError('timeout', 'no response'));
  const inventory = await list();
  expect(inventory.unsigned).toBeUndefined();
  expect(isUnchecked('backup-unsigned', { inventory })).toBe(true);
});

// Only one store may be full, or have the backups in question.
test.each(['time-doubtful', 'store-filling', 'encryption-stopped', 'encryption-key-removed', 'writes-left-behind'])(
  '%s is resolved only after a listing of all stores',
  (code) => {
    const listed = { store: 'disk', newestVerifiedMs: NOW, missing: 0 };
    const unlisted = { ...listed, store: 'bucket', error: { code: 'store-unavailable', message: 'down' } } as const;
    expect(isUnchecked(code, { inventory: inventoryResult(NOW, { stores: [listed, unlisted] }) })).toBe(true);
    expect(isUnchecked(code, { inventory: inventoryResult(NOW, { stores: [listed] }) })).toBe(false);
  },
);

test('a check that is turned off keeps no problem open', () => {
  expect(isUnchecked('full-of-data', {}, { cron: '0 * * * *' })).toBe(true);
  expect(isUnchecked('full-of-data', {})).toBe(false);
  expect(isUnchecked('too-old', { backupsOff: true, inventory: undefined, newestComplete: undefined })).toBe(false);
});

test('a second dead voter does not resolve the first, and its return resolves no-spare-member', () => {
  expect(isUnchecked('member-down', observed(2, 3_600_000))).toBe(true);
  expect(isUnchecked('no-spare-member', observed(1, 3_600_000))).toBe(false);
  expect(isUnchecked('member-down', observed(0))).toBe(false);
});

test('a missing voter hides its certificate, but not the quota', () => {
  expect(isUnchecked('certificate-expires-soon', observed(1))).toBe(true);
  expect(isUnchecked('quota-near', observed(1))).toBe(false);
});

// The checks measure the disk, the directories and the version only of a member that runs.
test.each(['member-disk-low', 'member-disk-filling', 'data-dir-changes', 'shared-device', 'stored-members-differ'])(
  '%s is not resolved when its member goes down',
  (code) => {
    expect(isUnchecked(code, observed(1))).toBe(true);
    expect(isUnchecked(code, observed(0))).toBe(false);
  },
);

test.each(['defrag-lacks-space', 'defrag-paused'])('after its member has returned, %s waits for the next maintenance round', (code) => {
  const round = {
    outcome: 'refused',
    actions: [],
    failure: undefined,
    refusals: [],
    last: {},
    next: undefined,
    noSpace: false,
    againMs: undefined,
  } as const;
  const last = { ...round, atMs: NOW, cause: 'schedule' };
  const maintenance = { ...clusterStatus(NOW).maintenance, enabled: true, last };
  expect(isUnchecked(code, { maintenance: { ...maintenance, last: { ...last, hasMissedVoter: true } } })).toBe(true);
  expect(isUnchecked(code, { maintenance })).toBe(false);
});

test('a cluster that refuses connections is no longer reported as out of reach', () => {
  const failedProbe = { endpoints: [], error: new Error('connection refused') };
  expect(isUnchecked('cluster-unreachable', { observation: undefined, failedProbe })).toBe(false);
  expect(isUnchecked('no-quorum', { observation: undefined, failedProbe })).toBe(true);
});

test('after a restart, backup-failed stays open until any process has taken a backup', () => {
  const { newestComplete } = inventoryResult(NOW);
  const isOpen = uncheckedIn([clusterStatus(NOW, { ...observed(0), nextSlotMs: NOW + 1, newestComplete })]);
  expect(isOpen({ cluster: 'prod', code: 'backup-failed', sinceMs: NOW + 1 })).toBe(true);
  expect(isOpen({ cluster: 'prod', code: 'backup-failed', sinceMs: NOW - 1 })).toBe(false);
});

test('a failed advisory step of a backup or a listing resolves none of its findings', () => {
  const inventory = inventoryResult(NOW, { limits: [{ code: 'encryption-keys-untried', message: 'timed out' }] });
  expect(isUnchecked('encryption-key-removed', { inventory })).toBe(true);
  expect(isUnchecked('store-filling', { inventory })).toBe(false);
  expect(isUnchecked('store-filling', { newest: { ...inventory.newest!, unchecked: ['store-filling'] } })).toBe(true);
});

test.each(['full-of-data', 'backup-failed', 'retention-failed'])('only a result from after its notification ends a recorded %s', (code) => {
  const notice = { receiver: 'webhook', code, severity: 'warning', sinceMs: 0, sentMs: NOW } as const;
  const checkedAt = (atMs: number): ClusterStatus => ({
    ...clusterStatus(NOW),
    nextSlotMs: NOW + 60_000,
    lastSuccessMs: atMs,
    lastPruneMs: atMs,
    doctorRun: { cluster: 'prod', atMs, checks: [], memory: { learned: {} } },
  });
  expect(awaitsRecheck(notice, checkedAt(NOW - 1))).toBe(true);
  expect(awaitsRecheck(notice, checkedAt(NOW + 1))).toBe(false);
});
