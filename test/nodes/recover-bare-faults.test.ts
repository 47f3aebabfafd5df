// @programs debian-root ip
/** What can go wrong while `recover` waits for the operator of bare processes with TLS. Each test continues with the cluster of the last. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { BARE_DATA_DIR, type BareEtcd, CLIENT_TLS, type Hands, operate, startBareCluster } from '../support/nodes/operator.ts';
import { addHostWithProduct } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const STORE = '/var/backups/etcd';
const FROM = ['--from', STORE];
const LOST = [...FROM, '--lost', 'b2,b3'];
const DEAD = ['--data-dir', BARE_DATA_DIR, ...CLIENT_TLS];

let site: Site;
let b1: BareEtcd, b2: BareEtcd, b3: BareEtcd;
let JOIN: string[];
beforeAll(async () => {
  site = await startSite();
  const hosts = await Promise.all(['b1', 'b2', 'b3'].map((name) => addHostWithProduct(site, name)));
  [b1, b2, b3] = (await startBareCluster(hosts)) as [BareEtcd, BareEtcd, BareEtcd];
  JOIN = ['--join', b1.host.address];
  await b1.etcdctl('put', 'key', 'saved');
  await b1.host.sh(`etcd-warden backup --to ${STORE}`);
  await b1.etcdctl('put', 'key', 'newest');
});
afterAll(() => site?.stop());

async function cutPower({ host }: BareEtcd): Promise<void> {
  await host.powerOff();
  await (host as SystemdHost).boot();
}

test('one member is repaired after it has exited and lost its data, and what is unknown is asked for', async () => {
  await b3.stop();
  await b3.host.sh(`rm -r ${BARE_DATA_DIR}/member`);
  const asked = await operate(b3.host, DEAD, b3, { code: 14 });
  expect(asked).toMatch(/--member NAME.*--initial-advertise-peer-urls URLS.*--endpoints/);

  const endpoints = [b3, b1, b2].map(({ host }) => `https://${host.address}:2379`).join();
  const flags = [...DEAD, '--member', 'b3', '--initial-advertise-peer-urls', `https://${b3.host.address}:2380`, '--endpoints', endpoints];
  const forgetful: Hands = { stop: () => b3.stop(), start: () => b3.start() };
  // As the removed member, it exits within moments.
  expect(await operate(b3.host, flags, forgetful, { code: 1 })).toMatch(/started with the wrong initial-cluster-state|has exited again/);
  await operate(b3.host, flags, b3);
  expect([await b3.read('key'), await b3.listVoters()]).toEqual(['newest', ['b1', 'b2', 'b3']]);
});

test('a lost quorum is recovered despite a power cut in the middle, and a supervisor that restarts etcd', async () => {
  await Promise.all([b1.stop(), b2.stop(), b3.stop()]);
  const supervise = (): Promise<void> =>
    b1.host.start(['sh', '-c', 'until [ -e /run/down ]; do sh -c "$0"; sleep 1; done', b1.commandWith()], '/var/log/etcd.log');
  const stopSupervisor = (): Promise<unknown> => b1.host.sh('touch /run/down').then(() => b1.stop());
  await supervise();
  const hasty: Hands = { stop: (request) => (request.includes('supervisor') ? stopSupervisor() : b1.stop()), start: () => b1.start() };
  expect(await operate(b1.host, LOST, hasty, { crashAt: 'recover-restore' })).toContain('something has restarted etcd');

  // The supervisor comes back with the host, and starts etcd on data that is not verified yet.
  await cutPower(b1);
  await supervise();
  const resumed = await operate(b1.host, LOST, { stop: stopSupervisor, start: () => b1.start() }, { crashAt: 'recover-check' });
  expect(resumed).toMatch(/Continue the recovery.*started too early/);

  // Now only the journal shows that this host has an etcd.
  await cutPower(b1);
  expect(await operate(b1.host, LOST, b1)).toContain('RECOVERED');
  await Promise.all([b2, b3].map((each) => operate(each.host, [...JOIN, ...DEAD], each)));
  expect([await b3.read('key'), await b3.listVoters()]).toEqual(['newest', ['b1', 'b2', 'b3']]);
});

test('a second attempt goes back to a backup while all members run, and --undo takes it back', async () => {
  await b1.etcdctl('put', 'key', 'mistake');
  const [first] = /\d{8}T\w+-\w+/.exec(await b1.host.sh(`ls ${STORE}/default`))!;
  const recovery = operate(b1.host, [first, ...FROM], b1);
  await expect
    .poll(() => b1.host.succeeds(`grep -q '"state": "running"' /var/lib/etcd-warden-recover/*.json`), { timeout: 120_000 })
    .toBe(true);
  await Promise.all([recovery, ...[b2, b3].map((each) => operate(each.host, JOIN, each))]);
  expect([await b3.read('key'), await b3.listVoters()]).toEqual(['saved', ['b1', 'b2', 'b3']]);

  await operate(b3.host, ['--undo'], b3);
  // With b3, its old member would have a quorum.
  await operate(b2.host, ['--undo'], b2, { code: 3 });
  expect(await operate(b1.host, ['--undo', ...FROM], b1)).toContain('UNDONE');
  await operate(b2.host, ['--undo'], b2);
  expect([await b3.read('key'), await b3.listVoters()]).toEqual(['mistake', ['b1', 'b2', 'b3']]);
});

test('without an etcd binary and without data, the backup shows the member, and the check follows the start', async () => {
  await b1.etcdctl('put', 'key', 'last');
  await b1.host.sh(`etcd-warden backup --to ${STORE}`);
  await Promise.all([b1.stop(), b2.stop(), b3.stop()]);
  await b1.host.sh(`rm -rf ${BARE_DATA_DIR}/member /var/lib/etcd-warden-recover; mv /usr/bin/etcd /var/tmp/etcd`);
  const countSuccessions = async (): Promise<number> => Number(await b1.host.sh(`find ${STORE} -name '*-succession-*' | wc -l`));
  const before = await countSuccessions();
  const elsewhere: Hands = {
    stop: () => b1.stop(),
    async start() {
      expect(await countSuccessions()).toBeGreaterThan(before);
      await b1.host.sh('mv /var/tmp/etcd /usr/bin/etcd');
      await b1.start();
    },
  };
  const output = await operate(b1.host, [...LOST, ...CLIENT_TLS], elsewhere);
  expect(output).toMatch(/KEEP CLIENTS AWAY.*YOUR TURN: start.*verified the data.*RECOVERED/);
  expect(await b1.read('key')).toBe('last');
});

test('an etcd that is started on another directory is noticed', async () => {
  const astray: Hands = { stop: () => b1.stop(), start: () => b1.start(['--data-dir=/var/lib/etcd/other']) };
  const output = await operate(b1.host, ['--latest', ...FROM], astray, { code: 1 });
  expect(output).toContain(`started on /var/lib/etcd/other, but its data is in ${BARE_DATA_DIR}`);
  await b1.stop();
  expect(await operate(b1.host, ['--latest', ...FROM], b1)).toContain('RECOVERED');
});

test('data with authentication is verified before its start too', async () => {
  for (const args of [
    'user add root:x',
    'user add b1 --no-password',
    'role add root',
    'user grant-role root root',
    'user grant-role b1 root',
  ])
    await b1.etcdctl(...args.split(' '));
  await b1.etcdctl('auth', 'enable');
  expect(await operate(b1.host, ['--from-data-dir', BARE_DATA_DIR], b1)).toMatch(/verified the data.*YOUR TURN: start.*RECOVERED/);
  expect(await b1.read('key')).toBe('last');
});
