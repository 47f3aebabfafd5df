/** Types the Helm section of docs/reference/reconfigure.md. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { GATEWAY } from '../support/nodes/network.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import { HOME } from '../support/nodes/shell.ts';
import { runStep } from '../support/nodes/tutorial.ts';
import { until } from '../support/processes.ts';

/** Another S3 server, which rejects the keys of the first. */
const SECOND = { address: `${GATEWAY}:7071`, root: `${S3.root}-second`, id: 'second-user', secret: 'second-password' };
const placeholders = { SECOND_BUCKET: 'second', REGION: S3.region, '# endpoint: ENDPOINT': `endpoint: http://${SECOND.address}` };
const env = {
  ...WORKSTATION_S3.env,
  AWS_ENDPOINT_URL: `http://${SECOND.address}`,
  AWS_ACCESS_KEY_ID: SECOND.id,
  AWS_SECRET_ACCESS_KEY: SECOND.secret,
};

const kubectl = 'kubectl -n etcd-warden';
const UPGRADE = `helm upgrade etcd-warden ${CURRENT.chart} -n etcd-warden --reuse-values`;
const ROLLOUT = `${kubectl} rollout status ds/etcd-warden`;
const LONG = { timeoutMs: 420_000 };
const warden = (args: string): string => `${kubectl} exec -i ds/etcd-warden -- etcd-warden ${args}`;

let cluster: Cluster;

const follow = (heading: string): Promise<string[]> =>
  runStep('reference/reconfigure.md', heading, { hosts: { workstation: [cluster.workstation] }, placeholders, env });

async function startSecondServer(): Promise<void> {
  const { network } = cluster;
  await network.sh(['mkdir', '-p', `${SECOND.root}/second`]);
  const script = `echo $$ >${SECOND.root}/pid; exec versitygw --port=${SECOND.address} --region=${S3.region} --quiet posix ${SECOND.root}`;
  await network.start(['sh', '-c', script], `${SECOND.root}/log`, { ROOT_ACCESS_KEY: SECOND.id, ROOT_SECRET_KEY: SECOND.secret });
}

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  await startSecondServer();
  await cluster.createNamespace('etcd-warden', 'privileged');
  await cluster.createNamespace('shop');
  const recipient = await cluster.paste(`
    cd; rm -rf deploy etcd-keys snapshot.db
    mkdir -p deploy/helm etcd-keys
    cp -r ${CURRENT.chart} deploy/helm/etcd-warden
    echo ${SECOND.id} >second-id
    echo ${SECOND.secret} >second-secret
    age-keygen -o etcd-keys/age-identity
    age-keygen -y etcd-keys/age-identity`);
  const values = {
    mode: 'control-plane',
    existingSecret: 'etcd-warden',
    config: { stores: { offsite: { type: 's3', bucket: S3.bucket, region: S3.region, endpoint: S3.endpoint } } },
    clusterDefaults: { retention: { keepMonthly: 12 }, encryption: { recipients: [recipient.trim()] } },
  };
  await cluster.workstation.write(`${HOME}/values.yaml`, JSON.stringify(values));
  await cluster.paste([`helm install etcd-warden ${CURRENT.chart} -n etcd-warden --values ~/values.yaml`, ROLLOUT], LONG);
});

afterAll(() => cluster?.network.sh(`kill "$(cat ${SECOND.root}/pid)"; rm -rf ${SECOND.root}`));

test('in a rollout, daemons whose store fails become ready', async () => {
  await cluster.network.sh(['mv', `${S3.root}/${S3.bucket}`, `${S3.root}/away`]);
  await cluster.paste([`${UPGRADE} --set podAnnotations.restart=once`, ROLLOUT], LONG);
  const isUnhealthy = async (): Promise<boolean> =>
    (await cluster.nodes[0].attempt('busybox wget -q -O - http://127.0.0.1:9378/readyz')).stderr.includes('503');
  await until(isUnhealthy, '/readyz does not fail', { timeoutMs: 120_000, everyMs: 2_000 });
  expect(await cluster.get('-n etcd-warden ds/etcd-warden')).toHaveProperty('status.numberReady', 3);
  await cluster.network.sh(['mv', `${S3.root}/away`, `${S3.root}/${S3.bucket}`]);
});

