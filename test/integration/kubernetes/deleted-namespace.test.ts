// @programs etcd-3.6 kube-apiserver kubeadm helm
/** Follows docs/guides/keys.md with a real API server and its controllers. The tests build on each other. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { command } from '../../../src/util/quote.ts';
import { program } from '../../../tools/programs.ts';
import { storeChangesSince } from '../../support/backups/stored-changes.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { startControllerManager } from '../../support/kubernetes/controller-manager.ts';
import { configurationText, testKey } from '../../support/kubernetes/encrypted-values.ts';
import { type Apiserver, startApiserver } from '../../support/kubernetes/kube-apiserver.ts';
import { run, until } from '../../support/processes.ts';
import { type Product, product } from '../../support/product.ts';
import { withOwnState } from '../../support/run-in-process.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const GUIDE = readFileSync(join(import.meta.dirname, '../../../docs/guides/keys.md'), 'utf8');
const SHOP = '/api/v1/namespaces/shop';

let directory: string;
let cluster: Cluster;
let server: Apiserver;
let controllers: AsyncDisposable;
let warden: Product;

beforeAll(async () => {
  directory = temporaryDirectory('namespace');
  cluster = await startCluster({ minor: '3.6', members: 1 });
  server = await startApiserver({ etcd: cluster.endpoints, flags: [`--encryption-provider-config=${writeKeys('live.json', 'one')}`] });
  controllers = await startControllerManager(server);
  warden = product({ directory, cluster });
});

afterAll(async () => {
  await controllers?.[Symbol.asyncDispose]();
  await server?.stop();
  await cluster?.stop();
});

function writeKeys(file: string, name: string): string {
  writeFileSync(join(directory, file), configurationText([{ resources: ['secrets'], keys: [testKey('aescbc', name)] }]));
  return join(directory, file);
}

/** Types a line into a shell, and returns the screen with the exit code. */
function type(line: string): Promise<string> {
  const commands = { 'etcd-warden': [process.execPath, WARDEN], kubectl: [program('kubectl')], helm: [program('helm')] };
  const tools = Object.entries(commands)
    .map(([name, args]) => `${name}() { ${command(...args)} "$@"; }`)
    .join('; ');
  const env = { ...server.env, ...withOwnState(), ETCD_WARDEN_CONFIG: warden.configPath };
  return run('bash', ['-o', 'pipefail', '-c', `${tools}; { ${line}; } 2>&1; echo "exit code $?"`], { env, cwd: directory });
}

function pipesIn(screen: string): string[] {
  return screen.match(/(?<=^ {2})etcd-warden get .+$/gm) ?? [];
}

function field(object: string, path: string): Promise<string> {
  return server.kubectl(['get', object, '-n', 'shop', '-o', `jsonpath={${path}}`]);
}

async function createOwnedSecret(name: string, uid: string): Promise<void> {
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid, controller: true }];
  const secret = { metadata: { name, ownerReferences }, stringData: { password: `${name}-password` } };
  expect((await server.post(`${SHOP}/secrets`, JSON.stringify(secret))).status).toBe(201);
}

/** When the garbage collector has deleted a new Secret whose owner is gone, it has seen all earlier ones. */
async function waitForGarbageCollector(): Promise<void> {
  await createOwnedSecret('canary', 'gone');
  await until(async () => (await server.get(`${SHOP}/secrets/canary`)).status === 404, 'the garbage collector does not run');
}

async function waitForControllers(): Promise<void> {
  await until(async () => (await field('pvc/data', '.status.phase')) === 'Bound', 'the PVC is not bound');
  await until(async () => (await field('secret/token', '.data.token')) !== '', 'the token is missing');
  await until(async () => (await field('deployment/web', '.status.replicas')) === '2', 'the pods are missing');
}

