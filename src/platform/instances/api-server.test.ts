import { expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { fakeProcess } from '../../../test/support/fake-proc.ts';
import { listControlPlaneUnits } from './api-server.ts';
import { listInstances } from './list.ts';

const { signal } = new AbortController();
const host = useFakeHost();
const OWN = '--etcd-servers=https://10.0.0.2:2379,https://10.0.0.1:2379';

async function list(units: Record<string, string>): Promise<string[]> {
  const all = { etcd: 'ExecStart=/bin/etcd --data-dir=/d --listen-client-urls=https://10.0.0.1:2379', ...units };
  for (const [name, text] of Object.entries(all)) host.write({ [`etc/systemd/system/${name}.service`]: unitOf(text) });
  const instances = await listInstances(signal, host.root);
  return listControlPlaneUnits(instances, instances[0]!, [], signal, host.root);
}

test.each([
  ['its command', `ExecStart=/opt/kube/bin/kube-apiserver ${OWN}`],
  ['an environment variable', `Environment=SERVERS=${OWN}\nExecStart=/bin/kube-apiserver $SERVERS`],
  ['a container', `ExecStart=/bin/docker run --net=host image kube-apiserver ${OWN}`],
])('a unit of any name is the API server if %s names this etcd, and it comes before its controllers', async (_, api) => {
  const controller = 'ExecStart=/bin/kube-controller-manager --leader-elect';
  expect(await list({ master: api, controller, 'kube-proxy': 'ExecStart=/bin/kube-proxy --v=2' })).toEqual([
    'master.service',
    'controller.service',
  ]);
});

test('the control plane of another etcd is left alone', async () => {
  const api = 'ExecStart=/bin/kube-apiserver --etcd-servers=https://10.0.0.1:3379';
  expect(await list({ 'kube-apiserver': api, 'kube-scheduler': 'ExecStart=/bin/kube-scheduler' })).toEqual([]);
});

test("a script's flags are read from its process, but a pod in the kubelet's control group is not the kubelet", async () => {
  for (const [pid, unit] of ['kubelet', 'kube-apiserver'].entries())
    fakeProcess(host.root, pid + 10, { argv: ['kube-apiserver', OWN], cgroup: `0::/system.slice/${unit}.service\n` });
  const units = { kubelet: 'ExecStart=/bin/kubelet --v=2', 'kube-apiserver': 'ExecStart=/bin/start.sh' };
  expect(await list(units)).toEqual(['kube-apiserver.service']);
});
