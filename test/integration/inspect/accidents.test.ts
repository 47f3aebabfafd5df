// @programs etcd-3.6
/** Asks for data that was deleted before the newest backup, or that an API server has encrypted, and follows the hints. */
import { spawn } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import type { BackupResult } from '../../../src/backup/backup.ts';
import { indexKey } from '../../../src/format/object-keys.ts';
import { storeChangesSince } from '../../support/backups/stored-changes.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { encode } from '../../support/etcd/protobuf.ts';
import { configurationText, encryptedValue, type TestKey, testKey } from '../../support/kubernetes/encrypted-values.ts';
import { configMapValue, secretValue } from '../../support/kubernetes/kubernetes.ts';
import { type Product, product } from '../../support/product.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const NAMESPACE = '/registry/namespaces/shop';
const APP = '/registry/configmaps/shop/app';
const DELETED_AT = '2026-11-22T10:05:00Z';

let cluster: Cluster;
let directory: string;
let warden: Product;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
});
afterAll(() => cluster?.stop());

beforeEach(async () => {
  directory = temporaryDirectory('accidents');
  warden = product({
    directory,
    cluster,
    clusterOptions: { retention: { keepWithin: '2d' }, kubernetes: { encryptionConfig: writeKeys('live.json', testKey('aescbc', 'one')) } },
  });
  await cluster.etcdctl(['del', '--prefix', '/registry/']);
  await put('/registry/configmaps/other/app', configMapValue('other', 'app', {}));
  await put(NAMESPACE, namespaceValue());
  await put(APP, configMapValue('shop', 'app', { url: 'old' }));
  await compact();
});

function writeKeys(name: string, ...keys: TestKey[]): string {
  writeFileSync(join(directory, name), configurationText([{ resources: ['secrets'], keys }]));
  return join(directory, name);
}

function namespaceValue(metadata: object = {}): string {
  return JSON.stringify({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop', ...metadata } });
}

async function put(key: string, value: Buffer | string): Promise<void> {
  await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, value]));
}

async function compact(): Promise<void> {
  await put('/tick', '');
  await cluster.etcdctl(['compact', '--physical', String((await cluster.members[0]!.status()).revision)]);
}

function call(line: string, ...more: string[]): Promise<CliResult> {
  return runInProcess([...line.split(' '), ...more, '--config', warden.configPath]);
}

/** Runs the last suggested `get` or `undelete`, up to its pipe. */
function follow({ stdout, stderr }: CliResult, ...more: string[]): Promise<CliResult> {
  const line = [
    ...`${stderr}\n${stdout.match(/^ {2}etcd-warden .+/m)?.[0] ?? ''}`.matchAll(/[` ]etcd-warden ((?:get|undelete) [^`|]+)/g),
  ].at(-1)?.[1];
  expect(line, stderr).toBeDefined();
  return runInProcess([...line!.trim().split(' '), ...more]);
}

