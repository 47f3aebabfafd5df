/** Applies deploy/kubernetes/cronjob-kubeadm.yaml. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { readProjectFile, withTestStore } from '../support/nodes/manifests.ts';
import { useCluster, WORKSTATION_S3 } from '../support/nodes/shared.ts';

const kubectl = 'kubectl -n backups';

let cluster: Cluster;

beforeAll(async () => {
  cluster = await useCluster({ workloadsOnly: true });
  await cluster.createNamespace('backups', 'privileged');
  // kubeadm sets this taint by default.
  await cluster.paste('kubectl taint nodes --all --overwrite node-role.kubernetes.io/control-plane:NoSchedule');
  await cluster.paste(`${kubectl} apply -f -`, { input: withTestStore('deploy/kubernetes/cronjob-kubeadm.yaml') });
});

afterAll(() => cluster?.paste('kubectl taint nodes --all node-role.kubernetes.io/control-plane-'));

test("a Job backs up the cluster's own etcd with the certificates of its node", async () => {
  await cluster.paste([
    `${kubectl} create configmap saved --from-literal=color=green`,
    `${kubectl} create job first --from=cronjob/etcd-warden`,
    `${kubectl} wait --for=condition=Complete job/first --timeout=2m`,
  ]);
  const read = `etcd-warden get latest configmap/saved -n backups --yaml --from ${WORKSTATION_S3.address}`;
  expect(await cluster.paste(read, { env: WORKSTATION_S3.env })).toContain('color: green');
});

test('a workstation without the keys of the bucket lists the backup', async () => {
  const listed = await cluster.paste('etcd-warden list --cronjob backups/etcd-warden --json');
  expect(JSON.parse(listed)).toHaveProperty('backups.0.state', 'complete');
});

test('another command runs in a Job as docs/guides/kubernetes.md shows', async () => {
  const [lines = ''] =
    /^ {4}kubectl -n NAMESPACE create job manual.*\n(?: {4}.*\n)+/m.exec(readProjectFile('docs/guides/kubernetes.md')) ?? [];
  expect(await cluster.paste(lines.replaceAll('NAMESPACE', 'backups'))).toMatch(/\d{8}T\S+ .*offsite/);
});
