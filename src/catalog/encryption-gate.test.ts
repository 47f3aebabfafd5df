import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type ManifestFields, sampleManifest } from '../../test/support/backups/manifests.ts';
import { BACKUP_BYTES, twoStores } from '../../test/support/backups/two-stores.ts';
import { inventoryOf } from '../backup/inventory/inventory.ts';
import { limitsOf } from '../backup/inventory/limits.ts';
import { openGate } from './encryption-gate.ts';
import { plainDataBanOf } from './plain-data.ts';

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'gate-'))));
afterEach(() => rmSync(directory, { recursive: true }));

const ENCRYPTED: ManifestFields = {};
const PLAIN: ManifestFields = { stored: { ...sampleManifest().stored, bytes: BACKUP_BYTES, encryption: 'none' } };
const LAPSED: ManifestFields = { ...PLAIN, warnings: [{ code: 'encryption-stopped', message: 'not encrypted' }] };
const RULES = { disk: { keepLast: 1 }, bucket: { keepLast: 3 } };

test.each<[string, ManifestFields[], boolean]>([
  ['only plain backups', [PLAIN], false],
  ['an encrypted backup', [PLAIN, ENCRYPTED], true],
  ['a backup that an earlier release has stored plain by mistake', [LAPSED], true],
  ['a plain backup that was accepted', [ENCRYPTED, LAPSED, PLAIN], false],
])('without a key, after %s, plain data is refused: %s', async (_, earlier, isRefused) => {
  const { backUp, read, cluster, disk, bucket, context } = twoStores(directory, RULES);
  for (const fields of earlier) backUp(1, undefined, fields);
  const { refusal } = await openGate({ settings: cluster, catalog: await read(), stores: [disk, bucket] }, context);
  expect(refusal?.code).toBe(isRefused ? 'refused' : undefined);
});

test('the encrypted newest backup of one store closes all stores, unless that store gets only base backups', async () => {
  const { backUp, read, cluster, disk, bucket } = twoStores(directory, RULES);
  const { id } = backUp(1, [bucket]);
  backUp(1, [disk], PLAIN);
  const { backups } = await read();
  expect(plainDataBanOf(cluster, backups)).toMatchObject({ id });
  expect(plainDataBanOf({ ...cluster, backup: { baseStores: ['bucket'] } }, backups)).toBeUndefined();
});

test('a store that could not be listed gets no plain data if it returns with encrypted backups', async () => {
  const { backUp, cluster, disk, bucket, context } = twoStores(directory, RULES);
  backUp(1, [bucket]);
  const catalog = { cluster: 'prod', backups: [], unreachable: [{ store: 'bucket', error: new Error('no route') }] };
  const gate = await openGate({ settings: cluster, catalog, stores: [disk, bucket] }, context);
  await gate.admitPlainData(disk, context.signal);
  await expect(gate.admitPlainData(bucket, context.signal)).rejects.toMatchObject({ code: 'refused' });
});

test('a skipped backup is no missing copy, and stays for as long as the store that lacks it would keep it', async () => {
  const { backUp, read, prune, on, disk, cluster, context } = twoStores(directory, RULES);
  const { id } = backUp(1, [disk], PLAIN);
  backUp(1);
  backUp(1);
  const inventory = inventoryOf(await read(), ['disk', 'bucket'], { policy: cluster.retention, now: context.now() });
  expect(inventory.stores[1]).toMatchObject({ missing: 0, skippedPlain: { backups: [id] } });
  expect(inventory.limits).toBeUndefined();
  await prune();
  expect(on(disk)).toEqual([0, 2]);
  backUp(1);
  await prune();
  expect(on(disk)).toEqual([3]);
});

test('a backup that an earlier release has stored plain by mistake is reported after encryption has resumed', async () => {
  const { backUp, read } = twoStores(directory, RULES);
  for (const fields of [ENCRYPTED, LAPSED, ENCRYPTED]) backUp(1, undefined, fields);
  expect(limitsOf((await read()).backups, undefined)).toMatchObject([{ code: 'encryption-stopped' }]);
});
