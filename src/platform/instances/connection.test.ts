import { rmSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { unitOf, useFakeHost } from '../../../test/support/fake-host.ts';
import { fakeProcess } from '../../../test/support/fake-proc.ts';
import { createCa } from '../../../test/support/network/certificates.ts';
import { findLocalConnection, listClientUrls } from './connection.ts';
import { listInstances } from './list.ts';

const host = useFakeHost();
const ca = createCa();

async function connect() {
  const [instance] = await listInstances(new AbortController().signal, host.root);
  return findLocalConnection(instance!, host.root);
}

function issue(path: string, names: string[] = [], issuer = ca): void {
  const { certificate, key } = issuer.issue({ commonName: 'test', names });
  host.write({ [`${path}.crt`]: certificate, [`${path}.key`]: key });
}

test('an etcd that exits after it was found is not taken for one in another network', async () => {
  fakeProcess(host.root, 70, { argv: ['etcd', '--listen-client-urls=http://127.0.0.1:2379'], environment: [] });
  const [instance] = await listInstances(new AbortController().signal, host.root);
  rmSync(`${host.root}/proc/70`, { recursive: true });
  expect(await listClientUrls(instance!, host.root)).toEqual(['http://127.0.0.1:2379']);
});

const K3S = '/var/lib/rancher/k3s/server';
const RKE2 = '/var/lib/rancher/rke2/server';

test.each([
  ['k3s', { [`${K3S}/db/etcd/member/x`]: '' }, `${K3S}/tls/etcd/server-ca.crt`, `${K3S}/tls/etcd/client`],
  [
    'RKE2',
    {
      [`${RKE2}/db/etcd/config`]: `name: a\ndata-dir: ${RKE2}/db/etcd\nlisten-client-urls: https://10.0.0.1:2379,https://127.0.0.1:2379\nclient-transport-security:\n  trusted-ca-file: ${RKE2}/tls/etcd/server-ca.crt\n`,
    },
    `${RKE2}/tls/etcd/server-ca.crt`,
    `${RKE2}/tls/etcd/server-client`,
  ],
  ['k0s', { '/var/lib/k0s/etcd/member/x': '' }, '/var/lib/k0s/pki/etcd/ca.crt', '/var/lib/k0s/pki/apiserver-etcd-client'],
  [
    'kubespray',
    {
      '/etc/systemd/system/etcd.service': unitOf('EnvironmentFile=-/etc/etcd.env', 'ExecStart=/usr/local/bin/etcd'),
      '/etc/etcd.env':
        'ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379\nETCDCTL_CACERT=/ssl/ca.pem\nETCDCTL_CERT=/ssl/admin-a.crt\nETCDCTL_KEY=/ssl/admin-a.key\n',
    },
    '/ssl/ca.pem',
    '/ssl/admin-a',
  ],
])('a stopped etcd of %s is reached with its client certificate', async (_, files, caFile, client) => {
  host.write({ ...files, [caFile]: ca.certificate });
  issue(client);
  expect(await connect()).toEqual({
    connection: { endpoints: ['https://127.0.0.1:2379'], caFile, certFile: `${client}.crt`, keyFile: `${client}.key` },
  });
});

test('the address is one that the server certificate names, and a certificate of another CA is skipped', async () => {
  const flags = '--listen-client-urls=https://0.0.0.0:2379 --advertise-client-urls=https://etcd.test:2379 --trusted-ca-file=/pki/ca.crt';
  host.write({
    '/etc/systemd/system/etcd.service': unitOf(`ExecStart=/usr/bin/etcd ${flags} --cert-file=/pki/own.crt --key-file=/pki/own.key`),
    '/pki/ca.crt': ca.certificate,
  });
  issue('/pki/client', [], createCa('other'));
  expect(await connect()).toEqual({ obstacle: 'no client certificate of etcd.service was found' });
  issue('/pki/own', ['etcd.test']);
  expect((await connect()).connection).toMatchObject({ endpoints: ['https://etcd.test:2379'], certFile: '/pki/own.crt' });
});

test('a server certificate that does not work for clients is named', async () => {
  const flags =
    '--listen-client-urls=https://127.0.0.1:2379 --trusted-ca-file=/pki/ca.crt --cert-file=/pki/own.crt --key-file=/pki/own.key';
  const { certificate, key } = ca.issue({ commonName: 'test', usages: ['serverAuth'] });
  host.write({
    '/etc/systemd/system/etcd.service': unitOf(`ExecStart=/usr/bin/etcd ${flags}`),
    '/pki/ca.crt': ca.certificate,
    '/pki/own.crt': certificate,
    '/pki/own.key': key,
  });
  expect((await connect()).obstacle).toContain('/pki/own.crt lacks the extended key usage clientAuth');
});

test.each([
  ['127.0.0.1', ''],
  ['0.0.0.0', ' --tls-server-name 0.0.0.0'],
])('an etcd with --auto-tls at %s gets the flags that reach it', async (address, nameFlag) => {
  const flags = `--data-dir=/data --listen-client-urls=https://${address}:2379 --auto-tls`;
  host.write({ '/etc/systemd/system/etcd.service': unitOf(`ExecStart=/usr/bin/etcd ${flags}`) });
  expect((await connect()).obstacle).toMatch(/--auto-tls.*Use `--endpoints https:\/\/127.0.0.1:2379 --insecure-skip-tls-verify`$/);
  host.write({ '/data/fixtures/client/cert.pem': ca.issue({ commonName: 'test', names: [address] }).certificate });
  expect((await connect()).obstacle).toContain(`\`--endpoints https://127.0.0.1:2379 --cacert /data/fixtures/client/cert.pem${nameFlag}\``);
});

describe('a member with TLS at its address and plain HTTP on loopback', () => {
  function install(advertised = 'https://10.0.0.1:2379'): void {
    const urls = `--listen-client-urls=https://10.0.0.1:2379,http://127.0.0.1:2379 --advertise-client-urls=${advertised}`;
    const tls = '--trusted-ca-file=/pki/ca.crt --cert-file=/pki/own.crt --key-file=/pki/own.key';
    host.write({ '/etc/systemd/system/etcd.service': unitOf(`ExecStart=/usr/bin/etcd ${urls} ${tls}`), '/pki/ca.crt': ca.certificate });
    issue('/pki/own', ['10.0.0.1']);
    issue('/pki/client');
  }

  test('is reached with TLS, like the other members', async () => {
    install();
    expect((await connect()).connection).toMatchObject({ endpoints: ['https://10.0.0.1:2379'], caFile: '/pki/ca.crt' });
  });

  test.each<[string, () => void]>([
    ['it advertises plain HTTP', () => install('http://10.0.0.1:2479')],
    ['its certificate lacks the address', () => issue('/pki/own', ['other'])],
    ['its certificate is of another CA than its clients', () => issue('/pki/own', ['10.0.0.1'], createCa('other'))],
    [
      'the client certificate has expired',
      () => host.write({ '/pki/client.crt': ca.issue({ commonName: 'test', notAfter: new Date(Date.now() - 60_000) }).certificate }),
    ],
  ])('is reached on loopback if %s', async (_, change) => {
    install();
    change();
    expect(await connect()).toEqual({ connection: { endpoints: ['http://127.0.0.1:2379'] } });
  });
});
