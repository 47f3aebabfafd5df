// @programs debian-root etcd-3.6 ip
/** Three hosts whose units always restart. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { recover, warden } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import { untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';
const SETTINGS = '/etc/default/etcd';
const TLS = ['--cacert', `${ETCD_PKI}/ca.crt`, '--cert', `${ETCD_PKI}/member.crt`, '--key', `${ETCD_PKI}/member.key`];
const DROP_INS = '/etc/systemd/system/etcd.service.d';

let site: Site;
let victim: Victim;
let [a, b, c] = [] as unknown as Victim['hosts'];
beforeAll(async () => {
  site = await startSite();
  victim = await startVictim(site, ['m1', 'm2', 'm3'], '3.6');
  [a, b, c] = victim.hosts;
  await a.write(`${DROP_INS}/restart.conf`, '[Service]\nRestart=always\nRestartSec=100ms\n[Unit]\nStartLimitIntervalSec=0\n');
  await c.write(`${DROP_INS}/restart.conf`, '[Service]\nRestart=always\nRestartSec=10min\n');
  await a.write(
    '/etc/systemd/system/api.service',
    '[Unit]\nRequires=etcd.service\nAfter=etcd.service\n[Service]\nExecStart=sleep infinity\n',
  );
  await Promise.all([a.sh('systemctl daemon-reload; systemctl start api'), c.sh('systemctl daemon-reload')]);
  await victim.etcd.etcdctl(a, 'put', 'key', 'value');
});
afterAll(() => site.stop());

const restart = (...args: string[]): ReturnType<typeof warden> => warden(a, ['member', 'restart', ...args]);
/** Makes every start of c fail, in a way that no check of its settings can foresee. */
const breakStart = (): Promise<unknown> => c.sh(`echo ETCD_AUTO_COMPACTION_RETENTION=soon >>${SETTINGS}`);
const mendStart = (): Promise<unknown> => c.sh(`sed -i /=soon/d ${SETTINGS}`);

test('member restart changes a setting, and brings back the units that require etcd', async () => {
  const pid = await a.property('etcd', 'MainPID');
  expect(await restart('--set', 'quota-backend-bytes=4294967296')).toMatchObject({
    code: 0,
    output: expect.stringContaining('has caught up'),
  });
  expect(await a.property('etcd', 'MainPID')).not.toBe(pid);
  expect(await a.read(SETTINGS)).toContain('ETCD_QUOTA_BACKEND_BYTES=4294967296');
  await untilSucceeds(a, 'systemctl is-active api');
});

test('a setting with which etcd exits is taken back', async () => {
  const before = await a.read(SETTINGS);
  const { code, output } = await restart('--set', 'heartbeat-interval=5000');
  expect({ code, output }).toMatchObject({ code: 1, output: expect.stringMatching(/at least as 5 times.*old settings were put back/) });
  expect(await a.read(SETTINGS)).toBe(before);
  await untilSucceeds(a, 'systemctl is-active etcd api');
});

test('member restart refuses with --force-new-cluster', async () => {
  await a.sh(`echo ETCD_FORCE_NEW_CLUSTER=true >>${SETTINGS}`);
  expect(await restart('--yes')).toMatchObject({ code: 14, output: expect.stringContaining('--set force-new-cluster=') });
  // Taking back the second setting must not bring back the first.
  expect(await restart('--set', 'force-new-cluster=', '--set', 'heartbeat-interval=5000')).toMatchObject({ code: 1 });
  expect(await restart()).toMatchObject({ code: 0 });
  expect(await victim.listVoters(a)).toEqual(['m1', 'm2', 'm3']);
});

test('member restart asks before it interrupts the quorum', async () => {
  await c.sh(`systemctl stop etcd; head -c 65536 /dev/urandom >${DATA}/member/snap/db`);
  expect(await restart()).toMatchObject({ code: 14, output: expect.stringContaining('the cluster is unavailable until') });
  expect(await restart('--yes')).toMatchObject({ code: 0, output: expect.stringContaining('has caught up') });
});

test('member replace keeps the unit stopped across a reboot, and shows the error of a start that fails', async () => {
  const args = ['member', 'replace', 'm3', '--yes', '--unit', 'etcd', '--data-dir', DATA, '--endpoints', victim.etcd.clientUrl(b), ...TLS];
  expect(await warden(c, args, { crashAt: 'after-move-data' })).toMatchObject({ code: 137 });
  await c.powerOff();
  await c.boot();
  expect(await c.succeeds(`systemctl start etcd || test -e ${DATA}/member`)).toBe(false);
  await breakStart();
  const { code, output } = await warden(c, args);
  expect({ code, output }).toMatchObject({ code: 1, output: expect.stringMatching(/systemd keeps restarting it: .*"soon"/) });
  await mendStart();
  // This start fails later, after etcd has created its database.
  await c.sh(`cp ${SETTINGS} ${SETTINGS}.good; echo ETCD_PEER_TRUSTED_CA_FILE=${ETCD_PKI}/member.crt >>${SETTINGS}`);
  expect(await warden(c, args)).toMatchObject({ code: 1, output: expect.stringContaining('cannot fetch cluster info') });
  await c.sh(`mv ${SETTINGS}.good ${SETTINGS}`);
  expect(await warden(c, args)).toMatchObject({ code: 0, output: expect.stringContaining('m3 was replaced') });
});

test('recover shows the error of a start that fails, and so does --undo', async () => {
  await Promise.all([a.powerOff(), b.powerOff()]);
  await breakStart();
  expect(await recover(c, ['--lost', 'm1,m2'], { code: 1 })).toMatch(/etcd\.service has exited.*"soon"/);
  expect(await recover(c, ['--undo'])).toMatch(/the old member m3 is down: .*"soon"/);
});
