// @programs debian-root etcd-3.6 ip
/**
 * Loses the quorum of a cluster that is laid out as kubeasz installs it: flags in the unit, TLS at the host's address,
 * plain HTTP on loopback, and the data in the unit's working directory.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { program } from '../../tools/programs.ts';
import { createCa } from '../support/network/certificates.ts';
import { SHARED } from '../support/nodes/network.ts';
import { recover } from '../support/nodes/recovery.ts';
import { addHostWithProduct } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const BIN = `${SHARED}/kube-bin`;
const SSL = '/etc/kubernetes/ssl';
const CONFIG = '/etc/etcd-warden/config.yaml';

let site: Site;
let hosts: [SystemdHost, SystemdHost, SystemdHost];

const nameOf = ({ address }: SystemdHost): string => `etcd-${address}`;
const peerUrlOf = ({ address }: SystemdHost): string => `https://${address}:2380`;
const etcdctl = async (host: SystemdHost, args: string): Promise<string> => (await host.sh(`${BIN}/etcdctl ${args}`)).trim();

function unitOf(host: SystemdHost): string {
  const tls = [`cert-file=${SSL}/etcd.pem`, `key-file=${SSL}/etcd-key.pem`, `trusted-ca-file=${SSL}/ca.pem`];
  const flags = [
    `name=${nameOf(host)}`,
    ...tls.flatMap((flag) => [flag, `peer-${flag}`]),
    `initial-advertise-peer-urls=${peerUrlOf(host)}`,
    `listen-peer-urls=${peerUrlOf(host)}`,
    `listen-client-urls=https://${host.address}:2379,http://127.0.0.1:2379`,
    `advertise-client-urls=https://${host.address}:2379`,
    `initial-cluster=${hosts.map((each) => `${nameOf(each)}=${peerUrlOf(each)}`).join(',')}`,
    'initial-cluster-state=new',
    'data-dir=/var/lib/etcd',
    'wal-dir=',
  ];
  return `[Service]
Type=notify
WorkingDirectory=/var/lib/etcd
ExecStart=${[`${BIN}/etcd`, ...flags.map((flag) => `--${flag}`)].join(' \\\n  ')}
Restart=always
RestartSec=15

[Install]
WantedBy=multi-user.target
`;
}

beforeAll(async () => {
  site = await startSite();
  const add = (name: string): Promise<SystemdHost> => addHostWithProduct(site, name);
  hosts = await Promise.all([add('k1'), add('k2'), add('k3')]);
  for (const name of ['etcd', 'etcdctl'] as const) await site.network.copyIn(program(name, '3.6'), `${BIN}/${name}`);
  const ca = createCa();
  const { certificate, key } = ca.issue({ commonName: 'etcd', names: [...hosts.map(({ address }) => address), '127.0.0.1'] });
  await Promise.all(
    hosts.map(async (host) => {
      await host.write(`${SSL}/ca.pem`, ca.certificate);
      await host.write(`${SSL}/etcd.pem`, certificate);
      await host.write(`${SSL}/etcd-key.pem`, key, '600');
      await host.write('/etc/systemd/system/etcd.service', unitOf(host));
      await host.sh('chown root: /var/lib/etcd; systemctl daemon-reload; systemctl enable --now etcd');
    }),
  );
});
afterAll(() => site.stop());

test('init chooses TLS, with which it reaches all members', async () => {
  const [first] = hosts;
  await etcdctl(first, 'put key saved');
  await first.sh('etcd-warden init --yes --to /var/store');
  expect(await first.read(CONFIG)).toContain(`https://${first.address}:2379`);
  const { members } = JSON.parse(await first.sh('etcd-warden member list --json')) as { members: unknown[] };
  expect(members).toEqual(hosts.map(() => expect.objectContaining({ version: expect.stringMatching(/^3\.6/) })));
});

test('the survivor recovers with its last write, although the first run is killed', async () => {
  const [first, ...lost] = hosts;
  await etcdctl(first, 'put key latest');
  await Promise.all(lost.map((host) => host.powerOff()));
  const args = ['--lost', lost.map(nameOf).join(',')];
  await recover(first, args, { crashAt: 'recover-restore' });
  expect(await recover(first, args)).toContain('RECOVERED');
  expect(await etcdctl(first, 'get --print-value-only key')).toBe('latest');
});

test('a host joins whose configuration has only the plain endpoint', async () => {
  const [first, second] = hosts;
  await second.boot();
  await second.write(
    CONFIG,
    'clusters:\n  main:\n    endpoints: [http://127.0.0.1:2379]\nstores:\n  local:\n    type: local\n    path: /var/store\n',
  );
  await second.sh('mkdir /var/store');
  expect(await recover(second, ['--join', first.address])).toContain('JOINED');
});

test('a host joins that has no configuration, and whose working directory was deleted', async () => {
  const [first, , third] = hosts;
  await third.boot();
  await third.sh('systemctl stop etcd; rm -r /var/lib/etcd');
  expect(await recover(third, ['--join', first.address])).toContain('JOINED');
  expect((await etcdctl(third, 'member list')).match(/started.*false$/gm)).toHaveLength(3);
  expect(await etcdctl(third, 'get --print-value-only key')).toBe('latest');
});
