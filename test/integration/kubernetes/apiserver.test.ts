// @programs etcd-3.6 kube-apiserver
/** Checks restored objects and restored clusters against a real Kubernetes API server. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { findResources, RESOURCES } from '../../../src/kubernetes/resources.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startApiserver, type Apiserver, type ApiObject } from '../../support/kubernetes/kube-apiserver.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runWarden, type WardenResult } from '../../support/run-warden.ts';
import { recordChanges } from '../../support/backups/change-log.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const SHOP = '/api/v1/namespaces/shop';
/** No controller is running that would release volumes and PVCs when they are deleted. */
const FLAGS = ['--disable-admission-plugins=ServiceAccount,StorageObjectInUseProtection'];

let directory: string;
let cluster: Cluster;
let server: Apiserver;
let configPath: string;
let disk: string;

beforeAll(async () => {
  directory = temporaryDirectory('kubernetes');
  cluster = await startCluster({ minor: '3.6' });
  server = await startApiserver({ etcd: cluster.endpoints, flags: FLAGS });
  ({ configPath, disk } = product({ directory, cluster }));
  await server.kubectl(['create', 'namespace', 'shop']);
  await apply(readFileSync(join(import.meta.dirname, 'objects.yaml'), 'utf8'));
  await server.kubectl(['wait', '--for=condition=Established', 'crd/discounts.shop.example.com']);
  await apply(readFileSync(join(import.meta.dirname, 'discount.yaml'), 'utf8'));
  await backUp();
});

afterAll(async () => {
  await server?.stop();
  await cluster?.stop();
  removeDirectory(directory);
});

async function warden(...args: string[]): Promise<WardenResult> {
  return runWarden([...args, '--config', configPath]);
}

async function backUp(): Promise<void> {
  const { code, stdout, stderr } = await warden('backup');
  expect(code, stdout + stderr).toBe(0);
}

async function apply(manifests: string): Promise<string> {
  return server.kubectl(['apply', '-f', '-'], { input: manifests });
}

