import { describe, expect, test } from 'vitest';
import { keyOfData, seedBackup } from '../../../test/support/backups/backups.ts';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { type BackupInventory, inventoryOf } from '../../backup/inventory/inventory.ts';
import { readCatalog } from '../../catalog/load.ts';
import { assessCluster, backupFaults } from './assess.ts';
import { listedFactsOf } from './backups.ts';
import type { BackupTaker } from './facts.ts';
import { WardenError } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';

const NOW = Date.parse('2026-11-22T12:30:00Z');
const HOURS = ['08', '09', '10', '11', '12'];
const ACTIVE: BackupTaker = { kind: 'this-process' };
const STANDBY: BackupTaker = { kind: 'other-host', daemon: 'h1 pid 7' };
const EVERYONE: BackupTaker[] = [ACTIVE, STANDBY, { kind: 'this-host' }, { kind: 'unknown' }];

/** @param counts how many of the five hourly backups each store has, from the oldest. `disk` is a directory. */
async function listStores(counts: Readonly<Record<string, number>>, { isNewestCut = false } = {}): Promise<BackupInventory> {
  const names = Object.keys(counts);
  const stores = names.map((name) => memoryStore(name));
  for (const [index, hour] of HOURS.entries()) {
    const holders = stores.filter(({ name }) => index < counts[name]!);
    const manifest = seedBackup(holders, { time: `2026-11-22T${hour}:00:00.000Z`, stores: names });
    if (isNewestCut && hour === '12')
      for (const { objects } of holders) objects.set(keyOfData(manifest), { body: Buffer.alloc(1), modified: new Date(NOW) });
  }
  const catalog = await readCatalog(stores, 'prod', { signal: new AbortController().signal });
  const options = { policy: clusterConfig().retention, maxAgeMs: 2 * 3_600_000, now: new Date(NOW) };
  return { ...inventoryOf(catalog, names, options), directories: ['disk'] };
}

function assess(inventory: BackupInventory, takenBy: BackupTaker) {
  const drills = { enabled: false, maxAgeMs: Infinity, stores: [] };
  const assessment = assessCluster({ backups: { ...listedFactsOf(inventory), drills, takenBy } }, NOW);
  return {
    codes: assessment.findings.map(({ code }) => code),
    texts: assessment.findings.map(({ measured }) => measured),
    isReady: assessment.unready.length === 0,
    protection: assessment.protection.state,
    failsStatus: backupFaults(assessment).length > 0,
  };
}

const HEALTHY = { isReady: true, protection: 'protected', failsStatus: false };
const EXPOSED = { isReady: false, protection: 'exposed', failsStatus: true };

describe.each(EVERYONE)('with backups taken by $kind', (takenBy) => {
  test('recent backups in all stores protect the cluster', async () => {
    expect(assess(await listStores({ disk: 5, bucket: 5 }), takenBy)).toMatchObject({ ...HEALTHY, codes: [] });
  });

  test('empty stores, old backups, a cut backup and a broken change log do not', async () => {
    const changeLogBreak = { restorable: '41', stored: { generationId: 'L', revision: '50', storedMs: NOW } };
    const inventories = {
      'no-backup': await listStores({ disk: 0, bucket: 0 }),
      'too-old': await listStores({ disk: 2, bucket: 2 }),
      'verification-failed': await listStores({ disk: 5, bucket: 5 }, { isNewestCut: true }),
      'changes-broken': { ...(await listStores({ disk: 5, bucket: 5 })), changeLogBreak },
    };
    for (const [code, inventory] of Object.entries(inventories))
      expect(assess(inventory, takenBy)).toMatchObject({ ...EXPOSED, codes: [code] });
  });

  test('a bucket that has stopped receiving backups fails `status`', async () => {
    const result = assess(await listStores({ disk: 5, bucket: 2 }), takenBy);
    expect(result).toMatchObject({ ...EXPOSED, codes: ['too-old', 'copies-missing'] });
    expect(result.texts).toContain('store bucket lacks 3 backups; its newest backup is 3h30m old');
  });

  test('a repaired loss is a warning', async () => {
    const losses = [{ store: 'bucket', kind: 'backups', foundMs: NOW, message: 'lost' }] as const;
    expect(assess({ ...(await listStores({ disk: 5, bucket: 5 })), losses }, takenBy)).toMatchObject({
      ...HEALTHY,
      codes: ['backups-lost'],
    });
  });
});

describe.each([
  ['empty', 0],
  ['left from when the host was active', 2],
])("a host's own directory that is %s", (_, disk) => {
  test('is no problem on a standby', async () => {
    expect(assess(await listStores({ disk, bucket: 5 }), STANDBY)).toMatchObject({ ...HEALTHY, codes: [] });
  });

  test('is only a warning while the election is unknown, as without quorum', async () => {
    expect(assess(await listStores({ disk, bucket: 5 }), { kind: 'unknown' })).toMatchObject({ ...HEALTHY, codes: ['copies-missing'] });
  });

  test('makes the active daemon unready', async () => {
    expect(assess(await listStores({ disk, bucket: 5 }), ACTIVE).isReady).toBe(false);
  });

  test('does not hide from a standby that the backups in the bucket are too old', async () => {
    expect(assess(await listStores({ disk, bucket: 3 }), STANDBY)).toMatchObject({ ...EXPOSED, codes: ['too-old'] });
  });

  test('points a standby without a shared store to the active daemon', async () => {
    const texts = [expect.stringContaining('the active daemon is h1 pid 7')];
    expect(assess(await listStores({ disk }), STANDBY)).toMatchObject({ ...EXPOSED, texts });
  });
});

