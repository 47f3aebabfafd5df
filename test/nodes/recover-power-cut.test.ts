/** The whole control plane loses power. One node returns with a damaged database, and there is no backup. */
import { expect, test } from 'vitest';
import { recover } from '../support/nodes/recovery.ts';
import { useCluster } from '../support/nodes/shared.ts';

test('recover reconstructs the database, and kubectl finds the last write', { timeout: 1_200_000 }, async () => {
  const cluster = await useCluster();
  const [n1, n2, n3] = cluster.nodes;
  const kubectl = `kubectl --server=https://${n1.address}:6443 --request-timeout=30s`;
  await n1.sh(`${kubectl} create configmap last --from-literal=note=written-before-the-power-cut`);
  const database = `${n1.disk}/var/lib/etcd/member/snap/db`;
  await cluster.network.sh(`until grep -aq written-before-the-power-cut ${database}; do sleep 0.1; done`);
  await Promise.all([n1, n2, n3].map((node) => node.powerOff()));
  const zero = `dd if=/dev/zero of=${database} bs=4096 seek=$((at / 4096)) count=1 conv=notrunc status=none`;
  await cluster.network.sh(`for at in $(grep -abo written-before-the-power-cut ${database} | cut -d: -f1); do ${zero}; done`);
  await n1.boot();
  const output = await recover(n1, ['--lost', 'n2,n3'], { transcript: 'kubeadm-power-cut' });
  expect(output).toContain('not verified');
  expect(await n1.sh(`${kubectl} get configmap last -o 'jsonpath={.data.note}'`)).toBe('written-before-the-power-cut');
});
