/** A release of the last chart whose etcd had no start guard. Each test continues where the previous one ended. */
import { beforeAll, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT, type Release } from '../support/nodes/product.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { type SidecarRelease, sidecarRelease } from '../support/nodes/sidecar-release.ts';
import { FIRST_RELEASE } from '../support/releases.ts';

let cluster: Cluster;
let unguarded: Release;
let release: SidecarRelease;

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  unguarded = await cluster.addRelease(FIRST_RELEASE);
  await cluster.createNamespace('upgrade');
  release = sidecarRelease(cluster, 'upgrade');
  await release.deploy(unguarded.chart, `--set-string=image.tag=${CURRENT.tag}`);
  // Without a backup, `doctor` would also advise taking one.
  await cluster.paste([release.etcdctl('etcd-0', 'put key value'), release.warden('etcd-0', 'backup')]);
});

test('doctor names a lost PVC, and its commands bring the member back without restarting another pod', async () => {
  const spec = async (): Promise<unknown> => (await cluster.get<{ spec: unknown }>('-n upgrade statefulset/etcd')).spec;
  const before = [await spec(), await release.incarnations('etcd-0', 'etcd-2')];
  await release.loseVolumes('etcd-1');
  const { steps } = await release.diagnose('etcd-0', 'the PVC data-etcd-1 was lost');
  const unpatched = await cluster.workstation.attempt(release.warden('etcd-1', 'member replace etcd-1 --yes --data-moved'));
  expect(unpatched.stdout).toContain('REFUSED: nothing was changed');
  expect(await cluster.paste(steps.flatMap(({ commands }) => commands))).toContain('etcd-1 was replaced');
  expect(await cluster.paste(release.etcdctl('etcd-1', 'get key --consistency=s'))).toBe('key\nvalue\n');
  expect([await spec(), await release.incarnations('etcd-0', 'etcd-2')]).toEqual(before);
});

test('the upgrade keeps quorum, even with the old image pinned', async () => {
  const watch = `exec timeout 10m ${release.kubectl} get statefulset etcd --watch -o 'jsonpath={.status.readyReplicas},'`;
  await cluster.workstation.start(['bash', '-c', watch], '/run/ready-replicas');
  await release.deploy(CURRENT.chart, `--set-string=image.tag=${unguarded.tag}`);
  expect(await cluster.workstation.read('/run/ready-replicas')).toMatch(/^3,(?:[23],)+$/);
  expect(await cluster.paste(release.etcdctl('etcd-0', 'get key'))).toBe('key\nvalue\n');
});

test('the old image says that it cannot prepare an empty volume', async () => {
  await release.loseVolumes('etcd-2');
  await release.untilOutput(`${release.kubectl} logs etcd-2 -c etcd-warden`, 'this etcd-warden image is too old');
  await release.expectNoStart('etcd-2');
});
