// @programs debian-root etcd-3.5 etcd-3.6 ip
/** A change is checked before anything stops. Three hosts start with etcd 3.5, and each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { program } from '../../tools/programs.ts';
import { followUntilHealthy } from '../support/advice/on-nodes.ts';
import { SHARED } from '../support/nodes/network.ts';
import { recover, warden } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';
const SETTINGS = '/etc/default/etcd';
const UPGRADE = `ln -sf ${SHARED}/etcd-3.6/etcd /usr/bin/etcd`;

let site: Site;
let victim: Victim;
let [a, b, c] = [] as unknown as Victim['hosts'];
beforeAll(async () => {
  site = await startSite();
  victim = await startVictim(site, ['m1', 'm2', 'm3'], '3.5');
  [a, b, c] = victim.hosts;
  // After their next start, the members take no user from a certificate.
  for (const host of [a, b, c]) await host.sh(`sed -i /^ETCD_CLIENT_CERT_AUTH/d ${SETTINGS}`);
  await site.network.copyIn(program('etcd', '3.6'), `${SHARED}/etcd-3.6/etcd`);
  await victim.etcd.etcdctl(a, 'put', 'large', 'x'.repeat(100_000));
});
afterAll(() => site.stop());

test.each([
  ['quota-backend-bytes=8192', 'would reject writes with NOSPACE'],
  ['quota-backend-bytes=8Gi', 'needs a whole number'],
  ['quota-backend-byte=1', 'does not know'],
  ['initial-cluster-state=old', 'rejects'],
  ['listen-peer-urls=https://172.30.0.99:2380', 'does not have that address'],
  ['peer-key-file=/etc/none.key', 'does not exist'],
])('member restart refuses %s, and etcd keeps running', async (setting, reason) => {
  const before = [await c.property('etcd', 'MainPID'), await c.read(SETTINGS)];
  const { code, output } = await warden(c, ['member', 'restart', '--yes', '--set', setting]);
  expect({ code, output }).toEqual({ code: 14, output: expect.stringContaining(reason) });
  expect([await c.property('etcd', 'MainPID'), await c.read(SETTINGS)]).toEqual(before);
});

test('a member with too small a quota gets that of the others, which are left alone', async () => {
  const acceptsWrites = (): Promise<boolean> => victim.etcd.etcdctl(c, 'put', 'key', 'value').then(Boolean, () => false);
  await c.sh(`echo ETCD_QUOTA_BACKEND_BYTES=8192 >>${SETTINGS}; systemctl restart etcd`);
  expect(await acceptsWrites()).toBe(false);
  await followUntilHealthy([], { hosts: [a, b, c], isHealthy: acceptsWrites, settleMs: 5_000 }, 'doctor');
  expect(await c.read(SETTINGS)).toContain(`QUOTA_BACKEND_BYTES=${2 ** 31}`);
  expect(await a.read(SETTINGS)).not.toContain('QUOTA');
});

test('halfway through an upgrade, recover names the release to join with, and --join refuses an older one at once', async () => {
  await a.sh(`${UPGRADE}; systemctl restart etcd`);
  await Promise.all([b.powerOff(), c.powerOff()]);
  expect(await recover(a, ['--lost', 'm2,m3'])).toContain('each host needs etcd 3.6');
  await Promise.all([b.boot(), c.boot()]);
  await b.sh('systemctl start etcd');
  expect(await recover(b, ['--join', a.address], { code: 14 })).toContain('install etcd 3.6 on this host');
  expect(await b.property('etcd', 'ActiveState')).toBe('active');
  expect(await victim.etcd.etcdctl(a, 'member', 'list')).not.toContain(b.address);
  for (const host of [b, c]) {
    await host.sh(UPGRADE);
    await recover(host, ['--join', a.address]);
  }
});

test('doctor and recover agree about lost .snap files, and the repair needs only a password', async () => {
  await victim.etcd.etcdctl(a, 'user', 'add', 'root:secret');
  await victim.etcd.etcdctl(a, 'auth', 'enable');
  await c.write('/etc/password', 'secret', '600');
  await c.sh(`systemctl stop etcd; rm ${DATA}/member/snap/*.snap; ! systemctl start etcd`);
  expect.soft((await warden(c, ['doctor'])).output).toMatch(/cause: [^:]*: the \.snap files in \S+ are missing/);

  const refusal = await recover(c, [], { code: 14 });
  expect.soft(refusal).toContain('--user');
  expect.soft(refusal).not.toContain('rebuild');
  const repair = await recover(c, ['--user', 'root', '--password-file', '/etc/password']);
  expect(repair).toMatch(/the \.snap files .* m3 was replaced/);
  expect(repair).not.toContain('intact');
});

test('member restart writes a number into a configuration file as a number', async () => {
  await Promise.all([b.powerOff(), c.powerOff()]);
  await a.write('/etc/etcd.yaml', 'name: default\ndata-dir: /var/lib/etcd/yaml\n');
  await a.sh(`echo ETCD_CONFIG_FILE=/etc/etcd.yaml >${SETTINGS}; systemctl restart etcd`);
  const { code, output } = await warden(a, ['member', 'restart', '--yes', '--set', 'quota-backend-bytes=4294967296']);
  expect(code, output).toBe(0);
  expect(await a.read('/etc/etcd.yaml')).toContain('quota-backend-bytes: 4294967296\n');
});
