// @programs age etcd-3.6 kube-apiserver
/** A real API server encrypts Secrets. Each backup must report which encryption keys they need, and which key is missing. */
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Manifest, NeededKey } from '../../../src/format/types.ts';
import { isEveryVariantTested, program, variants } from '../../../tools/programs.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { apiServerManifest, configurationText, testKey, type TestKey } from '../../support/kubernetes/encrypted-values.ts';
import { startKmsPlugin } from '../../support/kubernetes/kms-plugin.ts';
import { startApiserver, type Apiserver } from '../../support/kubernetes/kube-apiserver.ts';
import { run } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

/** Each rotation starts an API server, so `npm run test:slow` covers only one provider. */
const PROVIDERS = variants(['aescbc'], ['aesgcm', 'secretbox']);

const SECRET = Buffer.from('content of a secret').toString('base64');

let directory: string;
let cluster: Cluster;

beforeAll(async () => {
  directory = temporaryDirectory('keys');
  cluster = await startCluster({ minor: '3.6', members: 1 });
});

afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

/** Sets up the host of a new control plane, with etcd-warden. The shared etcd is emptied first. */
async function controlPlane(name: string) {
  await cluster.etcdctl(['del', '--prefix', '/']);
  const kubernetesDirectory = join(directory, name, 'etc/kubernetes');
  const path = join(kubernetesDirectory, 'enc/enc.yaml');
  mkdirSync(join(kubernetesDirectory, 'enc'), { recursive: true });
  mkdirSync(join(kubernetesDirectory, 'manifests'));
  const nameInManifest = (file?: string): void =>
    writeFileSync(join(kubernetesDirectory, 'manifests/kube-apiserver.yaml'), apiServerManifest(file));
  nameInManifest(path);
  const identity = join(directory, name, 'identity.txt');
  await run(program('age-keygen'), ['-o', identity]);
  const recipient = /age1\w+/.exec(readFileSync(identity, 'utf8'))![0];
  const { configPath } = product({
    directory: join(directory, name, 'product'),
    cluster,
    clusterOptions: { encryption: { recipients: [recipient], identityFile: identity }, backup: { files: [kubernetesDirectory] } },
  });
  const warden = async (...args: string[]) => runInProcess([...args, '--config', configPath]);
  return {
    path,
    machine: kubernetesDirectory,
    output: join(directory, name, 'product'),
    warden,
    nameInManifest,
    configure: (text: string) => writeFileSync(path, text),
    start: (file = path) =>
      startApiserver({ etcd: cluster.endpoints, flags: [`--encryption-provider-config=${file}`, `--etcd-prefix=/${name}`] }),
    async backedUp(): Promise<{ manifest: Manifest; keys: readonly NeededKey[]; errLines: string }> {
      const backup = await warden('backup');
      expect(backup.code, backup.stdout + backup.stderr).toBe(0);
      const { manifest } = (await warden('show', 'latest', '--json')).json<{ manifest: Manifest }>();
      const ofSecrets = manifest.kubernetes?.keys?.filter(({ resource }) => resource === 'secrets') ?? [];
      return { manifest, keys: ofSecrets, errLines: backup.stdout };
    },
  };
}

async function writeSecrets(server: Apiserver, prefix: string, count: number): Promise<void> {
  const responses = Array.from({ length: count }, (_, index) =>
    server.post('/api/v1/namespaces/default/secrets', JSON.stringify({ metadata: { name: `${prefix}-${index}` }, data: { a: SECRET } })),
  );
  for (const { status, body } of await Promise.all(responses)) expect(status, JSON.stringify(body)).toBe(201);
}

/** Creates what the control plane controllers would publish, and the files that it derives from. No controller runs here. */
async function publish(server: Apiserver, kubernetesDirectory: string): Promise<void> {
  const own = (name: string): string => readFileSync(join(server.env['HOME']!, name), 'utf8');
  const space = '/api/v1/namespaces/default';
  const create = async <T>(path: string, object: object): Promise<T> => {
    const { status, body } = await server.post<T>(`${space}/${path}`, JSON.stringify(object));
    expect(status, JSON.stringify(body)).toBe(201);
    return body;
  };
  mkdirSync(join(kubernetesDirectory, 'pki'));
  writeFileSync(join(kubernetesDirectory, 'pki/ca.crt'), own('apiserver.crt'));
  writeFileSync(join(kubernetesDirectory, 'pki/sa.key'), own('accounts.pem'));
  await create('configmaps', { metadata: { name: 'kube-root-ca.crt' }, data: { 'ca.crt': own('apiserver.crt') } });
  await create('serviceaccounts', { metadata: { name: 'builder' } });
  const { status } = await create<{ status: { token: string } }>('serviceaccounts/builder/token', { spec: {} });
  await create('secrets', {
    metadata: { name: 'builder', annotations: { 'kubernetes.io/service-account.name': 'builder' } },
    type: 'kubernetes.io/service-account-token',
    data: { token: Buffer.from(status.token).toString('base64') },
  });
}

