import { expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { readApiServerCertificates } from '../../platform/instances/api-server.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { usedCertificatesOf } from './gather.ts';

const host = useFakeHost();
const list = () => listInstances(new AbortController().signal, host.root);

test("the certificates in the API server's unit count only for the cluster that it uses", async () => {
  const flags = '--etcd-servers=https://10.0.0.1:2379 --etcd-certfile /ssl/etcd.pem --tls-cert-file=/ssl/api.pem';
  host.write({ '/etc/systemd/system/kube-apiserver.service': unitOf(`ExecStart=/opt/kube/bin/kube-apiserver ${flags}`) });
  const pathsFor = async (url: string) => (await readApiServerCertificates([], [], [url], host.root)).map(([, path]) => path);
  expect(await pathsFor('https://10.0.0.1:2379')).toEqual(['/ssl/etcd.pem', '/ssl/api.pem']);
  expect(await pathsFor('https://10.0.0.2:2379')).toEqual([]);
});

test('the certificates of k3s are found in its generated configuration, and next to them', async () => {
  const tls = '/var/lib/rancher/k3s/server/tls/etcd';
  host.write({
    '/var/lib/rancher/k3s/server/db/etcd/config': [
      'listen-client-urls: https://127.0.0.1:2379',
      'listen-peer-urls: https://127.0.0.1:2380',
      `client-transport-security: { cert-file: ${tls}/server-client.crt }`,
      `peer-transport-security: { cert-file: ${tls}/peer-server-client.crt }`,
    ].join('\n'),
  });
  const instances = await list();
  const files = [...usedCertificatesOf(instances[0]!.effective), ...(await readApiServerCertificates(instances, instances, [], host.root))];
  expect(files.map(([, path]) => path)).toEqual(['server-client', 'peer-server-client', 'client'].map((name) => `${tls}/${name}.crt`));
});

test('a certificate for a port without TLS is not used', async () => {
  host.write({
    '/etc/systemd/system/etcd.service': unitOf('ExecStart=/usr/bin/etcd --cert-file=/ssl/old.pem --peer-cert-file=/ssl/old.pem'),
  });
  expect(usedCertificatesOf((await list())[0]!.effective)).toEqual([]);
});