describe('a deleted namespace', () => {
  /** @returns the backup before it */
  async function beginDeletion(): Promise<BackupResult> {
    const before = await warden.backup();
    await put(APP, configMapValue('shop', 'app', { url: 'last' }));
    await put(NAMESPACE, namespaceValue({ deletionTimestamp: DELETED_AT }));
    await cluster.etcdctl(['del', APP]);
    await put(NAMESPACE, namespaceValue({ deletionTimestamp: DELETED_AT, labels: {} }));
    return before;
  }

  test.each([
    ["etcd's history", 'last'],
    ['a later backup', 'last'],
    ['the change log', 'last'],
    ['an older backup', 'old'],
  ])('is found in %s, however it is asked for', async (place, url) => {
    const before = await beginDeletion();
    await cluster.etcdctl(['del', NAMESPACE]);
    if (place === 'the change log') await storeChangesSince(before, cluster, warden);
    if (place === 'a later backup') await warden.backup();
    if (place !== "etcd's history") await compact();
    for (const target of ['ns/shop', '-n shop', 'cm/app -n shop', 'configmaps -n shop']) {
      const asked = await call(`undelete ${target}`);
      expect(asked).toMatchObject({ code: 0, stdout: expect.stringMatching(/ConfigMap +1 +app/) });
      expect(asked.stdout.includes('may be stale')).toBe(url === 'old');
      expect(asked.stdout.includes('namespace shop was deleted too')).toBe(target.startsWith('c'));
      expect((await follow(asked)).stdout).toContain(`url: ${url}`);
    }
    expect((await call('undelete ns/shop --yes')).code).toBe(url === 'old' ? 14 : 0);
  });

  test('that is stuck prints its remnant, and leads to the state before the deletion began', async () => {
    await storeChangesSince(await beginDeletion(), cluster, warden);
    await compact();
    await warden.backup();
    const asked = await call('get latest -n shop --yaml');
    expect(asked).toMatchObject({ code: 0, stdout: expect.not.stringContaining('ConfigMap') });
    const preview = await follow(asked);
    expect(preview.stdout).toMatch(new RegExp(`${DELETED_AT}[^]*still Terminating`));
    expect(await follow(preview)).toMatchObject({
      stdout: expect.stringContaining('url: last'),
      stderr: expect.not.stringContaining('warning'),
    });
    for (const other of ['latest -A', 'live -n shop']) expect((await call(`get ${other} --yaml`)).stderr).toContain('only a remnant');
  });

  test('that was created again gets its missing objects, and keeps the others', async () => {
    await put(`${APP}2`, configMapValue('shop', 'app2', {}));
    await beginDeletion();
    await cluster.etcdctl(['del', `${APP}2`]);
    await cluster.etcdctl(['del', NAMESPACE]);
    await put(NAMESPACE, namespaceValue());
    expect((await call('undelete ns/shop')).stdout).toContain('| kubectl apply --server-side -f -');
    await put(APP, configMapValue('shop', 'app', { url: 'newer' }));
    expect((await call('undelete ns/shop')).stdout).toContain('| kubectl create -f -');
    await put(`${APP}2`, configMapValue('shop', 'app2', {}));
    expect((await call('undelete ns/shop')).stdout).toContain('nothing to undelete');
  });

  test('is read from a backup without a key index, and says why a damaged change log is not used', async () => {
    const before = await beginDeletion();
    await cluster.etcdctl(['del', NAMESPACE]);
    const segment = await storeChangesSince(before, cluster, warden);
    await compact();
    writeFileSync(segment.path, 'damaged');
    rmSync(join(warden.disk, indexKey('main', before.id, 'none')));
    const asked = await call('undelete ns/shop');
    expect(asked.stdout).toMatch(/may be stale[^]*cannot read any copy/);
    expect((await follow(asked)).stdout).toContain('url: old');
  });
});

test('the stored bytes of an object are those from before its deletion began', async () => {
  const value = (metadata: object): string =>
    JSON.stringify({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'app', ...metadata } });
  await put(APP, value({}));
  await put(APP, value({ deletionTimestamp: DELETED_AT }));
  await cluster.etcdctl(['del', APP]);
  expect(await call(`undelete ${APP} --yes`)).toMatchObject({ code: 14, stderr: expect.stringContaining('--kubernetes') });
  expect((await call('undelete cm/app -n shop --kubernetes --yes')).code).toBe(0);
  expect(await cluster.etcdctl(['get', APP, '--print-value-only'])).toBe(`${value({})}\n`);
});

test('plain keys that were deleted before the newest backup are put back by the printed commands, which lack --yes', async () => {
  for (const key of ['11', '12', '21']) await put(`/routes/${key}`, key);
  await cluster.etcdctl(['del', '--prefix', '/routes/1']);
  await warden.backup();
  await compact();
  const missing = await call('get latest /routes/12 --put --yes');
  expect((await follow(missing)).stderr).toContain('confirmation required');
  // No source has the revisions since the backup, so the command that names the deletion comes next.
  const unnamed = await follow(missing, '--yes');
  expect((await follow(unnamed, '--yes')).stdout).toContain('1 of 1 restored');
  const asked = await call('get latest /routes/ --put-prefix --yes');
  expect(asked).toMatchObject({ code: 0, stdout: expect.stringContaining('nothing to put') });
  await follow(await follow(asked, '--yes'), '--yes');
  expect(await cluster.etcdctl(['get', '--prefix', '/routes/', '--print-value-only'])).toBe('11\n12\n21\n');
});

