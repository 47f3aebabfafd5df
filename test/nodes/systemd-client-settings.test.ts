// @programs debian-root etcd-3.6 ip
/** `member restart --set` changes how clients connect, on three hosts that start without TLS. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { createCa } from '../support/network/certificates.ts';
import { warden } from '../support/nodes/recovery.ts';
import { ETCD_PKI, startEtcd, type SystemdEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { until } from '../support/processes.ts';

const REMINDER = "the daemon's configuration needs the change too";
const UNSURE = 'may be unable to connect';
const CAUGHT_UP = 'was restarted, and has caught up';
const PLAIN = ['--endpoints', 'http://127.0.0.1:2379'];
const SERVER_FILES = [`cert-file=${ETCD_PKI}/member.crt`, `key-file=${ETCD_PKI}/member.key`];
const CLIENT_AUTH = [`trusted-ca-file=${ETCD_PKI}/ca.crt`, 'client-cert-auth=true'];

let site: Site;
let etcd: SystemdEtcd;
let [a, b, c] = [] as SystemdHost[] as [SystemdHost, SystemdHost, SystemdHost];
beforeAll(async () => {
  site = await startSite();
  [a, b, c] = [await site.addHost('m1'), await site.addHost('m2'), await site.addHost('m3')];
  await site.installProduct(a);
  etcd = await startEtcd([a, b, c], { minor: '3.6' });
  await etcd.renewCertificate(a);
});
afterAll(() => site.stop());

function urls(scheme: string, port = 2379): string[] {
  const advertised = `${scheme}://${a.address}:${port}`;
  return [`listen-client-urls=${advertised},${scheme}://127.0.0.1:${port}`, `advertise-client-urls=${advertised}`];
}

function restart(settings: readonly string[], ...flags: string[]): ReturnType<typeof warden> {
  return warden(a, ['member', 'restart', '--start-timeout', '2m', ...settings.flatMap((each) => ['--set', each]), ...flags]);
}

async function expectCaughtUp(result: ReturnType<typeof warden>): Promise<void> {
  const { code, output, stderr } = await result;
  expect({ code, output }).toMatchObject({ code: 0, output: expect.stringContaining(CAUGHT_UP) });
  expect(stderr.replaceAll(/\s+/g, ' ')).toContain(REMINDER);
  expect(output).not.toContain(UNSURE);
}

test('a member that is the only endpoint and does not catch up is no success while the others have a quorum', async () => {
  const rules = (action: string): string => ['sport', 'dport'].map((side) => `ip rule ${action} ${side} 2380 blackhole`).join('; ');
  await a.write('/etc/systemd/system/etcd.service.d/type.conf', '[Service]\nType=simple\n');
  await a.sh(`systemctl daemon-reload; systemctl stop etcd; ${rules('add')}`);
  const result = await restart([], '--start-timeout', '1s');
  await a.sh(`${rules('del')}; rm /etc/systemd/system/etcd.service.d/type.conf; systemctl daemon-reload; systemctl restart etcd`);
  expect(result).toMatchObject({ code: 1, output: expect.stringContaining('restart no other member') });
});

test.for([
  ['listens at another port than it advertises', () => [urls('http', 2397)[0]!]],
  ['advertises another port than it listens at', () => [urls('http', 2397)[1]!]],
  ['advertises the address of another member', () => [`advertise-client-urls=http://${b.address}:2379`]],
  ['serves TLS at an address that it advertises without', () => [urls('https')[0]!, ...SERVER_FILES]],
] as const)('a member that %s is no success, and gets its old settings back', async ([, settings]) => {
  const before = await a.read('/etc/default/etcd');
  const { code, output } = await restart(settings(), '--start-timeout', '8s');
  expect({ code, output }).toMatchObject({ code: 1, output: expect.stringMatching(/at its advertised address.*were put back/) });
  expect(await a.read('/etc/default/etcd')).toBe(before);
  await until(() => a.succeeds(`etcdctl --endpoints http://${a.address}:2379 endpoint health`), 'the old address');
});

test('a new certificate is refused before the stop if it does not name the advertised address, or has another CA', async () => {
  const misnamed = await restart([...urls('https'), 'advertise-client-urls=https://other.test:2379', ...SERVER_FILES, ...CLIENT_AUTH]);
  expect(misnamed).toMatchObject({ code: 14, output: expect.stringContaining('does not name other.test') });
  await a.write('/etc/clients-ca.crt', createCa('the CA of the clients').certificate);
  const foreign = await restart([...urls('https'), ...SERVER_FILES], ...PLAIN, '--cacert', '/etc/clients-ca.crt');
  expect(foreign).toMatchObject({ code: 14, output: expect.stringContaining('is not signed by /etc/clients-ca.crt') });
});

test('turning on TLS with client certificates succeeds, and reminds of the daemon', async () => {
  const result = restart([...urls('https'), ...SERVER_FILES, ...CLIENT_AUTH]);
  await expectCaughtUp(result);
  expect((await result).output).not.toContain('would fail');
});

test('the same command succeeds again at the old URL, as after an interruption', async () => {
  await expectCaughtUp(restart([...urls('https'), ...SERVER_FILES, ...CLIENT_AUTH], ...PLAIN, '--yes'));
});

test('turning off TLS succeeds, and members with the other scheme are not called down', async () => {
  const settings = [...urls('http'), 'cert-file=', 'key-file=', 'trusted-ca-file=', 'client-cert-auth='];
  expect(await restart(settings)).toMatchObject({ code: 14, output: expect.stringMatching(/may be unavailable.*cannot be queried/) });
  await expectCaughtUp(restart(settings, '--yes'));
});

test('another port is checked without the password', async () => {
  await etcd.etcdctl(b, 'user', 'add', 'root:secret');
  await etcd.etcdctl(b, 'auth', 'enable');
  await a.write('/run/password', 'secret', '600');
  await expectCaughtUp(restart(urls('http', 2479), ...PLAIN, '--user', 'root', '--password-file', '/run/password'));
  await etcd.etcdctl(b, '--user=root:secret', 'auth', 'disable');
});

test('a CA for which this host has no client certificate gets a warning, and no success', async () => {
  await a.write(`${ETCD_PKI}/other-ca.crt`, createCa('another CA').certificate);
  const settings = [...urls('https'), ...SERVER_FILES, `trusted-ca-file=${ETCD_PKI}/other-ca.crt`];
  const { code, output } = await restart(settings, '--start-timeout', '15s', '--json');
  expect({ code, output }).toMatchObject({ code: 1, output: expect.stringMatching(`${UNSURE}.*unknown whether it has caught up`) });
  expect(await a.read('/etc/default/etcd')).toContain('other-ca.crt');
  expect(await a.succeeds('systemctl is-active etcd')).toBe(true);
});