interface Shown extends ApiObject {
  readonly metadata: ApiObject['metadata'] & {
    readonly uid: string;
    readonly labels?: object;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly status?: object;
  readonly spec?: Readonly<Record<string, unknown>>;
}

async function read(...args: string[]): Promise<object> {
  return withoutServerFields(JSON.parse(await server.kubectl(['get', ...args, '-o', 'json'])) as Shown);
}

/** Removes the fields that the API server sets in a new object. */
function withoutServerFields(shown: Shown): object {
  // Job selectors also contain the UID.
  const { metadata, status: _, ...object } = JSON.parse(JSON.stringify(shown).replaceAll(shown.metadata.uid, 'UID')) as Shown;
  const { 'kubectl.kubernetes.io/last-applied-configuration': _applied, ...annotations } = metadata.annotations ?? {};
  const { clusterIP: _address, clusterIPs: _addresses, ...spec } = object.spec ?? {};
  return { ...object, spec, name: metadata.name, namespace: metadata.namespace, labels: metadata.labels, annotations };
}

describe('one object', () => {
  test.each(['deployment/web', 'Ingress/web', 'cj/report', 'pv/disk-1', 'node/worker-1', 'clusterrole/shop:reader', 'disc/summer'])(
    '%s is restored unchanged from a backup after it was deleted',
    async (name) => {
      const before = await read(name, '-n', 'shop');
      const { code, stdout, stderr } = await warden('get', 'latest', name, '-n', 'shop', '--yaml');
      expect(code, stderr).toBe(0);
      await server.kubectl(['delete', name, '-n', 'shop']);
      expect(await apply(stdout)).toContain('created');
      expect(await read(name, '-n', 'shop')).toEqual(before);
    },
  );

  test('a Secret is restored only with --show-secrets', async () => {
    const before = await read('secret/login', '-n', 'shop');
    const refused = await warden('get', 'latest', 'secret/login', '-n', 'shop', '--yaml');
    expect(refused.code).not.toBe(0);
    expect(refused.stdout).toBe('');
    const { stdout } = await warden('get', 'latest', 'secret/login', '-n', 'shop', '--yaml', '--show-secrets');
    await server.kubectl(['delete', 'secret/login', '-n', 'shop']);
    await apply(stdout);
    expect(await read('secret/login', '-n', 'shop')).toEqual(before);
  });

  test('a CRD is restored, and then its objects', async () => {
    const names = ['crd/discounts.shop.example.com', 'discount/summer'] as const;
    const before = [await read(names[0]), await read(names[1], '-n', 'shop')];
    const [definition, object] = await Promise.all(names.map((name) => warden('get', 'latest', name, '-n', 'shop', '--yaml')));
    await server.kubectl(['delete', names[0]]);
    await apply(definition!.stdout);
    await server.kubectl(['wait', '--for=condition=Established', names[0]]);
    await apply(object!.stdout);
    expect([await read(names[0]), await read(names[1], '-n', 'shop')]).toEqual(before);
  });
});

test('a whole namespace is restored with one command', async () => {
  const before = await readShop();
  expect(before).toHaveLength(15);
  const { code, stdout, stderr } = await warden('get', 'latest', '--namespace', 'shop', '--yaml', '--show-secrets');
  expect(code, stderr).toBe(0);
  await server.kubectl(['delete', KINDS, '--all', '-n', 'shop']);
  expect(await readShop()).toEqual([]);
  await apply(stdout);
  expect(await readShop()).toEqual(before);
});

/** The kinds in the namespace, except for events. */
const KINDS = [
  'deployments,statefulsets,jobs,cronjobs,pods,services,ingresses,horizontalpodautoscalers,discounts',
  'poddisruptionbudgets,configmaps,secrets,persistentvolumeclaims,serviceaccounts,rolebindings',
].join(',');

async function readShop(): Promise<object[]> {
  const { items } = JSON.parse(await server.kubectl(['get', KINDS, '-n', 'shop', '-o', 'json'])) as { items: readonly Shown[] };
  return items.map(withoutServerFields);
}

test('every kind that this API server stores is recognized by all its names', async () => {
  const lines = (await server.kubectl(['api-resources', '--verbs=create,get', '--no-headers', '-o', 'wide'])).trim().split('\n');
  const unknown = lines.flatMap((line) => {
    const args = line.split(/\s+/);
    // Some lines have no short names.
    const version = args.findIndex((word) => /^(.*\/)?v\d+((alpha|beta)\d+)?$/.test(word));
    const [plural = '', shortNames = ''] = args.slice(0, version);
    const group = args[version]!.includes('/') ? args[version]!.split('/')[0]! : '';
    if (group === 'shop.example.com') return [];
    const [namespaced, kind = ''] = args.slice(version + 1);
    return [plural, kind, ...shortNames.split(',').filter(Boolean)].filter((name) => {
      const [found] = findResources(`${name}.${group}`, RESOURCES);
      return found?.plural !== plural || found.kind !== kind || found.group !== group || String(found.namespaced) !== namespaced;
    });
  });
  expect(lines.length).toBeGreaterThan(50);
  expect(unknown).toEqual([]);
});

describe('write attribution for two clients with known writes', () => {
  const BUSY = '/api/v1/namespaces/busy';
  interface Row {
    readonly kind: string;
    readonly writer: string | null;
    readonly writes: number;
    readonly bytes: number;
  }
  let before: bigint;

  async function rows(...args: string[]): Promise<readonly Row[]> {
    const { code, stdout, stderr } = await warden('changes', '--summary', '-n', 'busy', '--json', ...args);
    expect(code, stderr).toBe(0);
    return (JSON.parse(stdout) as { writers: readonly Row[] }).writers;
  }

  beforeAll(async () => {
    const accepted = async (response: Promise<{ readonly status: number; readonly body: unknown }>): Promise<void> => {
      const { status, body } = await response;
      expect(status, JSON.stringify(body)).toBeLessThan(300);
    };
    ({ revision: before } = await withMember(cluster.access(), cluster.endpoints[0]!, (client) => client.status()));
    await accepted(server.post('/api/v1/namespaces?fieldManager=admin', JSON.stringify({ metadata: { name: 'busy' } })));
    for (const name of ['a', 'b', 'c']) {
      const data = (round: number): string => JSON.stringify({ metadata: { name }, data: { text: `${round}`.repeat(3000) } });
      await accepted(server.post(`${BUSY}/configmaps?fieldManager=filler`, data(0)));
      for (const round of [1, 2, 3, 4]) await accepted(server.patch(`${BUSY}/configmaps/${name}?fieldManager=filler`, data(round)));
    }
    const [template, selector] = [
      { metadata: { labels: { a: 'b' } }, spec: { containers: [{ name: 'a', image: 'a' }] } },
      { matchLabels: { a: 'b' } },
    ];
    const deployments = '/apis/apps/v1/namespaces/busy/deployments';
    const web = JSON.stringify({ metadata: { name: 'web' }, spec: { template, selector } });
    await accepted(server.post(`${deployments}?fieldManager=operator`, web));
    for (const second of [1, 2, 3, 4]) {
      const condition = { type: 'Progressing', status: 'True', lastUpdateTime: `2026-11-22T10:00:0${second}Z` };
      await accepted(
        server.patch(`${deployments}/web/status?fieldManager=operator`, JSON.stringify({ status: { conditions: [condition] } })),
      );
    }
  });

  test('live keys show their sizes and their writes since creation', async () => {
    const [filler, operator, ...others] = await rows();
    expect(filler).toMatchObject({ kind: 'configmaps', namespace: 'busy', writer: 'filler', keys: 3, writes: 15 });
    expect(filler!.bytes).toBeGreaterThan(9000);
    expect(operator).toMatchObject({ kind: 'deployments.apps', writer: 'operator', keys: 1, writes: 5 });
    expect(others).toEqual([expect.objectContaining({ kind: 'namespaces', writer: 'admin', writes: 1 })]);
    const refused = await warden('changes', '--summary', '--since', '1h');
    expect(refused).toMatchObject({ code: 10, stderr: expect.stringMatching(/there is no change log for main[^]*changes\.keep/) });
  });

  test('the change log also shows deletions and writes that changed nothing', async () => {
    expect((await server.delete(`${BUSY}/configmaps/a`)).status).toBe(200);
    const { backups } = (await warden('list', '--json')).json<{ backups: { lineage: string }[] }>();
    const { key, body } = await recordChanges(cluster.access(), { cluster: 'main', from: before, lineage: backups[0]!.lineage });
    mkdirSync(dirname(join(disk, key)), { recursive: true });
    writeFileSync(join(disk, key), body);
    const [filler, ...others] = await rows('--since', '1h').finally(() => rmSync(join(disk, key)));
    expect(filler).toMatchObject({ kind: 'configmaps', writer: 'filler', writes: 15, deletions: 0, unchanged: 0, uncompared: 0 });
    expect(filler!.bytes).toBeGreaterThan(45_000);
    expect(others).toEqual([
      expect.objectContaining({ kind: 'deployments.apps', namespace: 'busy', writer: 'operator', writes: 5, unchanged: 3, uncompared: 0 }),
      expect.objectContaining({ kind: 'namespaces', namespace: '', writer: 'admin', writes: 1 }),
      expect.objectContaining({ kind: 'configmaps', namespace: 'busy', writer: null, writes: 1, deletions: 1 }),
    ]);
  });
});

test('after a restore of the whole cluster, no API server client sees resource versions go backward', async () => {
  for (let index = 0; index < 20; index++) await create(`page-${index}`);
  const page = await server.get<ApiObject & { metadata: { continue: string } }>(`${SHOP}/configmaps?limit=5`);
  expect(page.body.metadata.continue).not.toBe('');
  const start = versionOf(page.body);
  await using watch = await server.watch(`${SHOP}/configmaps?watch=true&allowWatchBookmarks=true&resourceVersion=${start}`);
  await backUp();
  // The restore loses these objects, which clients have already seen.
  for (let index = 0; index < 20; index++) await create(`lost-${index}`);
  await until(() => watch.events.length >= 20, 'the watch does not show new objects');
  const newest = versionOf((await server.get<ApiObject>(`${SHOP}/configmaps`)).body);

  const member = cluster.members[0]!;
  await member.stop();
  const target = ['--data-dir', member.dataDir, '--member', member.name, '--initial-cluster', `${member.name}=${member.peer}`];
  const restored = await warden('restore', 'latest', ...target, '--replace');
  expect(restored.code, restored.stdout + restored.stderr).toBe(0);
  await member.restart();

  // The API server kept running during the restore, and needs a moment to notice it.
  await until(async () => (await server.get(`${SHOP}/configmaps/lost-0`)).status === 404, 'the API server still shows what was lost');
  await until(async () => {
    const { status, body } = await server.get<ApiObject>(`${SHOP}/configmaps`);
    if (status === 200) expect(versionOf(body)).toBeGreaterThan(newest);
    return status === 200;
  }, 'the API server does not list objects again');
  const next = await server.get<ApiObject>(`${SHOP}/configmaps?limit=5&continue=${encodeURIComponent(page.body.metadata.continue)}`);
  if (next.status === 200) expect(versionOf(next.body)).toBeGreaterThanOrEqual(start);
  else expect(next).toMatchObject({ status: 410, body: { reason: 'Expired' } });
  const created = await create('after');
  expect(versionOf(created)).toBeGreaterThan(newest);
  // A client that was disconnected has to relist.
  await using late = await server.watch(`${SHOP}/configmaps?watch=true&resourceVersion=${newest}`);
  await until(() => late.events.length > 0, 'the server does not respond to a watch from before the restore');
  expect(late.events[0]).toMatchObject({ type: 'ERROR', object: { code: 410 } });
  await until(
    () => watch.ended() || watch.events.some(({ object }) => object.metadata.name === 'after'),
    'the old watch shows nothing new',
  );
  const seen = watch.events.filter(({ type }) => type !== 'ERROR').map(({ object }) => versionOf(object));
  expect(seen).toEqual(seen.toSorted((a, b) => Number(a - b)));

  async function create(name: string): Promise<ApiObject> {
    const { status, body } = await server.post<ApiObject>(`${SHOP}/configmaps`, JSON.stringify({ metadata: { name } }));
    expect(status, JSON.stringify(body)).toBe(201);
    return body;
  }
});

function versionOf({ metadata }: ApiObject): bigint {
  return BigInt(metadata.resourceVersion);
}