test('a deleted plain key is found although it is named like a Kubernetes object', async () => {
  for (const hasKubernetes of [true, false]) {
    if (!hasKubernetes) await cluster.etcdctl(['del', '--prefix', '/registry/']);
    await put('services/web', 'address');
    await cluster.etcdctl(['del', 'services/web']);
    expect((await call('undelete services/web --yes')).stdout).toContain('1 of 1 restored');
  }
});

describe('encrypted Secrets', () => {
  async function putSecret(name: string, key: TestKey): Promise<Buffer> {
    const value = encryptedValue(key, `/registry/secrets/shop/${name}`, secretValue('shop', name, { password: 'hunter2' }));
    await put(`/registry/secrets/shop/${name}`, value);
    return value;
  }
  const PASSWORD = btoa('hunter2');

  test.each(['aescbc', 'aesgcm', 'secretbox'] as const)('under %s are shown only with --show-secrets and the right key', async (kind) => {
    writeKeys('live.json', testKey(kind, 'one'));
    const stored = await putSecret('login', testKey(kind, 'one'));
    await warden.backup();
    for (const target of ['latest secret/login', 'latest', 'live secrets']) {
      const hidden = await call(`get ${target} -n shop --yaml`);
      expect(hidden.stdout + hidden.stderr).not.toContain(PASSWORD);
      expect((await follow(hidden)).stdout).toContain(PASSWORD);
    }
    const get = 'get latest secret/login -n shop --show-secrets';
    expect((await call(get, '--raw')).stdout).toMatch(/^k8s:enc:/);
    const fields = { content: 'sealed', encryptedBy: `${kind}:v1:one`, value: stored.toString('base64') };
    expect((await call(get, '--json')).json()).toMatchObject({ ...fields, object: { data: { password: PASSWORD } } });
    const wrong = ['--encryption-config', writeKeys('wrong.json', testKey(kind, 'one', 'x'))];
    expect(await call(get, ...wrong)).toMatchObject({
      code: 10,
      stdout: '',
      stderr: expect.stringContaining('another key with the same name'),
    });
    expect((await call('get latest -n shop --yaml --show-secrets', ...wrong)).code).toBe(3);
    expect(await call(get, '--encryption-config', warden.configPath)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('not a valid'),
    });
  });

  test('with a retired key stop the whole put, unless that is accepted', async () => {
    await putSecret('a', testKey('aescbc', 'one'));
    await putSecret('b', testKey('aescbc', 'retired'));
    await warden.backup();
    await cluster.etcdctl(['del', '--prefix', '/registry/secrets/']);
    const line = 'get latest /registry/secrets/ --put-prefix --kubernetes --yes';
    expect(await call(line)).toMatchObject({ code: 14, stderr: expect.stringContaining('cannot read /registry/secrets/shop/b') });
    expect(await cluster.etcdctl(['get', '--prefix', '/registry/secrets/'])).toBe('');
    expect((await call(line, '--accept-unreadable')).stdout).toContain('2 of 2 restored');
  });

  test('are not judged by a file that a flag gave to an earlier backup', async () => {
    warden = product({ directory, cluster });
    await putSecret('a', testKey('aescbc', 'one'));
    await call('backup --encryption-config', writeKeys('old.json', testKey('aescbc', 'retired')));
    await cluster.etcdctl(['del', '--prefix', '/registry/secrets/']);
    const stdout = expect.stringContaining('this host cannot tell');
    expect(await call('get latest secret/a -n shop --put --kubernetes --yes')).toMatchObject({ code: 0, stdout });
  });

  test('keep the warning of a restore about a retired key, although a flag names the old file', async () => {
    await putSecret('a', testKey('aescbc', 'one'));
    await warden.backup();
    const live = writeKeys('live.json', testKey('aescbc', 'two'));
    const flags = [`--etcd-servers=${cluster.endpoints[0]}`, `--encryption-provider-config=${live}`];
    const server = spawn('/bin/sh', ['-c', 'read line', 'sh', ...flags], { argv0: 'kube-apiserver' });
    onTestFinished(() => void server.kill());
    const { stdout } = await call('restore latest --plan --json --encryption-config', writeKeys('old.json', testKey('aescbc', 'one')));
    expect(stdout).toContain(`${live} no longer has the aescbc key one`);
  });

  test('under KMS get one complete put command, their possible owners, and a warning before the question', async () => {
    for (const name of ['a', 'b']) await put(`/registry/secrets/shop/${name}`, 'k8s:enc:kms:v2:vault:ciphertext');
    await put('/registry/deployments/shop/web', '{"apiVersion":"apps/v1","kind":"Deployment"}');
    rmSync(join(directory, 'live.json'));
    const { revision } = await warden.backup();
    await cluster.etcdctl(['del', '--prefix', '/registry/secrets/']);
    const get = `get latest secrets -n shop --revision ${revision}`;
    for (const flag of ['--yaml', '--put', '--put-prefix'])
      expect((await call(get, flag)).stderr).toContain(
        `get latest /registry/secrets/shop/ --revision ${revision} --put-prefix --kubernetes`,
      );
    const asked = await call(get, '--yaml', '--show-secrets');
    expect(asked.code).toBe(3);
    const namespace = `get latest -n shop --revision ${revision} --yaml`;
    expect(await call(namespace, '--show-secrets')).toMatchObject({ code: 3, stdout: expect.stringContaining('kind: ConfigMap') });
    expect((await call(namespace)).code).toBe(0);
    expect(asked.stderr).toMatch(/only the KMS plugin[^]*it may be deployments\.apps\/web/);
    expect((await follow(asked)).stderr).toMatch(/kubectl get secrets -A[^]*confirmation required: put 2 keys/);
  });
});

