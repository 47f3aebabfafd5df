// @programs debian-root etcd-3.6 ip
/** Firewalls and new addresses keep intact members from each other. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { followUntilHealthy, type Members } from '../support/advice/on-nodes.ts';
import { addressOf, dropPort, reopenPort } from '../support/nodes/host.ts';
import { recover, warden } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { ETCD_PKI } from '../support/nodes/systemd/etcd.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { until } from '../support/processes.ts';

const ETCDCTL = `etcdctl --endpoints=https://127.0.0.1:2379 --cacert=${ETCD_PKI}/ca.crt --cert=${ETCD_PKI}/member.crt --key=${ETCD_PKI}/member.key`;
const START = 'systemctl reset-failed etcd; systemctl start --no-block etcd; sleep 3';
const secondAddress = ({ number }: SystemdHost): string => addressOf(number + 20);
const thirdAddress = ({ number }: SystemdHost): string => addressOf(number + 40);

let site: Site;
let [m1, m2, m3] = [] as unknown as Victim['hosts'];
beforeAll(async () => {
  site = await startSite();
  const { hosts, etcd } = await startVictim(site, ['m1', 'm2', 'm3'], '3.6');
  [m1, m2, m3] = hosts;
  await onAll((host) => etcd.renewCertificate(host, [secondAddress(host), thirdAddress(host)]));
  await onAll((host) => host.sh('systemctl restart etcd'));
  await m1.sh(`${ETCDCTL} put /kept yes`);
});
afterAll(() => site.stop());

function onAll<T>(action: (host: SystemdHost) => Promise<T>): Promise<T[]> {
  return Promise.all([m1, m2, m3].map(action));
}

async function isHealthy(): Promise<boolean> {
  return (await onAll((host) => host.succeeds(`${ETCDCTL} get /kept | grep yes`))).every(Boolean);
}

const members = (): Members => ({ hosts: [m1, m2, m3], isHealthy, settleMs: 20_000 });
const doctor = async (host: SystemdHost): Promise<string> => (await warden(host, ['doctor', '--verbose'])).output;
const moveTo = (address: string): string => `systemctl stop etcd; ip -4 address flush dev eth0; ip address add ${address}/24 dev eth0`;

test('recover does not replace a member that a firewall cuts off, and the other hosts name the port too', async () => {
  await dropPort(m1, 2380);
  await until(() => m2.succeeds(`${ETCDCTL} get /kept`), 'the others have no leader');
  expect.soft(await doctor(m2)).toMatch(/peer URL \S+11:2380 does not respond.*open the peer port 2380/);
  expect(await recover(m1, [], { code: 14 })).toMatch(/the data of m1 is intact, but .*open the peer port 2380/);
});

test('a firewall on every host is no reason for a rebuild, also after a restart', async () => {
  await Promise.all([m2, m3].map((host) => dropPort(host, 2380)));
  await m3.sh(`systemctl stop etcd; ${START}`);
  expect.soft(await doctor(m3)).toMatch(/bad host: etcd.service runs, but cannot reach the peer port of m1/);
  const manual = [/open the peer port 2380/, () => onAll((host) => reopenPort(host, 2380))] as const;
  await followUntilHealthy([{ manual }], members(), 'status');
});

test('after the address of one host has changed, the advice ends with the new peer URL in the member list', async () => {
  await m1.sh(`${moveTo(secondAddress(m1))}; ${START}`);
  expect.soft(await doctor(m1)).toContain('etcdctl member update');
  const manual = [/correct the URLs/, `sed -i 's/${m1.address}:/${secondAddress(m1)}:/g' /etc/default/etcd`] as const;
  await followUntilHealthy([{ manual }], members(), 'status');
  // Another host leads to the one that knows the new URL.
  await followUntilHealthy([], { ...members(), hosts: [m2, m1, m3] }, 'doctor');
  expect(await m2.sh(`${ETCDCTL} member list`)).toContain(`https://${secondAddress(m1)}:2380`);
});

test('after all addresses have changed, doctor says so, and its recovery keeps the last write', async () => {
  await m1.sh('systemctl stop etcd');
  await until(() => m2.succeeds(`${ETCDCTL} put /last write`), 'the others have no leader');
  await onAll((host) => host.sh(moveTo(thirdAddress(host))));
  const stopped = await doctor(m1);
  expect.soft(stopped).toContain('recover the cluster at the new addresses');
  const edits = [m1, m2, m3].map((host) => `s/(${host.address}|${secondAddress(host)}):/${thirdAddress(host)}:/g`);
  await onAll((host) => host.sh(`sed -Ei '${edits.join(';')}' /etc/default/etcd; ${START}`));
  const running = await doctor(m1);
  expect.soft(running).toMatch(/still has the old addresses .* m2 \S+ has moved to .*--lost m2,m3/);
  expect.soft(stopped + running).not.toContain('power on');

  const waited = await Promise.all([m2, m3].map((host) => recover(host, ['--join', thirdAddress(m1), '--timeout', '1s'], { code: 1 })));
  const survivors = waited.flatMap((output) => ['--survivor', /--survivor (\S+)/.exec(output)?.[1] ?? output]);
  const refusal = await recover(m1, ['--lost', 'm2,m3', ...survivors], { code: 14 });
  expect(refusal).toContain('has newer data');
  const [newest, other] = refusal.includes('on m2') ? [m2, m3] : [m3, m2];
  // Without a store, the recovery ends with a warning.
  await recover(newest, ['--lost', `m1,${other.name}`]);
  await Promise.all([m1, other].map((host) => recover(host, ['--join', thirdAddress(newest)])));
  expect(await isHealthy()).toBe(true);
  expect(await m1.sh(`${ETCDCTL} get /last`)).toContain('write');
});
