import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../../test/support/watchdog.ts';
import type { ClusterScope } from './cross-checks.ts';
import { loadConfig, type LoadedConfig } from './load.ts';

const stores = {
  disk: { type: 'local', path: '/srv/backups' },
  bucket: { type: 's3', bucket: 'backups', accessKeyId: 'id', secretAccessKeyFile: '/missing/key' },
};

function load(
  storesOfA: readonly string[],
  flags: Readonly<Record<string, unknown>> = {},
  clusterScope: ClusterScope = 'selected',
): LoadedConfig {
  const config = join(temporaryDirectory('cluster-scope'), 'config.yaml');
  const clusters = { a: { endpoints: ['a:2379'], backup: { stores: storesOfA } }, b: { endpoints: ['b:2379'] } };
  writeFileSync(config, JSON.stringify({ clusters, stores }), { mode: 0o600 });
  return loadConfig({ flags: { config, ...flags }, env: {}, uses: ['etcd', 'stores'], clusterScope });
}

test('the missing secret of a store concerns only the clusters that use the store', () => {
  const { byCluster } = load(['disk']);
  expect([byCluster?.get('a')?.error, byCluster?.get('b')?.error?.message]).toEqual([undefined, expect.stringContaining('stores.bucket')]);
  expect(load(['disk'], { cluster: 'a' }).selected.cluster).toBe('a');
  expect(() => load(['disk'], { cluster: 'b' })).toThrow('stores.bucket');
});

test('it is one error if all clusters use the store, or if a flag names it', () => {
  expect(() => load(['bucket'])).toThrow('stores.bucket');
  expect(() => load(['disk'], { cluster: 'a', from: ['bucket'] })).toThrow('stores.bucket');
});

test('a command that uses no cluster gets the warnings of none', () => {
  expect(load(['disk']).warnings).toEqual([]);
  expect(load(['disk'], { cluster: 'a' }).warnings).toEqual([expect.stringMatching(/^clusters\.a\.retention/)]);
});

test('a single run uses the cluster of --cluster, or else all', () => {
  expect(load(['disk'], { cluster: 'a' }, 'selected-or-all').warnings).toHaveLength(1);
  expect(() => load(['disk'], {}, 'selected-or-all')).toThrow('stores.bucket');
});
