/** The hosts of one journey: etcd under systemd, and a daemon with two encrypted backups on the first host only. */
import { connectWithSsh } from '../nodes/ssh.ts';
import { startVictim } from '../nodes/systemd/disasters.ts';
import { ETCD_PKI, type SystemdEtcd } from '../nodes/systemd/etcd.ts';
import type { SystemdHost } from '../nodes/systemd/host.ts';
import { initAndStart } from '../nodes/systemd/service.ts';
import type { Bucket, Site } from '../nodes/systemd/site.ts';
import type { Attempt, DataState, Journey } from './journey.ts';
import { Terminals } from './terminals.ts';

const PREFIX = '/data/';
const STATES: readonly DataState[] = ['older', 'newer', 'original'];

export interface World {
  readonly hosts: readonly [SystemdHost, ...SystemdHost[]];
  readonly etcd: SystemdEtcd;
  readonly terminals: Terminals;
  readonly store: string;
  readonly backups: Readonly<Record<Attempt['backup'], string>>;
  readonly typesTwice: boolean;
}

export async function createWorld(site: Site, bucket: Bucket, journey: Journey, note: (entry: string) => void): Promise<World> {
  const { hosts, etcd } = await startVictim(site, ['m1', 'm2', 'm3'].slice(0, journey.members), '3.6');
  const [first] = hosts;
  const { env } = bucket;
  const store = journey.store === 'bucket' ? bucket.address : '/srv/backups';
  await connectWithSsh(hosts);

  await etcd.etcdctl(first, 'put', `${PREFIX}older`, 'x');
  const older = await initAndStart(first, ['--encrypt', '--to', store], { env });
  await etcd.etcdctl(first, 'put', `${PREFIX}newer`, 'x');
  const newer = JSON.parse(await first.sh('etcd-warden backup --json')) as { id: string };
  await etcd.etcdctl(first, 'put', `${PREFIX}original`, 'x');

  const backups = { older: older.backup.id, newer: newer.id };
  return { hosts, etcd, terminals: new Terminals(env, note), store, backups, typesTwice: journey.typesTwice };
}

/** Each state has added one key. */
export function keysOf(state: DataState): string[] {
  return STATES.slice(0, STATES.indexOf(state) + 1).toSorted();
}

/** Reads as a local client does, on the loopback address. */
export async function readKeys(host: SystemdHost): Promise<string[]> {
  const access = '--endpoints=https://127.0.0.1:2379 --cacert=ca.crt --cert=member.crt --key=member.key';
  const text = await host.sh(`cd ${ETCD_PKI}; etcdctl ${access} --command-timeout=60s get --prefix --keys-only ${PREFIX}`);
  return text.split('\n').flatMap((line) => (line === '' ? [] : line.slice(PREFIX.length)));
}

/** Returns etcd's listening addresses, in the notation of /proc/net. */
export function readListeners(host: SystemdHost): Promise<string> {
  return host.sh(`cat /proc/net/tcp* | while read -r _ address _ state _ _ _ uid _; do
    if [ "$state" = 0A ] && [ "$uid" = "$(id -u etcd)" ]; then echo "$address"; fi; done | sort`);
}
