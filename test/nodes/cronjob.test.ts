import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { isEveryVariantTested } from '../../tools/programs.ts';
import { CHART, type Manifest, podTemplateOf } from '../support/kubernetes/kube-chart.ts';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { HELM_S3, useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';

const kubectl = 'kubectl -n backups';
/** The tests start the Jobs. */
const RARELY = `'--set=config.clusters.main.backup.schedule=0 0 29 2 *'`;
const PKI = '/etc/kubernetes/pki/etcd';

let cluster: Cluster;
beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
});

describe('the chart in cronjob mode, in a restricted namespace', () => {
  beforeAll(async () => {
    await cluster.createNamespace('backups');
    await cluster.nodes[0].sh(`${kubectl} create secret generic etcd-client-tls --from-file=${PKI}/ca.crt \\
      --from-file=tls.crt=${PKI}/healthcheck-client.crt --from-file=tls.key=${PKI}/healthcheck-client.key`);
    const endpoints = `'--set=config.clusters.main.endpoints={${cluster.nodes.map(({ address }) => `https://${address}:2379`).join(',')}}'`;
    await cluster.paste([
      `helm install etcd-warden ${CURRENT.chart} -n backups --values=${CURRENT.chart}/examples/cronjob.yaml ${HELM_S3} ${endpoints} ${RARELY}`,
    ]);
  });

  test.runIf(isEveryVariantTested())('stores a backup that a host outside the cluster can read', async () => {
    await cluster.paste([
      `${kubectl} create configmap saved --from-literal=color=green`,
      `${kubectl} create job backup --from=cronjob/etcd-warden`,
      `${kubectl} wait --for=condition=Complete job/backup --timeout=4m`,
    ]);
    const read = `etcd-warden get latest configmap/saved -n backups --yaml --from '${WORKSTATION_S3.address}'`;
    expect(await cluster.paste(read, { env: WORKSTATION_S3.env })).toContain('color: green');
  });

  test('without backups, runs a round of maintenance that needs no store', async () => {
    const endpoints = cluster.nodes.map(({ address }) => `https://${address}:2379`).join(',');
    const values = `--values=${CURRENT.chart}/examples/maintenance.yaml '--set=config.clusters.main.endpoints={${endpoints}}'`;
    const log = await cluster.paste([
      `helm install upkeep ${CURRENT.chart} -n backups ${values} '--set=config.clusters.main.maintenance.schedule=0 0 29 2 *' >/dev/null`,
      `${kubectl} create job round --from=cronjob/upkeep-etcd-warden >/dev/null`,
      `${kubectl} wait --for=condition=Complete job/round --timeout=4m >/dev/null`,
      `${kubectl} logs job/round`,
    ]);
    expect(log).toContain('cluster main: nothing to do');
    expect(log).not.toContain('cannot write the maintenance record');
  });

  test('fails without a retry when a credential is missing, and leaves the reason in the termination message', async () => {
    const pods = await cluster.paste([
      `${kubectl} patch secret etcd-client-tls --type=json -p '[{"op":"remove","path":"/data/tls.key"}]' >/dev/null`,
      `${kubectl} create job failing --from=cronjob/etcd-warden >/dev/null`,
      `${kubectl} wait --for=condition=Failed job/failing --timeout=4m >/dev/null`,
      `${kubectl} get pods -l job-name=failing -o json`,
    ]);
    const terminated = { exitCode: 2, message: expect.stringContaining('tls.key') };
    expect(JSON.parse(pods)).toMatchObject({ items: [{ status: { containerStatuses: [{ state: { terminated } }] } }] });
  });
});

