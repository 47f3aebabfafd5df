/** Small etcd clusters on hosts with systemd, for tests that destroy them. */
import type { EtcdMinor } from '../../../../tools/programs.ts';
import { startWriter, type Writer } from '../recovery.ts';
import { ETCD_PKI, startEtcd, type SystemdEtcd } from './etcd.ts';
import type { SystemdHost } from './host.ts';
import type { Site } from './site.ts';

export interface Victim {
  readonly hosts: readonly [SystemdHost, SystemdHost, SystemdHost, SystemdHost, SystemdHost];
  readonly etcd: SystemdEtcd;
  /** Writes the keys `/writes/NUMBER` through the member of this host. */
  startWriter(host: SystemdHost): Promise<Writer>;
  /** Returns the numbers of the writes that this member has. */
  readWrites(host: SystemdHost): Promise<string[]>;
  read(host: SystemdHost, key: string): Promise<string>;
  /** Returns the sorted names of the voters. */
  listVoters(host: SystemdHost): Promise<string[]>;
}

/** @param names as many as the test uses of `hosts` */
export async function startVictim(site: Site, names: readonly string[], minor?: EtcdMinor): Promise<Victim> {
  const hosts = await Promise.all(names.map((name) => addHostWithProduct(site, name)));
  const etcd = await startEtcd(hosts, { tls: true, ...(minor && { minor }) });
  const tls = `--cacert=${ETCD_PKI}/ca.crt --cert=${ETCD_PKI}/member.crt --key=${ETCD_PKI}/member.key`;
  return {
    hosts: hosts as unknown as Victim['hosts'],
    etcd,
    startWriter: (host) =>
      startWriter(host, `etcdctl --endpoints=${etcd.clientUrl(host)} ${tls} --command-timeout=2s put /writes/$number x`),
    readWrites: async (host) => (await etcd.etcdctl(host, 'get', '--prefix', '--keys-only', '/writes/')).match(/\d+/g) ?? [],
    read: async (host, key) => (await etcd.etcdctl(host, 'get', '--print-value-only', key)).trim(),
    listVoters: async (host) =>
      Array.from((await etcd.etcdctl(host, 'member', 'list')).matchAll(/started, (\S+),.*false$/gm), ([, name]) => name!).toSorted(),
  };
}

export async function addHostWithProduct(site: Site, name: string): Promise<SystemdHost> {
  const host = await site.addHost(name);
  await site.installProduct(host);
  // The services must not look for an instance role.
  await host.write('/etc/systemd/system.conf.d/aws.conf', '[Manager]\nDefaultEnvironment=AWS_EC2_METADATA_DISABLED=true\n');
  await host.sh('systemctl set-environment AWS_EC2_METADATA_DISABLED=true');
  return host;
}
