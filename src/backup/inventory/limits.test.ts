import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import type { ManifestFields } from '../../../test/support/backups/manifests.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import { limitsOf } from './limits.ts';

async function limits(fields: ManifestFields, hasProofWindow?: boolean) {
  const store = memoryStore('local');
  seedBackup([store], fields);
  const { backups } = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  return limitsOf(backups, hasProofWindow);
}

test.each([
  { etcdVersion: '3.9.0-alpha.0', storageVersion: '3.9.0' },
  { etcdVersion: '3.9.1', storageVersion: '3.7.0' },
  { etcdVersion: '4.0.0' },
])('the first backup of etcd $etcdVersion names export and etcdutl', async (fields) => {
  expect(await limits(fields)).toEqual([
    { code: 'etcd-too-new', message: expect.stringMatching(/etcd-warden export .*etcdutl snapshot restore/) },
  ]);
});

test('a supported etcd has no limit', async () => {
  expect(await limits({ etcdVersion: '3.7.2', storageVersion: '3.7.0' })).toEqual([]);
});

test('a database that is too large for a proof is reported at once, unless a window is or may be set', async () => {
  const large = { proof: undefined, unproved: { code: 'stall-too-long', reason: 'too slow' } };
  expect(await limits(large, false)).toEqual([{ code: 'backup-unproved', message: expect.stringContaining('set proof.window') }]);
  expect([await limits(large, true), await limits(large)]).toEqual([[], []]);
});

test('a store that ends with its container is reported from the warning of the newest backup', async () => {
  const warnings = [{ code: 'store-ephemeral', message: 'store disk is on no volume' }];
  expect(await limits({ warnings })).toEqual([{ code: 'store-ephemeral', message: expect.stringContaining('store disk is on no volume') }]);
});
