/** An operator who has only the documented roles, on an etcd image without a shell. The tests build on each other. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import type { Cluster } from '../support/nodes/cluster.ts';
import { addBaseImage, definitionOf, EtcdPods } from '../support/nodes/etcd-pods.ts';
import { useCluster } from '../support/nodes/shared.ts';

const ROLES = join(import.meta.dirname, '../../deploy/recover/role.yaml');
const FROM_FIRST = ['--context', 'operator', '--from-data-dir', 'data-etcd-0'];
const SAVED = { transcript: 'statefulset-role' };

let cluster: Cluster;
let pods: EtcdPods;

beforeAll(async () => {
  cluster = await useCluster();
  await addBaseImage(cluster);
  pods = await EtcdPods.likeBitnami(cluster, 'role', false);
  const { kubectl } = pods;
  await cluster.paste(`${kubectl} apply -f -`, { input: readFileSync(ROLES, 'utf8') });
  await cluster.apply(definitionOf('applications', 'argoproj.io', 'Application'));
  await cluster.paste([
    `${kubectl} create rolebinding operator --role=etcd-warden-recover --serviceaccount=role:default`,
    `kubectl config set-credentials operator --token="$(${kubectl} create token default)"`,
    'kubectl config set-context operator --cluster=kubernetes --user=operator',
    `${kubectl} label statefulset etcd app.kubernetes.io/instance=shop`,
  ]);
  for (const version of ['old', 'new'])
    await cluster.paste(
      `{ echo; for n in $(seq 10 69); do echo put key-$n ${version}-$n-$(printf %01500d 0); done; echo; echo; } | ${kubectl} exec -i etcd-0 -- etcdctl txn`,
    );
  await pods.etcdctl('put last 1');
}, 1_200_000);

test("the Role is enough for a rebuild in the base image, whose screen warns of Argo CD 2's label", async () => {
  // The next test compacts the history, which a bump would end.
  const output = await pods.recover([...FROM_FIRST, '--no-bump'], SAVED);
  expect(output).toMatch(/shows no Application shop: if there is one, pause it first.*RECOVERED/);
  expect(await pods.keys('last')).toEqual(['last']);
});

test('a salvage prints a command that fetches its older versions, while an Application in any namespace is paused', async () => {
  const status = { resources: [{ kind: 'StatefulSet', namespace: 'role', name: 'etcd' }] };
  await cluster.apply({ apiVersion: 'argoproj.io/v1', kind: 'Application', metadata: { name: 'shop', namespace: 'default' }, status });
  await cluster.paste('kubectl create clusterrolebinding operator --clusterrole=etcd-warden-recover --serviceaccount=role:default');
  await pods.etcdctl('compact 4 --physical', 'etcd-0');
  await pods.stopAll();
  const zero = 'dd if=/dev/zero of=db bs=4096 seek=$((at / 4096)) count=1 conv=notrunc status=none';
  await pods.inVolume('etcd-0', `cd data/member/snap; for at in $(grep -abo 'new-5[0-9]-' db | cut -d: -f1); do ${zero}; done`);

  const output = await pods.recover([...FROM_FIRST, '--salvage'], SAVED);
  expect(output).toContain('paused Argo CD (applications default/shop)');
  expect(await pods.readExported(output.slice(output.indexOf('the snapshot of older versions')), 'key-55')).toMatch(/^old-55-/);
});
