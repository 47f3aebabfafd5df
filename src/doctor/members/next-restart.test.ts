import { expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { restartHazards } from './next-restart.ts';

const host = useFakeHost();
const UNIT = '/etc/systemd/system/etcd.service';

async function hazardsWith(files: Readonly<Record<string, string>>): Promise<string[]> {
  host.write(files);
  const instances = await listInstances(new AbortController().signal, host.root);
  expect(instances).toHaveLength(1);
  return restartHazards({ members: instances.map((instance) => ({ name: 'm1', instance })) }).map(({ measured }) => measured);
}

test.each([
  [UNIT, { [UNIT]: unitOf('ExecStart=/usr/bin/etcd --force-new-cluster --name m1') }],
  [
    '/etc/etcd.env',
    { [UNIT]: '[Service]\nEnvironmentFile=/etc/etcd.env\nExecStart=/usr/bin/etcd\n', '/etc/etcd.env': 'ETCD_FORCE_NEW_CLUSTER="1"\n' },
  ],
  ['/etc/etcd.yml', { [UNIT]: unitOf('ExecStart=/usr/bin/etcd --config-file /etc/etcd.yml'), '/etc/etcd.yml': 'force-new-cluster: yes\n' }],
])('force-new-cluster is found in %s', async (path, files) => {
  expect(await hazardsWith(files)).toEqual([`force-new-cluster is set in ${path}`]);
});

test.each([
  ['is false', { [UNIT]: unitOf('ExecStart=/usr/bin/etcd --force-new-cluster=false') }],
  ['is left by a reset of k3s', { '/var/lib/rancher/k3s/server/db/etcd/config': 'name: m1\nforce-new-cluster: true\n' }],
])('force-new-cluster is harmless if it %s', async (_, files) => {
  expect(await hazardsWith(files)).toEqual([]);
});