describe.each(PROVIDERS)('%s', (kind) => {
  test('after two rotations, a dropped key that is still needed is reported until it is added back', async () => {
    const it = await controlPlane(kind);
    const [first, second, third] = ['one', 'two', 'three'].map((name) => testKey(kind, name)) as [TestKey, TestKey, TestKey];
    const configure = (...keys: TestKey[]): void => it.configure(configurationText([{ resources: ['secrets'], keys }]));
    const rotations: readonly (readonly [number, ...TestKey[]])[] = [
      [12, first],
      [3, second, first],
      [1, third, second, first],
    ];
    for (const [count, ...keys] of rotations) {
      configure(...keys);
      const server = await it.start();
      try {
        await writeSecrets(server, keys[0]!.name, count);
        if (keys[0] === third) await publish(server, it.machine);
      } finally {
        await server.stop();
      }
    }
    const complete = await it.backedUp();
    const keyId: unknown = expect.stringMatching(/^[0-9a-f]{6}$/);
    expect(complete.keys).toEqual([
      { resource: 'secrets', provider: kind, key: 'one', keyId, values: 12, tried: 12, old: true },
      { resource: 'secrets', provider: kind, key: 'two', keyId, values: 3, tried: 3, old: true },
      { resource: 'secrets', provider: kind, key: 'three', keyId, values: 2, tried: 2 },
    ]);
    expect(complete.manifest.kubernetes?.configuration).toMatchObject({ path: it.path, stored: 'yes' });
    expect(complete.manifest.kubernetes?.files?.map(({ what, outcome }) => [what, outcome])).toEqual([
      ['ca', 'same'],
      ['service-account-key', 'same'],
    ]);
    expect(complete.errLines).toContain(`12 secrets still need the ${kind} key one: do not remove it`);

    configure(third, second);
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(join(it.machine, 'pki/sa.key'), privateKey.export({ type: 'sec1', format: 'pem' }));
    const missing = `12 secrets need the ${kind} key one, which ${it.path} does not have for them`;
    const dropped = await it.backedUp();
    expect(dropped.errLines).toContain(missing);
    expect(dropped.errLines).toContain(
      "pki/sa.key is stored with the backup, but a different key signed the cluster's service account tokens",
    );
    const doctor = await it.warden('doctor');
    expect(doctor.code).toBe(15);
    expect(doctor.stdout).toContain(missing);
    expect(doctor.stdout).toContain(`export ${complete.manifest.id} --files`);
    const problem = 'a restored API server would be unable to read some data';
    expect((await it.warden('status')).stdout).toContain(problem);

    configure(third, second, first);
    expect((await it.backedUp()).keys).toEqual(complete.keys);
    expect((await it.warden('status')).stdout).not.toContain(problem);
    const plan = await it.warden('restore', 'latest', '--plan', '--data-dir', join(directory, 'new'), '--platform', 'kubeadm');
    expect(plan.stdout.replaceAll(/\s+/g, ' ')).toContain(`12 secrets still need the ${kind} key one`);

    const files = readdirSync(it.output, { recursive: true, withFileTypes: true }).filter((file) => file.isFile());
    expect(files.length).toBeGreaterThan(5);
    const secrets = [SECRET, 'content of a secret', ...[first, second, third].flatMap(({ key }) => [key.toString('base64'), String(key)])];
    for (const { parentPath, name } of files) {
      const content = readFileSync(join(parentPath, name), 'latin1');
      expect(
        secrets.filter((secret) => content.includes(secret)),
        name,
      ).toEqual([]);
    }
  });
});

test('only the file that the API server names is tested, and the backup says if that file is not stored', async () => {
  const it = await controlPlane('named');
  const used = join(directory, 'named/enc.yaml');
  writeFileSync(used, configurationText([{ resources: ['secrets'], keys: [testKey('aescbc', 'used')] }]));
  it.configure(configurationText([{ resources: ['secrets'], keys: [testKey('aescbc', 'stale')], identity: false }]));
  it.nameInManifest(used);
  const codesOf = ({ warnings }: Manifest): string[] => warnings.map(({ code }) => code).filter((code) => code.startsWith('encryption-'));
  {
    await using server = await it.start(used);
    await writeSecrets(server, 'secret', 2);
    const { manifest, keys } = await it.backedUp();
    expect(manifest.kubernetes?.configuration).toMatchObject({ path: used, stored: 'no' });
    expect(keys).toMatchObject([{ key: 'used', tried: 2 }]);
    expect(codesOf(manifest)).toEqual(['encryption-config-not-stored']);
  }
  const stopped = await it.backedUp();
  expect(codesOf(stopped.manifest)).toEqual(['encryption-keys-untried']);
  expect(stopped.errLines).toContain(`${used}, which the API server uses, is not stored with the backup`);

  it.nameInManifest();
  const unnamed = await it.backedUp();
  expect(codesOf(unnamed.manifest)).toEqual(['encryption-keys-untried']);
  expect(unnamed.errLines).toContain(`no --encryption-provider-config of an API server names ${it.path}`);
});

test.runIf(isEveryVariantTested())('a KMS plugin is reported with its key, because only the plugin can decrypt', async () => {
  const it = await controlPlane('kms');
  await using plugin = await startKmsPlugin(join(directory, 'kms.sock'), 'keys/7');
  const kms = { apiVersion: 'v2', name: 'vault', endpoint: plugin.endpoint };
  const rule = { resources: ['*.*'], providers: [{ kms }, { identity: {} }] };
  it.configure(JSON.stringify({ apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration', resources: [rule] }));
  await using server = await it.start();
  await writeSecrets(server, 'sealed', 2);
  const { manifest, errLines } = await it.backedUp();
  expect(manifest.kubernetes?.keys).toMatchObject([{ provider: 'kms v2', key: 'vault', keyId: 'keys/7' }]);
  expect(manifest.kubernetes?.keys?.[0]).not.toHaveProperty('tried');
  const drill = await it.warden('drill', '--shared-disk', '--etcd', program('etcd', '3.6'));
  expect(drill.stdout).toContain('API server keys that the data needs:\n- ');
  expect(errLines).toContain('the KMS v2 plugin vault with its key keys/7, which was not tried');
});
