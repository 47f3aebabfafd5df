// @programs etcd-3.6
/** Deletes the contents of a namespace before the namespace, as Helm and Flux do, and follows what `undelete` prints. */
import { utimesSync } from 'node:fs';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { storeChangesSince } from '../../support/backups/stored-changes.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { type Product, product } from '../../support/product.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const NAMESPACE = '/registry/namespaces/shop';
const DEFINITION = '/registry/apiextensions.k8s.io/customresourcedefinitions/releases.example.org';
const HOUR_MS = 3_600_000;

let cluster: Cluster;
let warden: Product;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
});
afterAll(() => cluster?.stop());

beforeEach(async () => {
  warden = product({ directory: temporaryDirectory('emptied'), cluster, clusterOptions: { retention: { keepWithin: '2d' } } });
  await cluster.etcdctl(['del', '--prefix', '/registry/']);
  await put('/registry/namespaces/default', { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'default' } });
  await putConfigMap('app', {}, 'other');
  await putNamespace();
  await putConfigMap('app');
  await compact();
});

async function put(key: string, value: object | string): Promise<void> {
  const bytes = typeof value === 'string' ? value : JSON.stringify(value);
  await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, bytes]));
}

async function remove(...keys: string[]): Promise<void> {
  for (const key of keys) await cluster.members[0]!.rpc.call('etcdserverpb.KV/DeleteRange', encode([1, key]));
}

const configMap = (name: string, namespace = 'shop'): string => `/registry/configmaps/${namespace}/${name}`;

function putConfigMap(name: string, metadata: object = {}, namespace = 'shop'): Promise<void> {
  return put(configMap(name, namespace), { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name, namespace, ...metadata } });
}