// Each test continues the one before.
describe('CronJobs alone, for an etcd near its quota', () => {
  const shop = 'kubectl -n shop';
  const MEMBERS = ['etcd-0', 'etcd-1', 'etcd-2'];
  const ENDPOINTS = MEMBERS.map((name) => `http://${name}.etcd-headless:2379`);
  const QUOTA = 32 * 2 ** 20;
  /** The nodes already have this image. */
  const { image: ETCD_IMAGE } = parse(readFileSync(join(CHART, 'values.yaml'), 'utf8')).sidecar as { image: string };
  /** Overwrites one key through etcd's JSON gateway, until the history fills 85 % of the quota. */
  const FILLER = `
    const call = (path, body) => fetch('${ENDPOINTS[0]}/v3/' + path, { method: 'POST', body: JSON.stringify(body) }).then((reply) => reply.json());
    const put = () => call('kv/put', { key: btoa('counter'), value: btoa('x'.repeat(16000)) });
    while ((await call('maintenance/status', {})).dbSize < ${0.85 * QUOTA}) await Promise.all(Array.from({ length: 8 }, put));`;

  const etcdctl = (args: string): Promise<string> => cluster.paste(`${shop} exec etcd-0 -- etcdctl --command-timeout=20s ${args}`);
  const upgrade = (flags: string): Promise<string> =>
    cluster.paste(`helm upgrade etcd-warden ${CURRENT.chart} -n shop --reuse-values ${flags}`);
  const waitFor = (command: string): Promise<string> => cluster.paste(`timeout 150 sh -c 'until ${command}; do sleep 1; done'`);

  async function readSizes(): Promise<number[]> {
    const statuses = JSON.parse(await etcdctl(`endpoint status -w json --endpoints=${ENDPOINTS.join()}`)) as {
      Status: { dbSize: number };
    }[];
    return statuses.map(({ Status }) => Status.dbSize);
  }

  async function listBackups(): Promise<string[]> {
    const listed = await cluster.paste(`etcd-warden list --json --from ${WORKSTATION_S3.address}-shop`, { env: WORKSTATION_S3.env });
    return (JSON.parse(listed) as { backups: { id: string }[] }).backups.map(({ id }) => id);
  }

  /** Starts a pod with the volumes and the security settings of the Jobs. @param containersOf gets the container of the Jobs */
  async function startPod(name: string, containersOf: (warden: object) => object): Promise<void> {
    const { spec } = podTemplateOf(await cluster.get<Manifest>('-n shop cronjob/etcd-warden'))!;
    const metadata = { name, namespace: 'shop' };
    await cluster.apply({ apiVersion: 'v1', kind: 'Pod', metadata, spec: { ...spec, ...containersOf(spec.containers[0]!) } });
  }

  beforeAll(async () => {
    const fixture = readFileSync(join(import.meta.dirname, '../fixtures/etcd-by-variables.yaml'), 'utf8');
    const [service, , set] = parseAllDocuments(fixture).map((document) => document.toJS());
    const [etcd] = set.spec.template.spec.containers;
    etcd.image = ETCD_IMAGE;
    etcd.env.push({ name: 'ETCD_QUOTA_BACKEND_BYTES', value: String(QUOTA) });
    await cluster.createNamespace('shop');
    await cluster.paste(`${shop} create -f -`, { input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items: [service, set] }) });

    const retention = { keepWithin: 0, keepLast: 1, keepHourly: 0, keepDaily: 0, keepWeekly: 0, keepMonthly: 0 };
    const maintenance = { keep: 200, minGain: '1MiB', settle: '1s' };
    const offsite = { type: 's3', bucket: S3.bucket, region: S3.region, prefix: 'main-shop' };
    const config = { clusters: { main: { endpoints: ENDPOINTS, retention, maintenance } }, stores: { offsite } };
    await cluster.paste(`helm install etcd-warden ${CURRENT.chart} -n shop --values=- ${HELM_S3} ${RARELY}`, {
      input: JSON.stringify({ existingSecret: 'etcd-warden', config }),
    });

    for (const member of MEMBERS) await waitFor(`${shop} exec ${member} -- etcdctl put color green`);
    await startPod('filler', (warden) => ({
      containers: [{ ...warden, command: ['/nodejs/bin/node'], args: ['--input-type=module', '-e', FILLER] }],
    }));
    await cluster.paste(`${shop} wait --for=jsonpath={.status.phase}=Succeeded pod/filler --timeout=2m`);
  });

  test('a release that has not asked for maintenance takes and verifies a backup, and keeps all history', async () => {
    await cluster.paste(
      `${shop} create job first --from=cronjob/etcd-warden; ${shop} wait --for=condition=Complete job/first --timeout=2m`,
    );
    expect(await cluster.paste(`${shop} logs job/first`)).toMatch(/verification:? +done/);
    expect(await etcdctl('get color --rev=2')).toContain('green');
    expect(Math.min(...(await readSizes()))).toBeGreaterThan(0.8 * QUOTA);
  });

  test('refused maintenance fails the Job after its backup, without a retry', async () => {
    await upgrade('--set config.clusters.main.maintenance.enabled=true,clusterDefaults.maintenance.maxFreeze=1ms');
    await cluster.paste(
      `${shop} create job refused --from=cronjob/etcd-warden; ${shop} wait --for=condition=Failed job/refused --timeout=2m`,
    );
    const terminated = { exitCode: 16, message: expect.stringMatching(/^main: maintenance refused: .*\nmain: backup done: /s) };
    expect(await cluster.get('-n shop pods -l job-name=refused')).toMatchObject({
      items: [{ status: { containerStatuses: [{ state: { terminated } }] } }],
    });
  });

  test('a scheduled Job takes a backup, prunes the earlier one, and shrinks every member', async () => {
    const before = await listBackups();
    await etcdctl('put color blue');
    await cluster.paste(`${shop} delete jobs --all`);
    await upgrade(`--set clusterDefaults.maintenance.maxFreeze=20s '--set=config.clusters.main.backup.schedule=* * * * *'`);
    await waitFor(`${shop} get jobs -o name | grep -q .`);
    await cluster.paste([
      `${shop} patch cronjob etcd-warden -p '{"spec":{"suspend":true}}'`,
      `${shop} wait --for=condition=Complete jobs --all --timeout=2m`,
    ]);
    expect(Math.max(...(await readSizes()))).toBeLessThan(0.3 * QUOTA);
    const after = await listBackups();
    expect(after).toHaveLength(1);
    expect(before).not.toContain(after[0]);
  });

  test('maintenance.schedule adds a CronJob for the rounds between two backups', async () => {
    await upgrade(`'--set=config.clusters.main.maintenance.schedule=5 0 29 2 *'`);
    const log = await cluster.paste([
      `${shop} create job round --from=cronjob/etcd-warden-maintenance >/dev/null`,
      `${shop} wait --for=condition=Complete job/round --timeout=2m >/dev/null`,
      `${shop} logs job/round`,
    ]);
    expect(log).toContain('cluster main: nothing to do');
  });

  test.runIf(isEveryVariantTested())('the backup of the scheduled Job is restored, and etcd serves its data', async () => {
    const dataDir = '--data-dir=/var/lib/etcd-warden/restored';
    await startPod('restored', (warden) => ({
      initContainers: [{ ...warden, name: 'restore', args: ['restore', '--latest', dataDir] }],
      containers: [{ ...warden, name: 'etcd', image: ETCD_IMAGE, command: ['etcd'], args: [dataDir] }],
    }));
    expect(await waitFor(`${shop} exec restored -c etcd -- etcdctl get color`)).toContain('blue');
  });
});
