import { describe, expect, test } from 'vitest';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { openStores } from '../../store/stores.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { configurationFor, environmentOverIpc, inheritedEnvironment, closeBlockedStores } from './child-process.ts';
import { NO_CLUSTER, type JobKind } from './registry.ts';

const local = { type: 'local', name: 'local', path: '/a' } as const;
const config = daemonConfig('/state', [clusterConfig(), clusterConfig({ name: 'test' })], {
  stores: { local, other: { ...local, name: 'other' } },
});

test('a job of a cluster gets only this cluster and its stores', () => {
  const { clusters, stores } = configurationFor('prod', config);
  expect([Object.keys(clusters), Object.keys(stores)]).toEqual([['prod'], ['local']]);
});

test('a job also gets the stores that only take files', () => {
  const apart = { ...config, clusters: { prod: clusterConfig({ backup: { filesStores: ['other'] } }) } };
  expect(Object.keys(configurationFor('prod', apart).stores)).toEqual(['local', 'other']);
});

test('a job that discovers clusters gets all stores, but no cluster secrets', () => {
  const { clusters, stores } = configurationFor(NO_CLUSTER, config);
  expect([Object.keys(clusters), Object.keys(stores)]).toEqual([[], ['local', 'other']]);
});

test('the keys for watched clusters reach only the jobs that read their backups', () => {
  const secret = { origin: 'test', read: () => 'x' };
  const watched = { ...clusterConfig(), encryption: { recipients: [], identity: secret }, signing: { key: secret, trusted: [] } };
  const given = (name: string) => configurationFor(name, { ...config, watched }).watched;
  expect(given('prod')).toBeUndefined();
  expect(given(NO_CLUSTER)).toMatchObject({ encryption: { identity: undefined }, signing: { key: undefined } });
  expect(given('found')).toBe(watched);
});

test('a job gets the environment variables for credentials and proxies, but not where other processes can read them', () => {
  const azure = ['AZURE_FEDERATED_TOKEN_FILE', 'AZURE_STORAGE_KEY', 'IDENTITY_ENDPOINT', 'IDENTITY_HEADER', 'IMDS_ENDPOINT', 'MSI_SECRET'];
  const google = ['GOOGLE_APPLICATION_CREDENTIALS', 'GCE_METADATA_HOST', 'CLOUDSDK_CONFIG'];
  const names = ['AWS_SECRET_ACCESS_KEY', ...azure, ...google, 'https_proxy'];
  const environment = Object.fromEntries([...names, 'NOTIFY_SOCKET'].map((name) => [name, 'x']));
  expect(Object.keys(environmentOverIpc(environment))).toEqual(names);
  expect(inheritedEnvironment(environment)).toEqual({});
});

describe('a store that must not be touched', () => {
  const sinceMs = Date.parse('2026-11-22T12:00:00Z');
  const stores = { a: { ...local, name: 'a', path: '/a/' }, b: { ...local, name: 'b', path: '/b' } };
  const closed = (verb: JobKind, stuck: { hung?: string; waitsFor?: string }): string[] => {
    const { hung, waitsFor } = stuck;
    const marked = closeBlockedStores(stores, verb, {
      hung: hung === undefined ? [] : [{ store: 'x', path: hung, pid: 7, sinceMs }],
      abandoned: waitsFor === undefined ? [] : [{ pid: 8, verb: 'prune', cluster: 'prod', stores: [waitsFor], sinceMs }],
    });
    return Object.values(marked).flatMap((store) => (store.type === 'local' && store.closed !== undefined ? [store.name] : []));
  };

  test('is closed to every job while its disk hangs', () => {
    expect(['backup', 'survey', 'verify', 'prune'].map((verb) => closed(verb as JobKind, { hung: '/a' }))).toEqual([
      ['a'],
      ['a'],
      ['a'],
      ['a'],
    ]);
  });

  test('is closed to jobs that remove or copy backups while an abandoned process may be doing the same', () => {
    expect((['prune', 'sweep', 'copy', 'join'] as const).map((verb) => closed(verb, { waitsFor: '/b' }))).toEqual([
      ['b'],
      ['b'],
      ['b'],
      ['b'],
    ]);
    expect((['backup', 'survey', 'verify', 'drill'] as const).flatMap((verb) => closed(verb, { waitsFor: '/b' }))).toEqual([]);
  });

  test('rejects every call immediately, and is not used as a spool', async () => {
    const marked = closeBlockedStores(stores, 'backup', { hung: [{ store: 'a', path: '/a', pid: 7, sinceMs }], abandoned: [] });
    const [store] = await openStores({ ...config, stores: marked }, ['a'], silentLogger);
    const { signal } = new AbortController();
    const refusal = { code: 'store-unavailable', message: 'the disk of /a has not responded since 2026-11-22T12:00:00.000Z' };
    await expect(store!.check(1, { signal })).rejects.toMatchObject(refusal);
    await expect(store!.put('k', Buffer.alloc(0), { signal })).rejects.toMatchObject(refusal);
    await expect(Array.fromAsync(store!.list('', { signal }))).rejects.toMatchObject(refusal);
    expect(store!.spoolDirectory).toBeUndefined();
  });
});
