// @programs etcd-3.5
/** An intact backup is not always restorable. The commands must say so. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { configurationText, encryptedValue, testKey, type TestKey } from '../../support/kubernetes/encrypted-values.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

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

test('a rotated key is listed until its backups are gone, and its removal is reported', async () => {
  const [winter, spring] = [testKey('aescbc', 'winter'), testKey('aescbc', 'spring')];
  const path = join(directory, 'enc.json');
  const flags = ['--encryption-config', path];
  const configure = (...keys: TestKey[]): void => writeFileSync(path, configurationText([{ resources: ['secrets'], keys }]));
  const backUpWith = async (...keys: TestKey[]): Promise<string> => {
    configure(...keys);
    const key = '/registry/secrets/shop/db';
    const value = encryptedValue(keys[0]!, key, Buffer.from('{"kind":"Secret"}')).toString('base64');
    const body = JSON.stringify({ key: Buffer.from(key).toString('base64'), value });
    expect((await fetch(`${cluster.members[0]!.direct}/v3/kv/put`, { method: 'POST', body })).status).toBe(200);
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
