import { expect, test } from 'vitest';
import { useFakeHost } from '../../../test/support/fake-host.ts';
import { explainAbsentEtcd } from './distributions.ts';

const host = useFakeHost();

type Files = Readonly<Record<string, string>>;

const K3S = 'var/lib/rancher/k3s';
const MICROK8S = 'var/snap/microk8s/current/args/kube-apiserver';
const WORKER = { 'etc/kubernetes/kubelet.conf': '', 'etc/kubernetes/pki/ca.crt': '' };

test.each<readonly [string, Files]>([
  ['k3s keeps its data in SQLite', { [`${K3S}/server/db/state.db`]: '', [`${K3S}/server/db/etcd/name`]: 'n1' }],
  ['k3s keeps its data in SQLite', { 'etc/rancher/k3s/config.yaml': 'data-dir: /srv/k3s', 'srv/k3s/server/db/state.db': '' }],
  [
    'RKE2 keeps its data in the database of `datastore-endpoint`',
    { 'etc/rancher/rke2/config.yaml': 'datastore-endpoint: postgres://me:hunter2@db/k' },
  ],
  ['it is an agent of k3s', { [`${K3S}/agent/client-ca.crt`]: '', 'etc/systemd/system/multi-user.target.wants/k3s-agent.service': '' }],
  ['k0s keeps its data in SQLite', { 'var/lib/k0s/db/state.db': '' }],
  ['MicroK8s keeps its data in dqlite', { [MICROK8S]: '--etcd-servers="unix://${SNAP_DATA}/var/kubernetes/backend/kine.sock:12379"' }],
  ['it is a Kubernetes worker node', WORKER],
])('a host has no etcd, because %s', async (reason, files) => {
  host.write(files);
  const absence = await explainAbsentEtcd(host.root);
  expect(absence?.message).toBe(`this host has no etcd, because ${reason}`);
  expect(absence?.hint).not.toContain('hunter2');
});

test.each<readonly [string, Files]>([
  ['an empty host', {}],
  ['k3s that is moving from SQLite to etcd', { [`${K3S}/server/db/state.db`]: '', [`${K3S}/server/db/etcd/config`]: '' }],
  ['a k3s server that has lost its database', { [`${K3S}/server/token`]: '' }],
  ['a k3s server that has lost its directory', { [`${K3S}/agent/client-ca.crt`]: '' }],
  ['MicroK8s with etcd', { [MICROK8S]: '--etcd-servers=https://127.0.0.1:12379' }],
  ['a control-plane node that has lost its manifests and its data', { ...WORKER, 'etc/kubernetes/admin.conf': '' }],
])('%s may have had an etcd', async (_, files) => {
  host.write(files);
  expect(await explainAbsentEtcd(host.root)).toBeUndefined();
});
