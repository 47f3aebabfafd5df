// @programs debian-root etcd-3.6 ip
/** The only survivor is a former leader. Its log is long, but lacks the writes that the others acknowledged. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Host, partition } from '../support/nodes/host.ts';
import { startVictim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const STORE = '/mnt/store';
const ETCDCTL = `etcdctl --cacert=${ETCD_PKI}/ca.crt --cert=${ETCD_PKI}/member.crt --key=${ETCD_PKI}/member.key`;
const PATIENTLY = { timeout: 90_000, interval: 1000 };

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterAll(() => site.stop());

/** With a long election timeout, the member still leads, and logs writes, after the others have replaced it. */
async function makeSlowLeader(host: Host, hosts: readonly Host[]): Promise<void> {
  await host.sh(`echo ETCD_ELECTION_TIMEOUT=20000 >>/etc/default/etcd && systemctl restart etcd && sed -i '$d' /etc/default/etcd`);
  const [, id] = (await host.sh(`${ETCDCTL} --endpoints=${urlOf(host)} endpoint status`)).split(', ');
  await host.sh(`${ETCDCTL} --endpoints=${hosts.map(urlOf).join(',')} move-leader ${id}`);
}

function urlOf({ address }: Host): string {
  return `https://${address}:2379`;
}

test('recover prefers the change log to the uncommitted entries of a leader that was cut off', async () => {
  const { hosts, etcd } = await startVictim(site, ['c1', 'c2', 'c3'], '3.6');
  const [leader, ...others] = hosts;
  const [recorder] = others;
  await makeSlowLeader(leader, hosts);
  async function writeAndRecord(key: string): Promise<void> {
    await expect.poll(() => etcd.etcdctl(recorder, 'put', key, 'x'), PATIENTLY).toContain('OK');
    const read = `etcd-warden get latest ${key} --raw --at "$(date -u +%FT%TZ)" --from ${STORE}`;
    await expect.poll(() => recorder.sh(read), PATIENTLY).toBe('x');
  }
  await recorder.sh(`etcd-warden backup --to ${STORE}`);
  await recorder.sh(`systemd-run -u recorder etcd-warden run --to ${STORE} --changes-keep 1d --schedule '0 3 * * *'`);
  await writeAndRecord('/test/before');
  await partition([leader], others);
  await leader.sh(`for n in $(seq 10); do ${ETCDCTL} --endpoints=${urlOf(leader)} put /test/unacknowledged/$n x & done; wait`);
  await writeAndRecord('/test/acknowledged');
  await Promise.all(others.map((host) => host.powerOff()));
  const lostMs = Date.now();
  await leader.sh(`etcd-warden backup --accept-no-quorum --no-coordinate --to ${STORE}; systemctl stop etcd`);
  const disk = await leader.sh('etcd-warden restore --from-data-dir /var/lib/etcd/default --preview');
  expect(disk).toMatch(/uncommitted=\d\d/);

  const screen = await leader.sh(`etcd-warden recover --yes --lost ${others.map(({ name }) => name).join(',')} --from ${STORE} 2>&1`);
  const keys = await etcd.etcdctl(leader, 'get', '/test/', '--prefix', '--keys-only');
  expect(keys.trim().split(/\s+/)).toEqual(['/test/acknowledged', '/test/before']);
  const [, asOf = ''] = /plus the change log, as of (\S+Z)/.exec(screen) ?? [];
  expect(Date.parse(asOf), screen).toBeLessThan(lostMs);
});
