// @programs debian-root etcd-3.6 ip versitygw
/** Follows docs/tutorials/systemd.md. Each test continues the one before, and does what the page says in prose. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { GATEWAY, SHARED } from '../support/nodes/network.ts';
import { ETCD_PKI, startEtcd, type SystemdEtcd } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { untilReady } from '../support/nodes/systemd/service.ts';
import { startSite, type Site } from '../support/nodes/systemd/site.ts';
import { runStep, type Reader } from '../support/nodes/tutorial.ts';

const RECEIVED = `${SHARED}/webhook.log`;

let site: Site;
let etcd: SystemdEtcd;
let hosts: [SystemdHost, SystemdHost, SystemdHost];
let reader: Reader;
const step = (number: number, env = reader.env): Promise<string[]> => runStep('tutorials/systemd.md', number, { ...reader, env });

beforeAll(async () => {
  site = await startSite();
  const { env } = await site.startS3();
  hosts = await Promise.all([site.addHost('m1'), site.addHost('m2'), site.addHost('m3')]);
  await site.installProduct(...hosts);
  for (const host of hosts) await host.sh('systemctl set-environment AWS_EC2_METADATA_DISABLED=true');
  etcd = await startEtcd(hosts, { minor: '3.6', tls: true });
  const [first, ...others] = hosts;
  reader = {
    hosts: { first: [first], others, all: hosts },
    placeholders: {
      BUCKET: 'backups',
      REGION: 'us-east-1',
      ACCESS_KEY_ID: env['AWS_ACCESS_KEY_ID']!,
      SECRET_ACCESS_KEY: env['AWS_SECRET_ACCESS_KEY']!,
      FIRST_HOST: first.address,
      SECOND: 'm2',
      THIRD: 'm3',
    },
    env: { AWS_ENDPOINT_URL: env['AWS_ENDPOINT_URL']!, AWS_EC2_METADATA_DISABLED: 'true' },
  };
});
afterAll(() => site.stop());

test('the first host takes a proved, encrypted backup, and a drill restores it', async () => {
  const [output] = await step(1);
  expect(output).toContain('proved');
  expect(output).toMatch(/\bok\b/);
  expect(await site.network.sh(`find ${SHARED}/s3/backups -name '*.db.zst*'`)).toMatch(/^(\S+\.age\n)+$/);
});

test('the other hosts run a daemon with the same key', async () => {
  const [first, ...others] = hosts;
  const identity = await first.read('/etc/credstore/etcd-warden.age-identity');
  for (const host of others) await host.sh('cd; umask 077; cat >identity.txt', { input: identity });
  await step(2);
  for (const host of others) expect(await host.read('/etc/credstore/etcd-warden.age-identity')).toBe(identity);
  await Promise.all(hosts.map(untilReady));
});

test('each host reaches the webhook, and the test fails while the daemon lacks the URL', async () => {
  const server = `require('node:http').createServer((request, response) => request.on('end', () => response.end('ok')).resume()
    && console.log(request.socket.remoteAddress)).listen(8080, '${GATEWAY}')`;
  await site.network.start([`${SHARED}/etcd-warden/node`, '-e', server], RECEIVED);
  for (const host of hosts) await host.sh(`cd; echo http://${GATEWAY}:8080/hook >slack-url.txt`);
  // Like systemd before 251, the first host does not find the URL in /etc/credstore by itself.
  const [first] = hosts;
  await first.sh(`cd; install -m 0600 slack-url.txt /etc/credstore/etcd-warden.notify-slack-url
    printf '[Service]\\nLoadCredential=\\n' >/etc/systemd/system/etcd-warden.service.d/00-old-systemd.conf
    systemctl daemon-reload && systemctl restart etcd-warden`);
  const early = await first.attempt(['etcd-warden', 'notify', 'test']);
  expect([early.code, early.stdout.replaceAll(/\s+/g, ' ')]).toEqual([1, expect.stringContaining('the running service lacks')]);
  await step(3);
  await first.sh('test -s /run/credentials/etcd-warden.service/notify-slack-url');
  expect((await site.network.read(RECEIVED)).split('\n')).toEqual(expect.arrayContaining(hosts.map(({ address }) => address)));
});

test('the rehearsal ends with three voters that have the last write', async () => {
  const [, , recovered, joined] = await step(4, {
    AWS_EC2_METADATA_DISABLED: 'true',
    ETCDCTL_ENDPOINTS: 'https://127.0.0.1:2379',
    ETCDCTL_CACERT: `${ETCD_PKI}/ca.crt`,
    ETCDCTL_CERT: `${ETCD_PKI}/member.crt`,
    ETCDCTL_KEY: `${ETCD_PKI}/member.key`,
  });
  expect(recovered).toMatch(/RECOVERED[^]*\nsurvives\n/);
  expect(joined?.match(/JOINED/g)).toHaveLength(2);
  expect((await etcd.etcdctl(hosts[0], 'member', 'list')).match(/started.*false$/gm)).toHaveLength(3);
  for (const host of hosts) expect(await etcd.etcdctl(host, 'get', '/rehearsal')).toBe('/rehearsal\nsurvives\n');
});