test('a rollout stops at the first daemon that cannot start, and a rollback replaces it', async () => {
  await cluster.paste(`${UPGRADE} --set clusterDefaults.backup.timeZone=Europe/Berln`);
  const hasRestarted = `${kubectl} get pods -o 'jsonpath={..restartCount}' | grep -q '[2-9]'`;
  await until(() => cluster.workstation.succeeds(hasRestarted), 'no daemon restarts', { timeoutMs: 240_000, everyMs: 3_000 });
  expect(await cluster.workstation.succeeds(`${ROLLOUT} --timeout=5s`)).toBe(false);
  expect(await cluster.get('-n etcd-warden ds/etcd-warden')).toMatchObject({ status: { updatedNumberScheduled: 1, numberReady: 2 } });
  await cluster.paste(['helm rollback etcd-warden -n etcd-warden', ROLLOUT], LONG);
});

test('the hints in a pod name `export -`, standard input and the key of the Secret, and they work', async () => {
  await until(() => cluster.workstation.succeeds(warden('backup')), 'no backup succeeds', { timeoutMs: 180_000, everyMs: 5_000 });
  expect((await cluster.workstation.attempt(warden('export latest snapshot.db'))).stderr).toContain('export ID - > snapshot.db');
  const { stderr } = await cluster.workstation.attempt(warden('export latest - >/dev/null'));
  expect(stderr).toMatch(/add the key age-identity .* --identity-file \/dev\/stdin/);
  await cluster.paste(`cat ~/etcd-keys/age-identity | ${warden('export latest - --identity-file /dev/stdin')} >/dev/null`);
  const patch = `{\\"data\\":{\\"age-identity\\":\\"$(base64 -w0 ~/etcd-keys/age-identity)\\"}}`;
  await cluster.paste(`${kubectl} patch secret etcd-warden --patch "${patch}"`);
});

test('a second bucket with its own keys gets the earlier backups', async () => {
  expect((await follow('Add a bucket with its own keys')).join()).toMatch(/offsite +second +copied/);
});

test('the copied backup is a snapshot that only its owner can read', async () => {
  await follow('Copy a backup out');
  expect(await cluster.paste('cd; stat -c %a snapshot.db; etcd-warden get ./snapshot.db namespace/shop --yaml')).toMatch(
    /^600\n[^]*name: shop/,
  );
});

test('after a store is retired, backups succeed without it', async () => {
  await follow('Retire a store of the release');
  const output = await cluster.paste(warden('backup'));
  expect(output).toContain('second: stored and confirmed');
  expect(output).not.toContain('offsite');
});

test('a deleted namespace comes back, and the workstation reads the same objects from the bucket', async () => {
  await cluster.paste('kubectl delete namespace shop');
  const applied = expect.stringContaining('secret/etcd-warden serverside-applied');
  expect(await follow('Get a namespace back')).toEqual([applied, applied]);
  expect(await cluster.get('-n shop secret/etcd-warden')).toHaveProperty('data.s3-access-key-id', btoa(S3.accessKey));
});

test('the notes and the Job warn of stores on an emptyDir, but not of one on the node', async () => {
  const paths = { example: '/var/lib/etcd-warden/backups', memory: '/memory', node: '/node' };
  const values = {
    mode: 'cronjob',
    cronjob: { onControlPlane: true },
    config: { stores: Object.fromEntries(Object.entries(paths).map(([name, path]) => [name, { type: 'local', path }])) },
    volumes: [
      { name: 'memory', emptyDir: { medium: 'Memory' } },
      { name: 'node', hostPath: { path: '/var/lib/etcd-warden-store', type: 'DirectoryOrCreate' } },
    ],
    volumeMounts: ['memory', 'node'].map((name) => ({ name, mountPath: `/${name}` })),
  };
  const notes = await cluster.paste(`${UPGRADE} --values -`, { input: JSON.stringify(values) });
  expect(notes.match(/\w+(?=: \S+ is on the emptyDir)/g)).toEqual(['example', 'memory']);
  const log = await cluster.paste(
    [
      `${kubectl} wait --for=delete pods --selector=pod-template-generation --timeout=2m`,
      `${kubectl} create job first --from=cronjob/etcd-warden`,
      `${kubectl} wait --for=condition=Complete job/first --timeout=4m`,
      `${kubectl} logs job/first`,
    ],
    LONG,
  );
  expect(new Set(log.match(/\w+(?= \(\S+\) is on an emptyDir)/g)), log).toEqual(new Set(['example', 'memory']));
});

test('the CronJob pauses and resumes', async () => {
  await follow('Pause the CronJob');
  expect(await cluster.get('-n etcd-warden cronjob/etcd-warden')).toHaveProperty('spec.suspend', true);
  await cluster.paste(`${UPGRADE} --set cronjob.suspend=false`);
  expect(await cluster.get('-n etcd-warden cronjob/etcd-warden')).toHaveProperty('spec.suspend', false);
});