test("a namespace that was deleted between two backups comes back with the guide's first command and what that prints", async () => {
  await server.kubectl(['create', '-f', join(import.meta.dirname, 'shop.yaml')]);
  await waitForControllers();
  const before = await warden.backup();
  // Only the change log has these.
  await createOwnedSecret('owned', await field('deployment/web', '.metadata.uid'));
  await server.patch(`${SHOP}/configmaps/app`, '{"data":{"url":"last"}}');
  await server.kubectl(['delete', 'namespace', 'shop']);
  const log = await storeChangesSince(before, cluster, warden);
  await cluster.etcdctl(['compact', '--physical', String(log.last)]);
  await warden.backup();
  await warden.backup();

  const first = await type(/^\$ (etcd-warden .+ namespace\/.+)$/m.exec(GUIDE)![1]!);
  expect(first).toMatch(/The deletion of namespace shop began at revision \d+ \(20/);
  const second = await type(pipesIn(first)[0]!);
  expect(second).toContain('exit code 0');
  expect(await type(/^ +(kubectl patch pv .+)$/m.exec(second)![1]!)).toContain('exit code 0');

  await waitForControllers();
  await waitForGarbageCollector();
  for (const name of ['plain', 'owned']) expect(atob(await field(`secret/${name}`, '.data.password'))).toBe(`${name}-password`);
  expect(await field('pvc/data', '.spec.volumeName')).toBe('disk-1');
  expect(await field('service/web', '.spec.clusterIP')).toMatch(/^10\./);
  // This needs the token, its service account and the RoleBinding.
  const token = atob(await field('secret/token', '.data.token'));
  expect(await server.kubectl(['--token', token, 'get', 'configmap/app', '-n', 'shop', '-o', 'jsonpath={.data.url}'])).toBe('last');
});

test("a namespace and an object come back from etcd's history, without a store", async () => {
  await server.kubectl(['create', 'namespace', 'team']);
  await server.kubectl(['create', 'configmap', 'app', '-n', 'team', '--from-literal=url=last']);
  await server.kubectl(['create', 'secret', 'generic', 'login', '-n', 'team', '--from-literal=password=hunter2']);
  const read = (object: string): Promise<string> => server.kubectl(['get', object, '-n', 'team', '-o', 'jsonpath={.data}']);
  for (const target of ['namespace/team', 'configmap/app -n team']) {
    await server.kubectl(['delete', ...target.split(' ')]);
    const preview = await type(`unset ETCD_WARDEN_CONFIG; etcd-warden undelete ${target} --endpoints ${cluster.endpoints[0]}`);
    expect(preview).toContain("Source: etcd's history");
    expect(await type(`unset ETCD_WARDEN_CONFIG; ${pipesIn(preview)[0]}`)).toContain('exit code 0');
    expect([await read('configmap/app'), await read('secret/login')]).toEqual(['{"url":"last"}', `{"password":"${btoa('hunter2')}"}`]);
  }
});

test('kubectl replace undoes an overwritten ConfigMap, including its added keys', async () => {
  await createOwnedSecret('login', await field('deployment/web', '.metadata.uid'));
  await warden.backup();
  await server.patch(`${SHOP}/configmaps/app`, '{"data":{"url":"bad","proxy":"bad"}}');
  await type('etcd-warden get latest configmap/app -n shop --yaml | kubectl replace -f -');
  expect(await field('configmap/app', '.data')).toBe('{"url":"last"}');
});

test('a Secret that is put back stays if its owner is put first, as the warning says', async () => {
  await server.kubectl(['delete', 'secret/login', 'deployment/web', '-n', 'shop']);
  const put = 'etcd-warden get latest secret/login -n shop --put --kubernetes';
  const [, owner] = /put the owner first: `(.+?)`/.exec(await type(`${put} --dry-run`))!;
  expect(await type(`${owner} --yes && ${put} --yes`)).toContain('exit code 0');
  await waitForGarbageCollector();
  expect(atob(await field('secret/login', '.data.password'))).toBe('login-password');
});

test('a Secret with a retired key is not put back, even with the old file at hand, and the printed pipe restores it', async () => {
  await server.delete(`${SHOP}/secrets/plain`);
  writeKeys('live.json', 'two');
  const refusal = await type(
    `etcd-warden get latest secret/plain -n shop --put --kubernetes --yes --encryption-config ${writeKeys('old.json', 'one')}`,
  );
  expect(refusal).toMatch(/aescbc:v1:one is not among the keys of .*live\.json[^]*exit code 14/);
  expect((await server.get(`${SHOP}/secrets/plain`)).status).toBe(404);
  await type(/`(etcd-warden .+?)`/.exec(refusal)![1]!);
  expect(atob(await field('secret/plain', '.data.password'))).toBe('plain-password');
});

describe('a Helm release', () => {
  test('that was uninstalled before its namespace was deleted comes back with the second command', async () => {
    writeKeys('live.json', 'one');
    mkdirSync(join(directory, 'chart/templates'), { recursive: true });
    writeFileSync(join(directory, 'chart/Chart.yaml'), '{ apiVersion: v2, name: blog, version: 1.0.0 }');
    writeFileSync(
      join(directory, 'chart/templates/app.yaml'),
      'apiVersion: v1\nkind: ConfigMap\nmetadata: { name: app }\ndata: { url: {{ .Values.url }} }',
    );
    expect(await type('helm install blog ./chart -n blog --create-namespace --set url=old')).toContain('exit code 0');
    expect(await type('helm uninstall blog -n blog && kubectl delete namespace blog')).toContain('exit code 0');
    await warden.backup();
    const hint = await type('etcd-warden undelete namespace/blog');
    const [, lacking = ''] = /That lacks (.*), whose deletion began/.exec(hint) ?? [];
    expect(lacking.split(', ').toSorted()).toEqual(['configmaps/app', 'secrets/sh.helm.release.v1.blog.v1']);
    const restored = await type(pipesIn(hint).at(-1)!);
    expect(restored).toContain('exit code 0');
    // The history of etcd has the release from before Helm marked it as uninstalling.
    expect(restored).not.toContain('helm rollback');
    expect(await type('helm status blog -n blog')).toContain('STATUS: deployed');
  });

  test('needs --force-conflicts for its next upgrade, as the guide says', async () => {
    const upgrade = 'helm upgrade blog ./chart -n blog --set url=new';
    expect(await type(upgrade)).toMatch(/conflict with "kubectl"[^]*exit code 1/);
    expect(await type(`${upgrade} --force-conflicts`)).toContain('exit code 0');
  });
});

test('server-side apply rejects the objects that get a warning about a duplicate, and kubectl create restores them', async () => {
  const container = { name: 'web', image: 'web' };
  const twice = (item: object): object[] => [item, item];
  const specs = {
    env: { containers: [{ ...container, env: twice({ name: 'A', value: '1' }) }] },
    port: { containers: [{ ...container, ports: twice({ containerPort: 80 }) }] },
    pull: { containers: [container], imagePullSecrets: twice({ name: 'login' }) },
    alias: { containers: [container], hostAliases: twice({ ip: '192.0.2.1', hostnames: ['db'] }) },
  };
  for (const [name, spec] of Object.entries(specs))
    expect((await server.post(`${SHOP}/podtemplates`, JSON.stringify({ metadata: { name }, template: { spec } }))).status).toBe(201);
  await warden.backup();
  await server.delete(`${SHOP}/podtemplates`);
  const get = 'etcd-warden get latest podtemplates -n shop --yaml';
  const screen = await type(`${get} | kubectl apply --server-side -f -`);
  expect(screen.match(/server-side apply rejects a duplicate/g)).toHaveLength(4);
  expect(screen.match(/duplicate entries for key/g)).toHaveLength(4);
  expect(await type(`${get} | ${/`(kubectl create .+?)`/.exec(screen)![1]}`)).toContain('exit code 0');
});
