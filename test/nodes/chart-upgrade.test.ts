/** Upgrades a release of the last chart and image in each mode, with the command of docs/guides/install.md. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT, type Release } from '../support/nodes/product.ts';
import { S3 } from '../support/nodes/services.ts';
import { HELM_S3, useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';
import { sidecarRelease } from '../support/nodes/sidecar-release.ts';
import { until } from '../support/processes.ts';
import { LAST_RELEASE } from '../support/releases.ts';

type Mode = 'cronjob' | 'deployment' | 'control-plane' | 'sidecar';

const MANUAL = readFileSync(join(import.meta.dirname, '../../docs/guides/install.md'), 'utf8');
/** The tag of the old image is a commit, so the release has pinned it. */
const UPGRADE = `${/^ +(helm upgrade .+)$/m.exec(MANUAL)![1]} --set image.tag=`;
const kubectl = 'kubectl -n etcd-warden';
const PKI = '/etc/kubernetes/pki/etcd';
const OFTEN = `'--set=clusterDefaults.backup.schedule=*/20 * * * * *'`;
/** The test starts the Jobs. */
const RARELY = `'--set=config.clusters.main.backup.schedule=0 0 29 2 *'`;
const WAIT = { timeoutMs: 180_000, everyMs: 3_000 };
const LONG = { timeoutMs: 420_000 };

let cluster: Cluster;
let last: Release;
let endpoints: string;

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  last = await cluster.addRelease(LAST_RELEASE);
  endpoints = `'--set=config.clusters.main.endpoints={${cluster.nodes.map(({ address }) => `https://${address}:2379`).join(',')}}'`;
  await cluster.createNamespace('etcd-warden', 'privileged');
  await cluster.nodes[0].sh(`${kubectl} create secret generic etcd-client-tls --from-file=${PKI}/ca.crt \\
    --from-file=tls.crt=${PKI}/healthcheck-client.crt --from-file=tls.key=${PKI}/healthcheck-client.key`);
  await cluster.paste(`cd; rm -rf deploy; mkdir -p deploy/helm; cp -r ${CURRENT.chart} deploy/helm/etcd-warden`);
});

// A remaining daemon would stay the active one in the next test.
afterEach(() => cluster.paste('helm uninstall etcd-warden -n etcd-warden --ignore-not-found --cascade=foreground --wait', LONG));

async function installLast(mode: Mode, flags: string): Promise<void> {
  const values = `--values=${last.chart}/examples/${mode}.yaml ${HELM_S3} --set=config.stores.offsite.prefix=${mode}`;
  await cluster.paste(`helm install etcd-warden ${last.chart} -n etcd-warden ${values} --set-string=image.tag=${last.tag} ${flags}`);
}

const upgrade = (flags = ''): Promise<string> => cluster.paste(`cd; ${UPGRADE} --set clusterDefaults.retention.keepMonthly=12 ${flags}`);
const storeOf = (mode: Mode): string => `--from s3://${S3.bucket}/${mode}`;

async function listBackups(mode: Mode): Promise<string[]> {
  const { stdout } = await cluster.workstation.attempt(`etcd-warden list --json ${storeOf(mode)}`, { env: WORKSTATION_S3.env });
  const { backups, error } = JSON.parse(stdout) as { backups?: { id: string }[]; error?: { code: string } };
  if (error?.code === 'nothing-found') return [];
  expect(error).toBeUndefined();
  return backups!.map(({ id }) => id);
}

async function waitForNextBackup(mode: Mode): Promise<string> {
  const earlier = await listBackups(mode);
  let next: string | undefined;
  const isStored = async (): Promise<boolean> => {
    next = (await listBackups(mode)).find((id) => !earlier.includes(id));
    return next !== undefined;
  };
  await until(isStored, 'the daemons take no backup', WAIT);
  return next!;
}

async function expectIntact(mode: Mode, ids: readonly string[]): Promise<void> {
  expect(await listBackups(mode)).toEqual(expect.arrayContaining([...ids]));
  for (const id of ids) {
    const verified = await cluster.paste(`etcd-warden verify ${id} --json ${storeOf(mode)}`, { env: WORKSTATION_S3.env });
    expect(JSON.parse(verified)).toMatchObject({ results: [{ id, outcome: 'ok' }] });
  }
}

/** Returns the distinct tags of etcd-warden in the pods, including those that are terminating. */
async function readTags(selector = ''): Promise<string[]> {
  const images = await cluster.paste(`${kubectl} get pods ${selector} -o 'jsonpath={.items[*].spec.containers[*].image}'`);
  return [...new Set(images.match(/(?<=etcd-warden:)\S+/g))];
}

async function waitForRollout(workload: string, { tag }: Release): Promise<void> {
  await cluster.paste(`${kubectl} rollout status ${workload} --timeout=6m`, LONG);
  await until(async () => (await readTags()).join() === tag, `not all pods run ${tag}`, WAIT);
}

async function runJob(name: string): Promise<void> {
  const create = `${kubectl} create job ${name} --from=cronjob/etcd-warden`;
  await cluster.paste([create, `${kubectl} wait --for=condition=Complete job/${name} --timeout=4m`], LONG);
}

test('in cronjob mode, the next Job takes a backup with the new image, and the old backup verifies', async () => {
  await installLast('cronjob', `${endpoints} ${RARELY}`);
  await runJob('before');
  expect(await readTags('-l job-name=before')).toEqual([last.tag]);
  const [old] = await listBackups('cronjob');

  await upgrade();
  await runJob('after');
  expect(await readTags('-l job-name=after')).toEqual([CURRENT.tag]);
  const backups = await listBackups('cronjob');
  expect(backups).toEqual([old, expect.any(String)]);
  await expectIntact('cronjob', backups);
});

test.each([
  ['deployment', 'deployment/etcd-warden'],
  ['control-plane', 'daemonset/etcd-warden'],
] as const)('in %s mode, the rollout ends, a new daemon takes a backup, and the old backup verifies', async (mode, workload) => {
  await installLast(mode, mode === 'deployment' ? `${endpoints} ${OFTEN}` : OFTEN);
  await waitForRollout(workload, last);
  const old = await waitForNextBackup(mode);

  await upgrade();
  await waitForRollout(workload, CURRENT);
  await expectIntact(mode, [old, await waitForNextBackup(mode)]);
});

test('in sidecar mode, etcd keeps its quorum and data, a new daemon takes a backup, and the old backup verifies', async () => {
  const { etcdctl } = sidecarRelease(cluster, 'etcd-warden');
  await installLast('sidecar', OFTEN);
  await waitForRollout('statefulset/etcd', last);
  await cluster.paste(etcdctl('etcd-0', 'put key value'));
  const old = await waitForNextBackup('sidecar');

  const watch = `exec timeout 10m ${kubectl} get statefulset etcd --watch -o 'jsonpath={.status.readyReplicas},'`;
  await cluster.workstation.start(['bash', '-c', watch], '/run/upgrade-ready-replicas');
  await upgrade('--set sidecar.open=true');
  await waitForRollout('statefulset/etcd', CURRENT);
  expect(await cluster.workstation.read('/run/upgrade-ready-replicas')).toMatch(/^3,(?:[23],)+$/);
  for (const pod of ['etcd-0', 'etcd-1', 'etcd-2']) expect(await cluster.paste(etcdctl(pod, 'get key'))).toBe('key\nvalue\n');
  await expectIntact('sidecar', [old, await waitForNextBackup('sidecar')]);
});