/** Lists only `disk`, which has five hourly backups. @param fieldsAt returns more fields for the manifest of that hour */
async function listWithoutBucket(fieldsAt: (hour: string) => Partial<Manifest>): Promise<BackupInventory> {
  const disk = memoryStore('disk');
  for (const hour of HOURS) seedBackup([disk], { time: `2026-11-22T${hour}:00:00.000Z`, stores: ['disk', 'bucket'], ...fieldsAt(hour) });
  const bucket = {
    ...memoryStore('bucket'),
    list: () => {
      throw new WardenError('store-denied', 'the key is wrong');
    },
  };
  const catalog = await readCatalog([disk, bucket], 'prod', { signal: new AbortController().signal });
  return inventoryOf(catalog, ['disk', 'bucket'], { policy: clusterConfig().retention, maxAgeMs: 2 * 3_600_000, now: new Date(NOW) });
}

describe('a bucket that this shell cannot list', () => {
  const failedAt = async (...hours: string[]) =>
    assess(await listWithoutBucket((hour) => (hours.includes(hour) ? { failedStores: ['bucket'] } : {})), { kind: 'unknown' });

  test('fails `status` if it has rejected every backup for longer than maxAge', async () => {
    const result = await failedAt('11', '12');
    expect(result).toMatchObject({ ...EXPOSED, codes: ['too-old', 'store-unreachable'] });
    expect(result.texts).toContain('store bucket has received no backup for 2h30m, the limit is 2h');
  });

  test.each([
    ['no backup', []],
    ['only the last backup', ['12']],
    ['only earlier backups', ['08', '09', '10', '11']],
  ])('is only a warning if it has rejected %s', async (_, hours) => {
    expect(await failedAt(...hours)).toMatchObject({ ...HEALTHY, codes: ['store-unreachable'] });
  });
});

test('a shortfall fails `status` until the next backup, and leaves the daemon ready and the cluster partly protected', async () => {
  const shortAt = async (at: string) => {
    const warnings = [{ code: 'file-not-stored', message: '/key is not stored' }];
    return assess(await listWithoutBucket((hour) => (hour === at ? { warnings } : {})), STANDBY);
  };
  expect(await shortAt('12')).toMatchObject({
    isReady: true,
    protection: 'limited',
    failsStatus: true,
    codes: ['store-unreachable', 'backup-failed'],
  });
  expect(await shortAt('11')).toMatchObject({ ...HEALTHY, codes: ['store-unreachable'] });
});

test("a backup without any of the clients' data leaves the cluster not protected", async () => {
  const warnings = [{ code: 'only-v2-data', message: 'the clients use only the v2 API' }];
  const inventory = await listWithoutBucket((hour) => (hour === '12' ? { warnings } : {}));
  expect(assess(inventory, STANDBY)).toMatchObject({ isReady: true, protection: 'exposed', failsStatus: true });
});

test('a missing disk only limits the protection while another store has a recent backup', async () => {
  const withoutDisk = (inventory: BackupInventory): BackupInventory => ({
    ...inventory,
    stores: [
      ...inventory.stores,
      { store: 'disk', missing: 0, newestVerifiedMs: undefined, error: { code: 'store-missing', message: '' } },
    ],
  });
  expect(assess(withoutDisk(await listStores({ bucket: 5 })), ACTIVE)).toMatchObject({ isReady: false, protection: 'limited' });
  expect(assess(withoutDisk(await listStores({ bucket: 2 })), ACTIVE)).toMatchObject(EXPOSED);
});

test('recent backups of a cluster that nobody has accepted do not protect it', async () => {
  const inventory = { ...(await listStores({ bucket: 5 })), unaccepted: { lineage: 'L', clusterId: '1' } };
  expect(assess(inventory, ACTIVE)).toMatchObject({ ...EXPOSED, codes: ['generation-unaccepted'] });
});

describe('an active daemon without a backup schedule', () => {
  async function codesWith(backups: number, hasStandby: boolean): Promise<string[]> {
    const listed = listedFactsOf(await listStores({ bucket: backups }));
    const drills = { enabled: false, maxAgeMs: Infinity, stores: [] };
    const facts = { ...listed, drills, takenBy: STANDBY, idleDaemon: { name: 'h1 pid 7', hasStandby } };
    return assessCluster({ backups: facts }, NOW).findings.map(({ code }) => code);
  }

  test('is reported by a standby before any backup is missed', async () => {
    expect(await codesWith(5, true)).toEqual(['backups-stopped']);
  });

  test('is the cause of old backups for a command, and no problem while a timer takes them', async () => {
    expect(await codesWith(2, false)).toEqual(['backups-stopped', 'too-old']);
    expect(await codesWith(5, false)).toEqual([]);
  });
});
