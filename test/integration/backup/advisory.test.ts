// @programs etcd-3.6
/** Fails each step of a backup in turn. One that only advises costs neither the backup nor a listing. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, afterEach, beforeAll, describe, expect, type MockInstance, test, vi } from 'vitest';
import { ADVISORY_STEPS, type AdvisoryStep } from '../../../src/backup/advisory.ts';
import type { BackupResult } from '../../../src/backup/backup.ts';
import * as sweep from '../../../src/backup/cleanup/sweep.ts';
import * as completeness from '../../../src/backup/files/selection.ts';
import * as keptKeys from '../../../src/backup/inventory/kept-keys.ts';
import * as keyIndex from '../../../src/backup/key-index.ts';
import * as requirements from '../../../src/backup/kubernetes/requirements.ts';
import * as generation from '../../../src/backup/take/generation.ts';
import * as protection from '../../../src/backup/take/prepare.ts';
import { SnapshotScan } from '../../../src/backup/take/snapshot.ts';
import * as v2Data from '../../../src/backup/take/content.ts';
import { StoreSpace } from '../../../src/backup/take/space.ts';
import * as confirm from '../../../src/backup/take/confirm.ts';
import * as manifests from '../../../src/format/manifest.ts';
import * as sharedDevice from '../../../src/platform/shared-device.ts';
import * as noVolume from '../../../src/store/local/no-volume.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const ADVISING: Record<AdvisoryStep, () => MockInstance> = {
  leftovers: () => vi.spyOn(sweep, 'sweepListed'),
  'shared-device': () => vi.spyOn(sharedDevice, 'findSharedDeviceWarning'),
  volumes: () => vi.spyOn(noVolume, 'findStoresOnNoVolume'),
  'v2-data': () => vi.spyOn(v2Data, 'warnOfV2Data'),
  'host-files': () => vi.spyOn(completeness, 'findFilesGap'),
  'encryption-keys': () => vi.spyOn(requirements, 'findRequirements'),
  'kept-keys': () => vi.spyOn(keptKeys, 'reviewKeptKeys'),
  'space-forecast': () => vi.spyOn(StoreSpace.prototype, 'warnIfFilling'),
  'key-index': () => vi.spyOn(keyIndex, 'indexPublished'),
};
const PROTECTING: Record<string, () => MockInstance> = {
  'the check of the owner': () => vi.spyOn(generation, 'chooseGeneration'),
  'the check of the headroom': () => vi.spyOn(StoreSpace.prototype, 'checkStores'),
  'the scan for damage': () => vi.spyOn(SnapshotScan.prototype, 'finish'),
  'the check for lost encryption': () => vi.spyOn(protection, 'warnOfLessProtection'),
  'the signing of the manifest': () => vi.spyOn(manifests, 'encodeManifest'),
  'the confirmation of the upload': () => vi.spyOn(confirm, 'confirmStored'),
};

const directory = temporaryDirectory('advisory');
const pki = join(directory, 'pki');
let cluster: Cluster;
let recipient: string;
let hosts = 0;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.etcdctl(['put', '/registry/secrets/default/one', 'k8s:enc:kms:v2:vault:sealed']);
  recipient = await identityToRecipient(await generateIdentity());
  mkdirSync(pki);
  for (const name of ['ca.crt', 'ca.key', 'sa.key']) writeFileSync(join(pki, name), name);
});
afterEach(() => void vi.restoreAllMocks());
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

function newHost(timeout = '1h') {
  const clusterOptions = { retention: { keepLast: 1 }, encryption: { recipients: [recipient] }, backup: { files: [pki], timeout } };
  const { configPath, disk } = product({ directory: join(directory, `host-${++hosts}`), cluster, clusterOptions });
  const warden = (...args: string[]) => runInProcess([...args, '--json', '--config', configPath]);
  return {
    warden,
    backUp: async () => (await warden('backup', '--prune')).json<BackupResult>(),
    listIds: async () => (await warden('list')).json<{ backups: { id: string }[] }>().backups.map(({ id }) => id),
    // A failed run adds to the record of runs.
    listObjects: () => readdirSync(disk, { recursive: true, encoding: 'utf8' }).filter((key) => !key.startsWith('_runs')),
  };
}

function fail(): never {
  throw new Error('system error 97');
}

function hang(): Promise<never> {
  return new Promise(() => undefined);
}

function makeThrow(step: AdvisoryStep): void {
  ADVISING[step]().mockImplementation(fail);
}

function makeHang(step: AdvisoryStep): void {
  ADVISING[step]().mockImplementation(hang);
  const definition: { timeoutMs: number } = ADVISORY_STEPS[step];
  vi.spyOn(definition, 'timeoutMs', 'get').mockReturnValue(100);
}

describe.each([
  { fault: 'throws', inject: makeThrow, reason: 'system error 97' },
  { fault: 'hangs', inject: makeHang, reason: 'timed out' },
])('if an advisory step $fault', ({ inject, reason }) => {
  test.each(Object.keys(ADVISING) as AdvisoryStep[])('the backup is stored, and names what failed: %s', async (step) => {
    const { backUp, listIds } = newHost();
    inject(step);
    const { id, outcome, warnings } = await backUp();
    expect(outcome).toBe('complete');
    expect(warnings).toContainEqual({ code: ADVISORY_STEPS[step].code, message: expect.stringContaining(reason) });
    expect(await listIds()).toEqual([id]);
  });

  test('status finds the backups, and reports what it could not check', async () => {
    const { backUp, warden } = newHost();
    await backUp();
    inject('kept-keys');
    const status = await warden('status');
    expect(status.code).toBe(0);
    const finding = { code: 'encryption-keys-untried', measured: expect.stringContaining(reason) };
    expect(status.json()['findings']).toContainEqual(expect.objectContaining(finding));
  });
});

test('a hung step ends before a short backup.timeout does', async () => {
  ADVISING['encryption-keys']().mockImplementation(hang);
  expect(await newHost('20s').backUp()).toMatchObject({ outcome: 'complete' });
});

test.each(['host-files', 'encryption-keys'] as const)('the last backup with checked host files stays while %s fails', async (step) => {
  const { backUp, listIds } = newHost();
  const checked = await backUp();
  makeThrow(step);
  await backUp();
  expect(await listIds()).toContain(checked.id);

  vi.restoreAllMocks();
  const { id } = await backUp();
  expect(await listIds()).toEqual([id]);
});

test.each(Object.entries(PROTECTING))('if %s fails, the backup fails and leaves the store as it was', async (_name, spyOnStep) => {
  const { backUp, warden, listObjects } = newHost();
  await backUp();
  const before = listObjects();
  spyOnStep().mockImplementation(fail);
  const { code, stdout } = await warden('backup', '--prune');
  expect(code).toBe(1);
  expect(stdout).toContain('system error 97');
  expect(listObjects()).toEqual(before);
});