test('diff counts by kind and namespace, and warns only if nothing was compared', async () => {
  await warden.backup();
  await cluster.etcdctl(['del', APP]);
  for (const key of ['configmaps/shop/a', 'configmaps/shop/b', 'events/shop/a']) await put(`/registry/${key}`, '{}');
  const stdout = expect.stringMatching(/2 +1 +0 +shop +ConfigMap\n.*1 event/);
  expect(await call('diff latest live --summary --exit-code')).toMatchObject({ code: 1, stdout });
  expect(await call('diff latest live /typo --exit-code')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('nothing was compared'),
  });
  expect((await call('diff latest live /tick')).stderr).not.toContain('warning');
});

test('an empty prefix puts all keys, with a warning', async () => {
  await warden.backup();
  expect(await call('get latest', '', '--put-prefix', '--dry-run')).toMatchObject({ code: 0, stderr: expect.stringContaining('ALL keys') });
});

test('a user with one prefix learns why a put is denied, and both suggested ways work', async () => {
  await using own = await startCluster({ minor: '3.6', members: 1 });
  const etcdctl = (line: string): Promise<string> => own.etcdctl(line.split(' '));
  for (const key of ['/team/a', '/team/b', '/billing/x']) await etcdctl(`put ${key} one`);
  const made = product({ directory, cluster: own });
  await made.backup();
  await etcdctl('del --prefix /team/');
  for (const name of ['root', 'team'])
    for (const line of [`user add ${name}:pw`, `role add ${name}`, `user grant-role ${name} ${name}`]) await etcdctl(line);
  await etcdctl('role grant-permission team readwrite --prefix /team/');
  await etcdctl('auth enable');
  const asTeam = (line: string): Promise<CliResult> =>
    runInProcess([...line.split(' '), '--from', made.disk, '--endpoints', own.endpoints[0]!], { env: { ETCDCTL_USER: 'team:pw' } });

  expect((await asTeam('diff latest live /team/')).stdout).toContain('2 removed');
  const { stderr } = await asTeam('get latest /team/a --put --yes');
  expect(stderr).toMatch(/cannot check that .* is a backup of this etcd cluster[^]*--accept-cluster/);
  expect((await asTeam('get latest /team/a --put --yes --accept-cluster')).stdout).toContain('1 of 1 restored');
  await etcdctl(`${/role grant-permission ROLE read \S+/.exec(stderr)![0].replace('ROLE', 'team')} --user root:pw`);
  expect((await asTeam('get latest /team/b --put --yes')).stdout).toContain('1 of 1 restored');
});
