// @programs age etcd-3.5
/** An intact backup is not always restorable. The commands must say so. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { FILE_SETS } from '../../../src/config/formats/file-sets.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { apiServerManifest, configurationText, encryptedValue, testKey, type TestKey } from '../../support/kubernetes/encrypted-values.ts';
import { run } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const SECRET_KEY = '/registry/secrets/shop/db';

let directory: string;
let cluster: Cluster;

beforeAll(async () => {
  directory = temporaryDirectory('limits');
  cluster = await startCluster({ minor: '3.5', members: 1, flags: ['--enable-v2'] });
});

afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

function warden(store: string, ...args: readonly string[]) {
  const location = ['--endpoints', cluster.endpoints[0]!, args[0] === 'backup' ? '--to' : '--from', join(directory, store)];
  return runInProcess([...args, ...location]);
}

async function textOf(store: string, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await warden(store, ...args);
  return `${stdout} ${stderr}`.replaceAll(/\s+/g, ' ');
}

async function putSecret(key: TestKey): Promise<void> {
  const value = encryptedValue(key, SECRET_KEY, Buffer.from('{"kind":"Secret"}')).toString('base64');
  const body = JSON.stringify({ key: Buffer.from(SECRET_KEY).toString('base64'), value });
  expect((await fetch(`${cluster.members[0]!.direct}/v3/kv/put`, { method: 'POST', body })).status).toBe(200);
}

test('a rotated key is listed until its backups are gone, and its removal is reported', async () => {
  const [winter, spring] = [testKey('aescbc', 'winter'), testKey('aescbc', 'spring')];
  const path = join(directory, 'enc.json');
  const flags = ['--encryption-config', path];
  const configure = (...keys: TestKey[]): void => writeFileSync(path, configurationText([{ resources: ['secrets'], keys }]));
  const backUpWith = async (...keys: TestKey[]): Promise<string> => {
    configure(...keys);
    await putSecret(keys[0]!);
    return (await warden('keys', 'backup', '--json', ...flags)).json<{ id: string }>().id;
  };
  const first = await backUpWith(winter);
  await backUpWith(spring, winter);
  const need = `do not remove the aescbc key winter, which backup ${first} needs`;
  expect(await textOf('keys', 'status', ...flags)).toContain(`${need} as long as it is kept`);
  const config = join(directory, 'daily.json');
  const stores = { local: { type: 'local', path: join(directory, 'keys') } };
  const daily = { endpoints: [cluster.endpoints[0]], retention: { keepDaily: 7 }, kubernetes: { encryptionConfig: path } };
  writeFileSync(config, JSON.stringify({ stores, clusters: { default: daily } }));
  const { stdout } = await runInProcess(['status', '--config', config]);
  expect(stdout.replaceAll(/\s+/g, ' ')).toMatch(new RegExp(`${need} until retention removes it, by about \\d{4}-`));

  configure(spring, testKey('aescbc', 'winter', 'x'));
  const lost = `${path} no longer has the aescbc key winter`;
  for (const command of ['status', 'doctor', 'backup']) expect(await textOf('keys', command, ...flags), command).toContain(lost);
  // The backup names the file on this host.
  expect(await textOf('keys', 'restore', first, '--plan', '--data-dir', join(directory, 'new'))).toContain(lost);

  expect((await warden('keys', 'delete', first)).code).toBe(0);
  expect(await textOf('keys', 'status', ...flags)).not.toContain('winter');
});

test("a preset falls short without the API server's encryption configuration, if the data needs a key from it", async () => {
  const preset = join(directory, 'preset');
  const spy = vi.spyOn(FILE_SETS, 'kubeadm', 'get').mockReturnValue([preset]);
  onTestFinished(() => spy.mockRestore());
  const path = join(directory, 'outside.yaml');
  const key = testKey('aescbc', 'outside');
  writeFileSync(path, configurationText([{ resources: ['secrets'], keys: [key] }]));
  for (const name of ['pki', 'manifests']) mkdirSync(join(preset, name), { recursive: true });
  for (const name of ['ca.crt', 'ca.key', 'sa.key']) writeFileSync(join(preset, 'pki', name), name);
  writeFileSync(join(preset, 'manifests/kube-apiserver.yaml'), apiServerManifest(path));
  const recipient = /age1\w+/.exec(await run(program('age-keygen'), []))![0];
  const backUp = async (...flags: string[]): Promise<unknown> => {
    const { code, json } = await warden('preset-store', 'backup', '--json', '--recipients', recipient, '--backup-files', ...flags);
    return { code, shortfalls: json<{ shortfalls: unknown }>().shortfalls };
  };
  const success = { code: 0, shortfalls: [] };
  const message: unknown = expect.stringMatching(/outside.yaml, which the API server needs .* backup.files, .*checkFiles: false/);
  const shortfall = { code: 3, shortfalls: [{ code: 'files-incomplete', message }] };

  await cluster.etcdctl(['put', SECRET_KEY, 'k8s:enc:kms:v2:vault:sealed']);
  expect(await backUp('kubeadm')).toEqual(success);

  await putSecret(key);
  expect(await backUp('kubeadm')).toEqual(shortfall);
  expect(await backUp('kubeadm', '--encryption-config', path)).toEqual(shortfall);
  expect(await backUp('kubeadm', '--backup-files', path)).toEqual(success);
  expect(await backUp('kubeadm', '--no-check-files')).toEqual(success);
  expect(await backUp(preset)).toEqual(success);
});

test('data in the v2 store is reported as not backed up, but an empty v2 store is not', async () => {
  expect(await textOf('v2', 'backup')).not.toContain('v2 store');
  await fetch(`${cluster.members[0]!.direct}/v2/keys/service/pg`, { method: 'PUT', body: new URLSearchParams({ value: 'x' }) });
  for (const command of ['backup', 'status', 'doctor'])
    expect(await textOf('v2', command), command).toContain('the v2 store has 1 top-level entry; the backup contains none of that data');
  expect(await textOf('v2', 'status')).not.toContain('protected since');
  const target = ['--latest', '--data-dir', join(directory, 'without-v2')];
  for (const mode of ['--preview', '--plan'])
    expect(await textOf('v2', 'restore', ...target, mode), mode).toContain('had data of the v2 API');
});

test('a backup falls short only while clients have keys in v2, and none in v3', async () => {
  const v2 = (method: string, path: string) => fetch(`${cluster.members[0]!.direct}/v2/keys/${path}`, { method });
  const backUp = async (): Promise<unknown> => {
    const { code, json } = await warden('v2-only', 'backup', '--json');
    return { code, shortfalls: json<{ shortfalls: { code: string }[] }>().shortfalls.map((each) => each.code) };
  };
  await v2('PUT', 'service/pg?value=x');
  await cluster.etcdctl(['put', '/app', 'x']);
  expect(await backUp()).toEqual({ code: 0, shortfalls: [] });

  // The history of deleted keys is no data.
  await cluster.etcdctl(['del', '--prefix', '/app']);
  await cluster.etcdctl(['del', '--prefix', '/registry']);
  expect(await backUp()).toEqual({ code: 3, shortfalls: ['only-v2-data'] });
  expect(await warden('v2-only', 'status')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('problem: the newest backup falls short'),
  });

  // The directory `service` stays.
  await v2('DELETE', 'service/pg');
  expect(await backUp()).toEqual({ code: 0, shortfalls: [] });
});

test("a plan from a member's data has the same fields as a plan from a backup", async () => {
  await warden('plan', 'backup');
  await cluster.etcdctl(['put', 'later', 'x']);
  const [member] = cluster.members;
  await member!.kill('SIGTERM');
  const plan = await warden('plan', 'recover', '--plan', '--platform', 'plain', '--data-dir', member!.dataDir, '--json');
  const time: unknown = expect.stringMatching(/^\d{4}-.*Z$/);
  expect(plan.json(), plan.stdout).toMatchObject({
    newest: { sources: [{ kind: 'disk' }, { kind: 'backup' }] },
    source: { time, cluster: 'default', storedBytes: expect.any(Number), etcdVersion: expect.stringMatching(/^3\.5/) },
    preview: { time, ageMs: expect.any(Number), revision: expect.any(String), compared: null, newer: [] },
  });
});
