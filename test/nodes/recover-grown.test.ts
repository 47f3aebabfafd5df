// @programs debian-root etcd-3.6 ip
/**
 * The first member of a cluster that has grown loses its database, and has no backup. Its `initial-cluster` names no
 * other member. Each test continues the one before.
 */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { recover, warden } from '../support/nodes/recovery.ts';
import { addHostWithProduct, startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const MEMBER = '/var/lib/etcd/default/member';
const BEFORE_GROWTH = '/var/tmp/one-member.db';
const AFTER_GROWTH = '/var/tmp/three-members.db';
const INTACT_LOG = '/var/tmp/intact.wal';

let site: Site;
let victim: Victim;
let first: SystemdHost;
let peers: SystemdHost[];
beforeAll(async () => {
  site = await startSite();
  victim = await startVictim(site, ['m1'], '3.6');
  [first] = victim.hosts;
  // This keeps the first records of the raft log apart from the joins.
  await victim.etcd.etcdctl(first, 'put', 'early', 'x'.repeat(2_000));
  await victim.etcd.etcdctl(first, 'snapshot', 'save', BEFORE_GROWTH);
  peers = await Promise.all(['m2', 'm3'].map((name) => addHostWithProduct(site, name)));
  for (const peer of peers) await join(peer);
  await victim.etcd.etcdctl(first, 'put', 'key', 'value');
  await victim.etcd.etcdctl(first, 'snapshot', 'save', AFTER_GROWTH);
  await first.sh(`systemctl stop etcd; dd if=/dev/zero of=${MEMBER}/snap/db bs=4096 count=2 conv=notrunc`);
});
afterAll(() => site.stop());

async function join(host: SystemdHost): Promise<void> {
  const { etcd } = victim;
  await etcd.prepare(host);
  // etcd refuses a new member until the others have been connected for five seconds.
  const add = () => etcd.etcdctl(first, 'member', 'add', host.name, `--peer-urls=${etcd.peerUrl(host)}`);
  const output = await vi.waitFor(add, { timeout: 60_000, interval: 500 });
  const settings = output.slice(output.indexOf('ETCD_'));
  await host.sh(`echo '${settings}' >>/etc/default/etcd; systemctl enable --now etcd`);
}

test('stopped peers must be declared lost', async () => {
  await Promise.all(peers.map((peer) => peer.sh('systemctl stop etcd')));
  expect(await recover(first, [], { code: 14 })).toMatch(/--lost (m2,m3|m3,m2)/);
});

test('a source from before the growth does not hide them', async () => {
  expect(await recover(first, [BEFORE_GROWTH], { code: 14 })).toContain('--lost m2,m3');
});

test.each([
  ['is cut off', 'truncate -s $at $wal', 'seems to be cut off'],
  ['has a hole', 'dd if=/dev/zero of=$wal bs=512 seek=$((at / 512)) count=1 conv=notrunc', 'has unreadable records'],
])('a raft log that %s before they joined is no source, and a later source names them', async (_, damage, reason) => {
  const findJoin = `wal=$(ls ${MEMBER}/wal/*.wal); at=$(grep -abo -m1 ${victim.etcd.peerUrl(peers[0]!)} $wal | cut -d: -f1 | sed -n 1p)`;
  await first.sh(`${findJoin}; cp $wal ${INTACT_LOG}; ${damage}`);
  expect(await recover(first, [], { code: 10 })).toContain(reason);
  expect(await recover(first, [AFTER_GROWTH], { code: 14 })).toContain('--lost m2,m3');
  await first.sh(`cp ${INTACT_LOG} ${MEMBER}/wal/*.wal`);
});

test('a raft log that is cut off after they joined still names them', async () => {
  const findPut = `wal=$(ls ${MEMBER}/wal/*.wal); at=$(grep -abo value $wal | cut -d: -f1 | tail -1)`;
  await first.sh(`${findPut}; truncate -s $at $wal`);
  expect(await recover(first, [BEFORE_GROWTH], { code: 14 })).toContain('--lost m2,m3');
  await first.sh(`cp ${INTACT_LOG} ${MEMBER}/wal/*.wal`);
});

test('doctor and recover find the quorum of running peers', async () => {
  await Promise.all(peers.map((peer) => peer.sh('systemctl start etcd')));
  const { output } = await warden(first, ['doctor', '--verbose']);
  expect(output).toContain('2 of the 2 other members run, and they have a quorum');
  expect(await recover(first, ['--dry-run'])).toContain('Replace m1');
});

test('without the raft log and the .snap files, --endpoints leads to the peers', async () => {
  await first.sh(`rm -rf ${MEMBER}/wal ${MEMBER}/snap/*.snap`);
  expect(await recover(first, [], { code: 10 })).toMatch(/no usable data was found.*--endpoints/);
  const endpoints = peers.map((peer) => victim.etcd.clientUrl(peer));
  expect(await recover(first, ['--endpoints', endpoints.join(',')])).toContain('m1 was replaced');
  expect(await victim.listVoters(first)).toEqual(['m1', 'm2', 'm3']);
  expect(await victim.read(first, 'key')).toBe('value');
});
