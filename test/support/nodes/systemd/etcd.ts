/** Runs an etcd cluster in Debian's `etcd.service`, configured in /etc/default/etcd. */
import { program, type EtcdMinor } from '../../../../tools/programs.ts';
import { createCa } from '../../network/certificates.ts';
import { SHARED } from '../network.ts';
import type { SystemdHost } from './host.ts';

export const ETCD_PKI = '/etc/etcd/pki';

export interface EtcdOptions {
  /** Replaces the binaries of Debian. The test file declares `etcd-MINOR`. */
  readonly minor?: EtcdMinor;
  /** Clients and peers need a certificate. Only root and etcd can read the files. */
  readonly tls?: boolean;
}

export interface SystemdEtcd {
  /** Installs the binaries, certificates and settings of a member on a host, without starting it. */
  prepare(host: SystemdHost): Promise<void>;
  /** Gives a host a new certificate, without restarting etcd. */
  renewCertificate(host: SystemdHost, moreNames?: readonly string[]): Promise<void>;
  clientUrl(host: SystemdHost): string;
  peerUrl(host: SystemdHost): string;
  /** Runs etcdctl on a host against its own member. */
  etcdctl(host: SystemdHost, ...args: readonly string[]): Promise<string>;
}

/** Returns when the cluster has a quorum. The members have the names of their hosts, and start at boot. */
export async function startEtcd(hosts: readonly SystemdHost[], { minor, tls = false }: EtcdOptions = {}): Promise<SystemdEtcd> {
  const ca = createCa();
  const scheme = tls ? 'https' : 'http';
  const clientUrl = ({ address }: SystemdHost): string => `${scheme}://${address}:2379`;
  const peerUrl = ({ address }: SystemdHost): string => `${scheme}://${address}:2380`;
  const [caFile, certFile, keyFile] = ['ca.crt', 'member.crt', 'member.key'].map((name) => `${ETCD_PKI}/${name}`) as [
    string,
    string,
    string,
  ];
  const binaries = `${SHARED}/etcd-${minor}`;
  if (minor !== undefined)
    for (const name of ['etcd', 'etcdctl'] as const) await hosts[0]!.network.copyIn(program(name, minor), `${binaries}/${name}`);

  async function renewCertificate(host: SystemdHost, moreNames: readonly string[] = []): Promise<void> {
    const { certificate, key } = ca.issue({ commonName: host.name, names: [host.address, '127.0.0.1', 'localhost', ...moreNames] });
    await host.write(caFile, ca.certificate);
    await host.write(keyFile, key, '600');
    await host.write(certFile, certificate);
    await host.sh(`chown -R etcd: ${ETCD_PKI}; chmod 700 ${ETCD_PKI}`);
  }

  async function prepare(host: SystemdHost): Promise<void> {
    if (minor !== undefined) await host.sh(`ln -sf ${binaries}/* /usr/bin/`);
    if (tls) await renewCertificate(host);
    const security = [`TRUSTED_CA_FILE=${caFile}`, `CERT_FILE=${certFile}`, `KEY_FILE=${keyFile}`, 'CLIENT_CERT_AUTH=true'];
    const settings = [
      `NAME=${host.name}`,
      `LISTEN_CLIENT_URLS=${clientUrl(host)},${scheme}://127.0.0.1:2379`,
      `ADVERTISE_CLIENT_URLS=${clientUrl(host)}`,
      `LISTEN_PEER_URLS=${peerUrl(host)}`,
      `INITIAL_ADVERTISE_PEER_URLS=${peerUrl(host)}`,
      `INITIAL_CLUSTER=${hosts.map((each) => `${each.name}=${peerUrl(each)}`).join(',')}`,
      ...(tls ? security.flatMap((line) => [line, `PEER_${line}`]) : []),
    ];
    await host.write('/etc/default/etcd', settings.map((line) => `ETCD_${line}\n`).join(''));
  }

  await Promise.all(hosts.map(prepare));
  await Promise.all(hosts.map((host) => host.sh('systemctl enable --now etcd')));
  const flags = tls ? [`--cacert=${caFile}`, `--cert=${certFile}`, `--key=${keyFile}`] : [];
  return {
    prepare,
    renewCertificate,
    clientUrl,
    peerUrl,
    etcdctl: (host, ...args) => host.sh(['etcdctl', `--endpoints=${clientUrl(host)}`, ...flags, ...args]),
  };
}
