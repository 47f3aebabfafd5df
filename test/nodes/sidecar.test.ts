/** The life of one release in `sidecar` mode. Each test continues where the previous one ended. */
import { beforeAll, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { CURRENT } from '../support/nodes/product.ts';
import { useCluster } from '../support/nodes/shared.ts';
import { type SidecarRelease, sidecarRelease } from '../support/nodes/sidecar-release.ts';

const PODS = ['etcd-0', 'etcd-1', 'etcd-2'];

let cluster: Cluster;
let release: SidecarRelease;

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  await cluster.createNamespace('sidecar');
  release = sidecarRelease(cluster, 'sidecar');
  await release.deploy(CURRENT.chart);
});

test('a new cluster takes one backup, without a warning', async () => {
  const logs = PODS.map((pod) => `${release.kubectl} logs ${pod} -c etcd-warden`).join('; ');
  const lines = (await release.untilOutput(logs, '"backup complete"')).trim().split('\n');
  expect(lines.filter((line) => line.includes('"backup complete"'))).toHaveLength(1);
  expect(lines.filter((line) => /"level":"(?:warn|error)"/.test(line))).toEqual([]);
});

test('a pod sees the free disk space of all members', async () => {
  const { stdout } = await cluster.workstation.attempt(release.warden('etcd-0', 'defrag --all --dry-run --json'));
  expect(stdout.match(/etcd-\d has [\d.]+ \w+ free on its disk/g), stdout).toHaveLength(3);
});

test('doctor names a lost PVC, and its commands bring the member back without restarting another pod', async () => {
  await cluster.paste(release.etcdctl('etcd-0', 'put key value'));
  const others = await release.incarnations('etcd-0', 'etcd-2');
  await release.loseVolumes('etcd-1');
  const { steps } = await release.diagnose('etcd-0', 'the PVC data-etcd-1 was lost');
  await release.expectNoStart('etcd-1');
  const elsewhere = await cluster.workstation.attempt(release.warden('etcd-0', 'member replace etcd-1 --yes --data-moved'));
  expect(elsewhere.stdout).toContain('REFUSED: nothing was changed');
  expect(await cluster.paste(steps.flatMap(({ commands }) => commands))).toContain('etcd-1 was replaced');
  expect(await cluster.paste(release.etcdctl('etcd-1', 'get key --consistency=s'))).toBe('key\nvalue\n');
  expect(await release.incarnations('etcd-0', 'etcd-2')).toEqual(others);
});

test('an empty pod does not start while its peers are down, and they start without the etcd-warden image and its Secret', async () => {
  const { kubectl } = release;
  await cluster.paste([
    `${kubectl} patch statefulset etcd -p '{"spec":{"replicas":1,"updateStrategy":{"type":"OnDelete","rollingUpdate":null}}}'`,
    `${kubectl} delete pod etcd-1 etcd-2 --grace-period=1 --ignore-not-found`,
  ]);
  await release.loseVolumes('etcd-0');
  await release.untilOutput(`${kubectl} logs etcd-0 -c etcd-warden`, 'waiting for etcd-1, etcd-2');
  await release.expectNoStart('etcd-0');
  await cluster.paste([
    `${kubectl} get secret etcd-warden -o yaml > sidecar-secret.yaml`,
    `${kubectl} delete secret etcd-warden`,
    `${kubectl} set image statefulset/etcd etcd-warden=etcd-warden:missing`,
    `${kubectl} scale statefulset etcd --replicas=3`,
  ]);
  await release.untilOutput(release.etcdctl('etcd-2', 'get key'), 'key\nvalue\n');
  await release.expectNoStart('etcd-0');
  await cluster.paste([
    `${kubectl} create -f sidecar-secret.yaml`,
    `${kubectl} set image statefulset/etcd etcd-warden=etcd-warden:${CURRENT.tag}`,
  ]);
});

test('two empty pods form no quorum, and doctor advises a restore', async () => {
  await release.loseVolumes('etcd-1');
  const { steps } = await release.diagnose('etcd-0', 'the PVCs data-etcd-0, data-etcd-1 were lost');
  expect(steps).toMatchObject([{ title: 'recover the cluster' }, { title: 'or restore it manually' }]);
  for (const pod of ['etcd-0', 'etcd-1']) await release.expectNoStart(pod);
});

test('after the loss of all PVCs, the backups in the store prevent an empty cluster', async () => {
  await release.loseVolumes('etcd-2');
  await release.untilOutput(`${release.kubectl} logs etcd-0 -c etcd-warden`, 'store offsite has backups of cluster main');
  await release.diagnose('etcd-0', 'no volume has etcd data');
  for (const pod of PODS) await release.expectNoStart(pod);
});
