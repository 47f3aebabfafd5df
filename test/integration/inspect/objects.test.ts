// @programs etcd-3.6 kubernetes-samples
/** Finds Kubernetes objects by their kubectl names in backups, files and the running cluster. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { runCli } from '../../support/run-cli.ts';
import { decodeStored } from '../../../src/kubernetes/decode.ts';
import { keyOf, RESOURCES } from '../../../src/kubernetes/resources.ts';
import type { StoredObject } from '../../../src/kubernetes/types.ts';
import { yamlOf } from '../../../src/kubernetes/yaml.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { configMapValue, secretValue } from '../../support/kubernetes/kubernetes.ts';
import { readSamples } from '../../support/kubernetes/samples.ts';
import { product } from '../../support/product.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const DEPLOYMENT = {
  apiVersion: 'apps/v1',
  kind: 'Deployment',
  metadata: { name: 'web', namespace: 'shop', uid: 'u', managedFields: [{}] },
  spec: { replicas: 2, template: { spec: { containers: [{ name: 'web', image: 'web:1', env: [{ name: 'DEBUG', value: 'no' }] }] } } },
};
const DEFINITION = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'discounts.shop.example.com' },
  spec: {
    group: 'shop.example.com',
    scope: 'Namespaced',
    names: { plural: 'discounts', kind: 'Discount', shortNames: ['disc'] },
    versions: [{ name: 'v1', storage: true }],
  },
};
const DISCOUNT = { apiVersion: 'shop.example.com/v1', kind: 'Discount', metadata: { name: 'summer', namespace: 'shop' } };
const POD = {
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: {
    name: 'web-1',
    namespace: 'shop',
    ownerReferences: [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'web', controller: true }],
  },
};

let directory: string;
let cluster: Cluster;
let config: string;
let file: string;
const stored = new Map<string, StoredObject>();

async function put(key: string | Buffer, value: Buffer | object): Promise<void> {
  const bytes = Buffer.isBuffer(value) ? value : Buffer.from(JSON.stringify(value));
  await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, Buffer.from(key)], [2, bytes]));
}

async function call(...args: string[]): Promise<{ readonly code: number; readonly out: string; readonly err: string }> {
  const output = recordedOutput();
  const code = await runCli([...args, '--config', config], { env: {}, output });
  return { code, out: output.printed.join(''), err: output.errLines.join('\n') };
}

beforeAll(async () => {
  directory = temporaryDirectory('objects');
  cluster = await startCluster({ minor: '3.6', members: 1 });
  const made = product({ directory, cluster, clusterOptions: { coordinate: false } });
  config = made.configPath;
  await put('/registry/namespaces/shop', { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
  await put('/registry/deployments/shop/web', DEPLOYMENT);
  await put('/registry/pods/shop/web-1', POD);
  await put('/registry/configmaps/shop/settings', configMapValue('shop', 'settings', { level: 'off' }));
  await put('/registry/configmaps/shop/sealed', Buffer.from('k8s:enc:aescbc:v1:key1:\u0001'));
  await put('/registry/secrets/shop/login', secretValue('shop', 'login', { password: 'hunter2-hunter2' }));
  await put('/registry/apiextensions.k8s.io/customresourcedefinitions/discounts.shop.example.com', DEFINITION);
  await put('/registry/shop.example.com/discounts/shop/summer', DISCOUNT);
  await put('deployment/web', Buffer.from('a key with this very name'));
  for (const { stored: value } of await readSamples()) {
    const object = decodeStored(value);
    if (object === undefined || object.sealed !== undefined) continue;
    const group = object.apiVersion.includes('/') ? object.apiVersion.split('/')[0] : '';
    const resource = RESOURCES.find((each) => each.kind === object.kind && each.group === group);
    if (resource === undefined) continue;
    const key = keyOf(resource, 'samples', object.name);
    stored.set(key.toString(), object);
    await put(key, value);
  }
  await made.backup();
  file = join(directory, 'saved.db');
  await cluster.etcdctl(['snapshot', 'save', file]);
}, 120_000);
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  removeDirectory(directory);
});

describe('one object as a manifest', () => {
  test.each([['deploy/web'], ['deployment', 'web'], ['deployments.apps/web'], ['DEPLOYMENTS/web']])(
    '%s %s, from a backup, a file and the running cluster',
    async (...name) => {
      for (const source of ['latest', file, 'live']) {
        const { code, out, err } = await call('get', source, ...name, '-n', 'shop', '--yaml');
        expect({ code, err }).toMatchObject({ code: 0 });
        const [document] = parseAllDocuments(out);
        expect(document!.toJS()).toEqual({ ...DEPLOYMENT, metadata: { name: 'web', namespace: 'shop' } });
        expect(out).toContain('value: "no"');
      }
    },
  );

  test('a key with exactly this name takes precedence', async () => {
    expect((await call('get', 'latest', 'deployment/web', '--raw')).out).toBe('a key with this very name');
    expect(await call('get', 'latest', 'deployment/web', '-n', 'shop', '--yaml')).toMatchObject({ code: 10, out: '' });
  });

  test('finds a custom resource by its short name', async () =>
    expect(parseAllDocuments((await call('get', 'latest', 'disc/summer', '-n', 'shop', '--yaml')).out)[0]!.toJS()).toEqual(DISCOUNT));

  test('without -n, the default namespace is used, and the hint lists the other namespaces', async () => {
    const { code, err } = await call('get', 'latest', 'cm/settings');
    expect(code).toBe(10);
    expect(err).toContain('no configmap settings in namespace default');
    expect(err).toContain('it exists in shop: add -n shop');
  });

  test('prints a Secret only with --show-secrets, and never an encrypted value', async () => {
    const refused = await call('get', 'latest', 'secret/login', '-n', 'shop', '--yaml');
    expect(refused).toMatchObject({ code: 14, out: '' });
    expect(refused.err).toContain('--show-secrets');
    const shown = await call('get', 'latest', 'secret/login', '-n', 'shop', '--yaml', '--show-secrets');
    expect(shown.out).toContain(`password: ${Buffer.from('hunter2-hunter2').toString('base64')}`);
    const encrypted = await call('get', 'latest', 'cm/sealed', '-n', 'shop', '--yaml');
    expect(encrypted).toMatchObject({ code: 10, out: '' });
    expect(encrypted.err).toContain('aescbc:v1:key1');
  });

  test('reports wrong names, and data without Kubernetes objects', async () => {
    expect((await call('get', 'latest', 'deploy/wbe', '-n', 'shop')).err).toContain('similar name: web');
    expect((await call('get', 'latest', 'deploymnet/web', '-n', 'shop')).err).toContain('similar name: deployment');
    expect((await call('get', 'latest', '-n', 'shop')).err).toContain('--yaml');
    expect((await call('get', 'latest')).code).toBe(2);
    expect((await call('get', 'latest', 'cm/a', '-n', 'shop', '-A')).code).toBe(2);
    await using other = await startCluster({ minor: '3.6', members: 1 });
    await other.etcdctl(['put', '/a', 'b']);
    const output = recordedOutput();
    const args = ['get', 'live', 'deploy/web', '-n', 'shop', '--yaml', '--endpoints', other.endpoints[0]!];
    expect(await runCli(args, { env: {}, output })).toBe(10);
    expect(output.errLines.join('\n')).toContain('no Kubernetes objects');
  });
});

describe('several objects', () => {
  test('prints a namespace in an order suitable for kubectl apply, with comments for omitted objects', async () => {
    for (const source of ['latest', file, 'live']) {
      const { code, out, err } = await call('get', source, '--namespace', 'shop', '--yaml');
      // The ConfigMap `sealed` cannot be decrypted.
      expect({ code, err }).toMatchObject({ code: 3 });
      const kinds = parseAllDocuments(out).map((document) => (document.toJS() as { kind: string }).kind);
      expect(kinds).toEqual(['Namespace', 'ConfigMap', 'Deployment', 'Discount']);
      expect(out).toMatch(/^# .*1 Pod/mu);
      expect(out).toMatch(/^# +\/registry\/secrets\/shop\/login$/mu);
      expect(out).toMatch(/^# .*aescbc:v1:key1/mu);
      expect(out).not.toContain('password');
      expect(err).toMatch(/^warning: \/registry\/secrets\/shop\/login: secrets are missing from the output; add --show-secrets/mu);
      expect(err).toMatch(/^warning: .*sealed: objects that Kubernetes has encrypted are missing/mu);
      expect(err).not.toContain('Pod');
    }
    const everything = await call('get', 'latest', '-n', 'shop', '--as-stored', '--show-secrets');
    expect(everything.out).toContain('kind: Pod');
    expect(everything.out).toContain('managedFields');
  });

  test('selects one kind, in one namespace or in all', async () => {
    expect(parseAllDocuments((await call('get', 'latest', 'configmaps', '-n', 'shop', '--yaml')).out)).toHaveLength(1);
    expect((await call('keys', 'latest', 'pods', '-A')).out).toContain('/registry/pods/shop/web-1');
    expect((await call('keys', 'latest', '-n', 'shop', '--json')).out).toContain('"count": 7');
    expect((await call('keys', file, 'deployments', '-n', 'shop')).out).toContain('/registry/deployments/shop/web');
  });
});

test('history finds an object by its name', async () => {
  const { code, out } = await call('history', 'latest', 'cm/settings', '-n', 'shop', '--all');
  expect({ code, out }).toMatchObject({ code: 0, out: expect.stringMatching(/put +1 /u) });
});

test('objects of every kind come out as they were stored', async () => {
  expect(stored.size).toBeGreaterThan(40);
  const { code, out, err } = await call('get', 'latest', '-A', '--as-stored', '--show-secrets');
  expect({ code, err }).toMatchObject({ code: 3, err: expect.stringContaining('/sealed: objects that Kubernetes has encrypted') });
  for (const { data } of stored.values()) expect(out).toContain(yamlOf(data));
});

// This test must run last, because it changes the cluster.
test('diff shows changed fields, and masks those of Secrets', async () => {
  await put('/registry/deployments/shop/web', { ...DEPLOYMENT, spec: { ...DEPLOYMENT.spec, replicas: 5 } });
  await put('/registry/secrets/shop/login', secretValue('shop', 'login', { password: 'changed-password' }));
  const { out } = await call('diff', 'latest', 'live', '-n', 'shop');
  expect(out).toContain('    spec.replicas: 2 -> 5\n');
  expect(out).toContain('    data.password: (masked) -> (masked)\n');
  expect(out).toContain('0 added, 0 removed, 2 changed');
  expect((await call('diff', 'latest', 'live', 'deploy/web', '-n', 'shop', '--values')).out).toContain('+    "replicas": 5,');
});
