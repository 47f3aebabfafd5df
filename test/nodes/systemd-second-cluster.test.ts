// @programs debian-root ip
/** A central daemon gets further clusters, each with one command. Each test continues the one before. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { HOME } from '../support/nodes/shell.ts';
import { ETCD_PKI, startEtcd, type SystemdEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart, untilReady, untilSucceeds } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const CONFIG = '/etc/etcd-warden/config.yaml';
const DROP_INS = '/etc/systemd/system/etcd-warden.service.d';
const FIRST_FLAGS = ['--to', '/srv/backups', '--encrypt'];
const PINGS = '/var/log/pings';
const HEARTBEAT_SERVER = `http.createServer(({ url }, response) => response.end(void console.log(url))).listen(8080, '127.0.0.1')`;
const FILES = `cat ${CONFIG}; find /etc/etcd-warden /etc/credstore /etc/systemd/system ! -type d | sort`;

let site: Site;
let central: SystemdHost;
let remote: SystemdHost;
let billing: SystemdEtcd;
let addBilling: string;

beforeAll(async () => {
  site = await startSite();
  [central, remote] = [await site.addHost('central'), await site.addHost('billing-1')];
  await site.installProduct(central);
  await startEtcd([central]);
  billing = await startEtcd([remote], { tls: true });
  await copyCertificates(HOME);
  addBilling = `cd ${HOME}; etcd-warden init --yes --cluster billing --endpoints ${billing.clientUrl(remote)} --cacert ca.pem --cert client.pem --key client-key.pem`;

  await central.start(['node', '-e', HEARTBEAT_SERVER], PINGS);
  await central.write('/etc/credstore/etcd-warden.heartbeat-url', 'http://127.0.0.1:8080/main', '600');
  await central.write('/etc/credstore/etcd-warden.etcd-password', 'of main', '600');
  await initAndStart(central, FIRST_FLAGS);
  await central.sh(`sed -i 's/^stores:/# The disk is mirrored.\\n&/' ${CONFIG}`);
});
afterAll(() => site.stop());

async function copyCertificates(directory: string): Promise<void> {
  const names = { 'ca.crt': 'ca.pem', 'member.crt': 'client.pem', 'member.key': 'client-key.pem' };
  for (const [from, to] of Object.entries(names))
    await central.write(`${directory}/${to}`, await remote.read(`${ETCD_PKI}/${from}`), '600');
}

const readState = (): Promise<string> => central.sh(`${FILES}; systemctl show -p MainPID -p NeedDaemonReload etcd-warden; ls /srv/backups`);

async function countBackups(cluster: string): Promise<number> {
  return (JSON.parse(await central.sh(`etcd-warden list --json --cluster ${cluster}`)) as { backups: unknown[] }).backups.length;
}

/** Runs a command while a service has one more drop-in, which systemd has not loaded. */
async function attemptWith(settings: string, command: string, service = 'etcd-warden'): ReturnType<SystemdHost['attempt']> {
  const path = `/etc/systemd/system/${service}.service.d/test.conf`;
  await central.write(path, `[Service]\n${settings}\n`);
  const result = await central.attempt(command);
  await central.sh(['rm', path]);
  return result;
}

test('a failure before the restart leaves the service, its files and the store as they were', async () => {
  const before = await readState();
  expect(await central.attempt(addBilling.replace(/--cert.*/, ''))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('certificate'),
  });
  expect(await attemptWith('RestrictAddressFamilies=~AF_INET AF_INET6', addBilling)).toMatchObject({
    code: 14,
    stderr: expect.stringMatching(/could not back up billing, so nothing was changed: inside etcd-warden.service, etcd/),
  });
  expect(await central.attempt('etcd-warden init --yes --cluster billing')).toMatchObject({
    code: 14,
    stderr: expect.stringContaining('already has this etcd as main'),
  });
  expect(await readState()).toBe(before);
});

test('an interruption removes the new files', async () => {
  const before = await central.sh(FILES);
  const whenProbing = 'until ls /run/systemd/system | grep -q probe-; do sleep 0.02; done';
  expect(await central.attempt(`${addBilling} & ${whenProbing}; kill $!; wait $!`)).toMatchObject({ code: 130 });
  expect(await central.sh(FILES)).toBe(before);
});

test('a timer that would fail with several clusters is named', async () => {
  await central.sh('systemctl enable etcd-warden-once.timer');
  const start = 'ExecStart=\nExecStart=etcd-warden run --once --metrics-file /var/lib/etcd-warden/main.prom';
  const result = await attemptWith(start, addBilling, 'etcd-warden-once');
  await central.sh('systemctl disable etcd-warden-once.timer');
  expect(result).toMatchObject({ code: 14, stderr: expect.stringContaining('--metrics-file is for one') });
});

test('if the service does not start with the new file, it runs again with the old one', async () => {
  const before = await central.sh(FILES);
  const result = await attemptWith(`ExecStartPre=/bin/sh -c '! grep -q billing ${CONFIG}'`, addBilling);
  expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('systemctl restart') });
  expect(await central.sh(FILES)).toBe(before);
  await untilReady(central);
  await central.sh('rm -r /srv/backups/billing /srv/backups/_runs/billing; systemctl daemon-reload');
});

