// @programs debian-root etcd-3.6 ip
/** Commands that would take a working member or its data away refuse first. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createCa } from '../support/network/certificates.ts';
import { recover, untilWaiting, warden } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';

let site: Site;
let victim: Victim;
beforeAll(async () => {
  site = await startSite();
  victim = await startVictim(site, ['m1', 'm2', 'm3'], '3.6');
  await victim.etcd.etcdctl(victim.hosts[2], 'put', 'key', 'value');
});
afterAll(() => site.stop());

test('member restart refuses a CA that would lock its own client out, and etcd keeps running', async () => {
  const [host] = victim.hosts;
  await host.write(`${ETCD_PKI}/other-ca.crt`, createCa('another CA').certificate);
  const pid = await host.property('etcd', 'MainPID');
  const refusal = await warden(host, ['member', 'restart', '--yes', '--set', `trusted-ca-file=${ETCD_PKI}/other-ca.crt`]);
  expect(refusal).toMatchObject({ code: 14, output: expect.stringMatching(/would fail: the client certificate .* is not signed by/) });
  expect(await host.property('etcd', 'MainPID')).toBe(pid);
  expect(await warden(host, ['member', 'restart'])).toMatchObject({ code: 0 });
});

test('recover keeps the data of a stopped survivor that a new, empty cluster lists', async () => {
  const [a, b, survivor] = victim.hosts;
  await Promise.all(victim.hosts.map((host) => host.sh('systemctl stop etcd')));
  const startEmpty = `rm -r ${DATA}/member; echo ETCD_INITIAL_CLUSTER_TOKEN=again >>/etc/default/etcd; systemctl start etcd`;
  await Promise.all([a.sh(startEmpty), b.sh(startEmpty)]);
  expect(await recover(survivor, [], { code: 14 })).toMatch(/may have started without their data.*--from-data-dir/);
});

test('the source that the refusal names brings the data back', async () => {
  const [a, b, survivor] = victim.hosts;
  // Without a store, the recovery cannot take its backup.
  const recovering = recover(survivor, ['--from-data-dir', DATA], { timeoutMs: 120_000 });
  await Promise.race([recovering, untilWaiting(survivor)]);
  await Promise.all([recovering, ...[a, b].map((host) => recover(host, ['--join', survivor.address], { timeoutMs: 120_000 }))]);
  expect(await victim.read(a, 'key')).toBe('value');
});

test('recover does not turn authentication off unasked, also without credentials', async () => {
  const [host] = victim.hosts;
  for (const args of ['snapshot save /var/tmp/open.db', 'user add root:secret', 'user grant-role root root', 'auth enable'])
    await victim.etcd.etcdctl(host, ...args.split(' '));
  expect(await recover(host, ['/var/tmp/open.db'], { code: 14 })).toMatch(/running cluster .* has authentication[^]*--accept-no-auth/);
  const accepted = await warden(host, ['recover', '/var/tmp/open.db', '--accept-no-auth', '--dry-run']);
  expect(accepted.output).toMatch(/lost +AUTHENTICATION IS TURNED OFF/);
});