function putNamespace(metadata: object = {}): Promise<void> {
  return put(NAMESPACE, { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop', ...metadata } });
}

async function deleteNamespace(): Promise<void> {
  await putNamespace({ deletionTimestamp: new Date().toISOString() });
  await cluster.etcdctl(['del', '--prefix', configMap('')]);
  await remove(NAMESPACE);
}

async function compact(): Promise<void> {
  await put('/tick', '');
  await cluster.etcdctl(['compact', '--physical', String((await cluster.members[0]!.status()).revision)]);
}

function ask(): Promise<CliResult> {
  return runInProcess(['undelete', 'namespace/shop', '--config', warden.configPath]);
}

/** Runs each suggested `get` up to its pipe, and returns the names of the objects in the namespace that it prints. */
async function followAll({ stdout: screen }: CliResult, codes: readonly number[] = []): Promise<string[][]> {
  const results: string[][] = [];
  for (const [, line] of screen.matchAll(/^ {2}etcd-warden (get [^|]+)/gm)) {
    const { stdout, code } = await runInProcess(line!.trim().split(' '));
    expect(code, line).toBe(codes[results.length] ?? 0);
    results.push([...stdout.matchAll(/^ {2}name: (.+)$/gm)].map(([, name]) => name!).filter((name) => name !== 'shop'));
  }
  return results;
}

test.each(["etcd's history", 'the change log', 'an older backup'])(
  'objects that were deleted before their namespace are found in %s, and a second command restores them',
  async (place) => {
    await putConfigMap('kept');
    await putConfigMap('login');
    const before = await warden.backup();
    await remove(configMap('login'), configMap('app'));
    if (place === 'an older backup') await compact();
    await deleteNamespace();
    if (place === 'the change log') {
      await storeChangesSince(before, cluster, warden);
      await compact();
    }
    await warden.backup();
    const asked = await ask();
    expect(asked.code).toBe(0);
    expect(asked.stdout).toMatch(/That lacks configmaps\/(login|app), configmaps\/(login|app),/);
    expect(await followAll(asked)).toEqual([['kept'], ['app', 'kept', 'login']]);
  },
);

test('objects with an owner, those that no manifest includes, recreated ones and those of other namespaces are not named', async () => {
  await putConfigMap('owned', { ownerReferences: [{ apiVersion: 'example.org/v1', kind: 'Release', name: 'web' }] });
  await putConfigMap('kube-root-ca.crt');
  await put('/registry/events/shop/started', { apiVersion: 'v1', kind: 'Event', metadata: { name: 'started' } });
  await warden.backup();
  await remove(
    configMap('owned'),
    configMap('kube-root-ca.crt'),
    '/registry/events/shop/started',
    configMap('app', 'other'),
    configMap('app'),
  );
  await putConfigMap('app');
  await deleteNamespace();
  await warden.backup();
  expect(await followAll(await ask())).toEqual([['app']]);
});

test('the objects of an earlier namespace with the same name are not named', async () => {
  await warden.backup();
  await deleteNamespace();
  await putNamespace();
  await putConfigMap('second');
  await deleteNamespace();
  await warden.backup();
  expect(await followAll(await ask())).toEqual([['second']]);
});

test('a deletion an hour earlier is not named, but a recent one is, even of an object that is newer than the backup', async () => {
  const before = await warden.backup();
  await remove(configMap('app'));
  await putConfigMap('new');
  const early = await storeChangesSince(before, cluster, warden);
  vi.setSystemTime(Date.now() + HOUR_MS);
  onTestFinished(() => void vi.useRealTimers());
  await remove(configMap('new'));
  await deleteNamespace();
  const late = await storeChangesSince(before, cluster, warden, early.last);
  utimesSync(late.path, new Date(), new Date());
  vi.useRealTimers();
  const asked = await ask();
  expect(asked.stdout).toContain('That lacks configmaps/new,');
  expect(await followAll(asked)).toEqual([[], ['new']]);
});

test('an object that went missing between two backups does not move the command for the others back', async () => {
  await warden.backup();
  await remove(configMap('app'));
  await putConfigMap('new');
  await compact();
  await remove(configMap('new'));
  await deleteNamespace();
  await warden.backup();
  expect(await followAll(await ask())).toEqual([[], ['new'], ['app']]);
});

test('a custom resource counts from its deletion timestamp, even if its definition is gone, and so does an encrypted Secret', async () => {
  const release = (metadata: object): Promise<void> =>
    put('/registry/example.org/releases/shop/web', {
      apiVersion: 'example.org/v1',
      kind: 'Release',
      metadata: { name: 'web', ...metadata },
    });
  await put(DEFINITION, { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition', metadata: { name: 'releases' } });
  await release({});
  await putConfigMap('owned', { ownerReferences: [{ apiVersion: 'example.org/v1', kind: 'Release', name: 'web' }] });
  await put('/registry/secrets/shop/login', 'k8s:enc:kms:v2:vault:x');
  await compact();
  await release({ deletionTimestamp: new Date().toISOString() });
  await remove(configMap('owned'), '/registry/secrets/shop/login', '/registry/example.org/releases/shop/web', DEFINITION);
  await deleteNamespace();
  await warden.backup();
  const asked = await ask();
  expect(asked.stdout).toContain('That lacks releases.example.org/web, secrets/login,');
  // The second command cannot decrypt the Secret.
  expect(await followAll(asked, [0, 3])).toEqual([['app'], ['app', 'owned', 'web']]);
});

test('the second command restores the record of a Helm release from before its uninstall', async () => {
  await putConfigMap('release', { labels: { owner: 'helm', status: 'deployed' } });
  const { revision } = await cluster.members[0]!.status();
  await putConfigMap('release', { labels: { owner: 'helm', status: 'uninstalling' } });
  await remove(configMap('app'), configMap('release'));
  await deleteNamespace();
  await warden.backup();
  expect((await ask()).stdout).toContain(`instead:\n  etcd-warden get live -n shop --revision ${revision} `);
});

test('a finished request is named instead of printed, unless it is asked for', async () => {
  const names = { plural: 'releases', kind: 'Release' };
  const spec = { group: 'example.org', scope: 'Namespaced', names, versions: [{ name: 'v1', storage: true }] };
  await put(DEFINITION, { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition', metadata: { name: 'releases' }, spec });
  const statuses = { finished: { state: 'Succeeded', completed: '2026-01-01T00:00:00Z' }, lasting: { state: 'Succeeded' } };
  for (const [name, status] of Object.entries(statuses))
    await put(`/registry/example.org/releases/shop/${name}`, { apiVersion: 'example.org/v1', kind: 'Release', metadata: { name }, status });
  await warden.backup();
  const get = (...args: string[]): Promise<CliResult> =>
    runInProcess(['get', 'latest', ...args, '-n', 'shop', '--config', warden.configPath]);
  const all = await get('--yaml');
  expect(all).toMatchObject({ code: 0, stderr: expect.stringContaining('Release finished: finished requests are omitted') });
  expect(all.stdout.match(/name: (finished|lasting)/g)).toEqual(['name: lasting']);
  for (const args of [['release/finished', '--yaml'], ['--as-stored']]) expect((await get(...args)).stdout).toContain('name: finished');
});

test('a restore request is printed only by its name, whatever its status is', async () => {
  const names = { plural: 'restoresessions', kind: 'RestoreSession' };
  const spec = { group: 'example.org', scope: 'Namespaced', names, versions: [{ name: 'v1', storage: true }] };
  const definition = { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition', metadata: { name: names.plural }, spec };
  await put('/registry/apiextensions.k8s.io/customresourcedefinitions/restoresessions.example.org', definition);
  const request = { apiVersion: 'example.org/v1', kind: names.kind, metadata: { name: 'last-year' }, status: { phase: 'Succeeded' } };
  await put('/registry/example.org/restoresessions/shop/last-year', request);
  await warden.backup();
  const get = (...args: string[]): Promise<CliResult> =>
    runInProcess(['get', 'latest', ...args, '-n', 'shop', '--yaml', '--config', warden.configPath]);
  for (const all of [await get(), await get('restoresessions')]) {
    expect(all).toMatchObject({ code: 0, stderr: expect.stringContaining('RestoreSession last-year: restore requests are omitted') });
    expect(all.stdout).not.toContain('kind: RestoreSession');
  }
  expect((await get('restoresession/last-year')).stdout).toContain('kind: RestoreSession');
});
