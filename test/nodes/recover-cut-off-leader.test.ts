// @programs debian-root etcd-3.6 ip
/** The only survivor is a former leader. Its log is long, but lacks the writes that the others acknowledged. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Host, partition } from '../support/nodes/host.ts';
import { startVictim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const STORE = '/mnt/store';
const ETCDCTL = `etcdctl --endpoints=https://127.0.0.1:2379 --cacert=${ETCD_PKI}/ca.crt --cert=${ETCD_PKI}/member.crt --key=${ETCD_PKI}/member.key`;
const PATIENTLY = { timeout: 90_000, interval: 1000 };

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

/** The clients start first and wait for their value, so that their writes arrive before the leader steps down. */
async function cutOffDuringWrites(leader: Host, others: readonly Host[]): Promise<void> {
  await leader.sh(`
    exec 9>/run/gate; flock 9
    for n in $(seq 20); do flock -s /run/gate echo x | ${ETCDCTL} put /test/unacknowledged/$n >/dev/null 2>&1 & done
    sleep 3
    for address in ${others.map(({ address }) => address).join(' ')}; do
      ip neighbor replace $address dev eth0 lladdr 02:00:00:00:ff:ff nud permanent
    done
    flock -u 9; wait`);
  await partition([leader], others);
}

test('recover prefers the change log to the uncommitted entries of a leader that was cut off', async () => {
  const { hosts, etcd } = await startVictim(site, ['c1', 'c2', 'c3'], '3.6');
  const statuses = await Promise.all(hosts.map((host) => etcd.etcdctl(host, 'endpoint', 'status')));
  const leader = hosts[statuses.findIndex((status) => status.includes('true,'))]!;
  const others = hosts.filter((host) => host !== leader);
  const recorder = others[0]!;
  async function writeAndRecord(key: string): Promise<void> {
    await expect.poll(() => etcd.etcdctl(recorder, 'put', key, 'x'), PATIENTLY).toContain('OK');
    const read = `etcd-warden get latest ${key} --raw --at "$(date -u +%FT%TZ)" --from ${STORE}`;
    await expect.poll(() => recorder.sh(read), PATIENTLY).toBe('x');
  }
  await recorder.sh(`etcd-warden backup --to ${STORE}`);
  await recorder.sh(`systemd-run -u recorder etcd-warden run --to ${STORE} --changes-keep 1d --schedule '0 3 * * *'`);
  await writeAndRecord('/test/before');
  await cutOffDuringWrites(leader, others);
  await writeAndRecord('/test/acknowledged');
  await Promise.all(others.map((host) => host.powerOff()));
  const lostMs = Date.now();
  await leader.sh(`etcd-warden backup --no-coordinate --to ${STORE}; systemctl stop etcd`);
  const disk = await leader.sh('etcd-warden restore --from-data-dir /var/lib/etcd/default --preview');
  expect(disk).toMatch(/uncommitted=[1-9]/);

  const screen = await leader.sh(`etcd-warden recover --yes --lost ${others.map(({ name }) => name).join(',')} --from ${STORE} 2>&1`);
  const keys = await etcd.etcdctl(leader, 'get', '/test/', '--prefix', '--keys-only');
  expect(keys.trim().split(/\s+/)).toEqual(['/test/acknowledged', '/test/before']);
  const [, asOf = ''] = /plus the change log, as of (\S+Z)/.exec(screen) ?? [];
  expect(Date.parse(asOf), screen).toBeLessThan(lostMs);
});