test('one command adds the cluster to the running daemon, and leaves the rest of the file alone', async () => {
  const before = await central.read(CONFIG);
  const output = await central.sh(addBilling);
  const after = await central.read(CONFIG);
  const transcripts = process.env['ETCD_WARDEN_TRANSCRIPTS'];
  if (transcripts !== undefined) writeFileSync(join(transcripts, 'second-cluster.txt'), [addBilling, output, after].join('\n'));

  expect(after.replace(/^ {2}billing:\n(?: {4}.*\n)+/m, '')).toBe(before);
  expect(output).toMatch(/billing gets:\n +stores +local\n +encryption +age1.*\n +signing key +none\n +password +none\n +heartbeat +none/);
  expect(output).toContain('retention of store local: keepDaily 7, keepWeekly 5, keepMonthly 12, keepWithin 2d');
  expect(output).toContain('restarted etcd-warden.service');
  expect(output).toContain('Add --cluster to the other commands');
  expect(output).not.toContain('Start the service');
  await untilReady(central);
  expect(await central.sh('curl -s localhost:9378/metrics')).toContain('cluster="billing"');
  await central.sh('etcd-warden drill --cluster billing; ls /srv/backups/billing/*.age');
});

test('repeating either command changes nothing', async () => {
  const before = [await readState(), await countBackups('billing')];
  expect(await central.sh(addBilling)).not.toMatch(/created|updated|restarted/);
  expect([await readState(), await countBackups('billing')]).toEqual(before);
  await central.sh(['etcd-warden', 'init', '--yes', ...FIRST_FLAGS]);
  expect(await readState()).toBe(before[0]);
});

test('the service backs it up without the copied files, and without the heartbeat of the first cluster', async () => {
  await central.sh(
    `rm ${HOME}/*.pem; systemctl stop etcd-warden; : >${PINGS}; systemctl start etcd-warden-once; systemctl start etcd-warden`,
  );
  expect(await countBackups('billing')).toBeGreaterThan(1);
  await central.sh(`: >${PINGS}; etcd-warden backup --cluster billing`);
  expect(await central.read(PINGS)).toBe('');
  await central.sh('etcd-warden backup --cluster main');
  expect(await central.read(PINGS)).toContain('/main');
});

test('the overviews warn while the service is stopped, also without coordination', async () => {
  const countWarnings = async (command: string): Promise<number> =>
    (await central.attempt(command)).stdout.match(/^\w+ +warn .*the daemon etcd-warden.service is stopped/gm)?.length ?? 0;
  await untilReady(central);
  expect(await countWarnings('etcd-warden status')).toBe(0);
  await central.sh('systemctl stop etcd-warden');
  for (const command of ['etcd-warden status', 'etcd-warden doctor', 'ETCD_WARDEN_COORDINATE=false etcd-warden status'])
    expect([command, await countWarnings(command)]).toEqual([command, 2]);
  await central.sh('systemctl start etcd-warden');
});

test('config check --connect fails while a LoadCredential= line is missing, also before the service is enabled', async () => {
  const dropIn = `${DROP_INS}/with-billing.conf`;
  const text = await central.read(dropIn);
  await central.sh('etcd-warden config check --connect');
  await central.sh(`sed -i /client.key/d ${dropIn}`);
  const failure = { code: 1, stdout: expect.stringMatching(/will not start: .*billing.etcd-client.key/s) };
  expect(await central.attempt('etcd-warden config check --connect')).toMatchObject(failure);
  await central.sh('systemctl disable --now etcd-warden');
  expect(await central.attempt('etcd-warden config check --connect')).toMatchObject(failure);
  await central.write(dropIn, text);
  await central.sh('systemctl enable --now etcd-warden');
});

test('a third cluster gets its password, and certificates that others renew', async () => {
  const url = `https://${remote.address}:3379`;
  const tls = `--cert-file ${ETCD_PKI}/member.crt --key-file ${ETCD_PKI}/member.key`;
  const urls = `--listen-client-urls ${url} --advertise-client-urls ${url} --listen-peer-urls http://127.0.0.1:3380`;
  await remote.sh(`systemd-run etcd --name search --data-dir /var/lib/search ${urls} ${tls}`);
  const etcdctl = `etcdctl --endpoints ${url} --cacert ${ETCD_PKI}/ca.crt`;
  await untilSucceeds(remote, `${etcdctl} user add root:hidden`);
  await remote.sh(`${etcdctl} user grant-role root root; ${etcdctl} auth enable`);
  await copyCertificates('/etc/search');
  await central.write(`${HOME}/password`, 'hidden\n', '600');

  const flags = `--cluster search --cacert /etc/search/ca.pem --user root --password-file ${HOME}/password`;
  expect(await central.sh(`ETCDCTL_ENDPOINTS=${url} etcd-warden init --yes --json ${flags}`)).not.toContain('hidden');
  expect(await central.sh(`stat -c %a /etc/credstore/etcd-warden.search.etcd-password; cat ${CONFIG}`)).toMatch(/^600\n(?!.*hidden)/s);
  await untilReady(central);

  await central.sh('echo >>/etc/search/ca.pem; systemctl start etcd-warden-renewal-search');
  await untilSucceeds(central, 'cmp /etc/search/ca.pem /run/credentials/etcd-warden.service/search.etcd-ca.crt');
  expect(await central.property('etcd-warden-renewal-search.timer', 'ActiveState')).toBe('active');
});

test('a certificate that is gone costs only its cluster', async () => {
  await central.sh('rm -r /etc/search; systemctl restart etcd-warden');
  await untilSucceeds(central, `curl -s localhost:9378/metrics | grep -q 'cluster="billing"'`);
  await central.sh('etcd-warden status --cluster billing');
  expect(await central.property('etcd-warden', 'NRestarts')).toBe('0');
});
