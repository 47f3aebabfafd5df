// @programs debian-root etcd-3.6 ip
/** One of three hosts loses power, and the cluster runs out of space. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { warden } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { initAndStart } from '../support/nodes/systemd/service.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { until } from '../support/processes.ts';

let site: Site;
let victim: Victim;
let survivor: SystemdHost;

const put = (value: string): Promise<string> => victim.etcd.etcdctl(survivor, 'put', 'key', value);
const acceptsWrites = (): Promise<boolean> =>
  put('value').then(
    () => true,
    () => false,
  );

async function exhaustQuota(): Promise<void> {
  await expect(async () => {
    for (let count = 0; count < 200; count++) await put('x'.repeat(100_000));
  }).rejects.toThrow('database space exceeded');
}

beforeAll(async () => {
  site = await startSite();
  victim = await startVictim(site, ['m1', 'm2', 'm3'], '3.6');
  [survivor] = victim.hosts;
  for (const host of victim.hosts) await host.sh('echo ETCD_QUOTA_BACKEND_BYTES=4194304 >>/etc/default/etcd; systemctl restart etcd');
  await initAndStart(survivor, []);
  await victim.hosts[2].powerOff();
  await until(acceptsWrites, 'the survivors elected no leader');
});
afterAll(() => site.stop());

test('the daemon clears the alarm without an operator', async () => {
  await exhaustQuota();
  await until(acceptsWrites, 'NOSPACE is still active', { timeoutMs: 300_000, everyMs: 2_000 }).catch(async (cause: unknown) => {
    throw new Error(await survivor.journal('etcd-warden'), { cause });
  });
});

test('without a daemon, the command that doctor advises clears the alarm', async () => {
  await survivor.sh('systemctl stop etcd-warden');
  await exhaustQuota();
  const advice = 'defrag --all --yes --degraded --no-coordinate';
  expect((await warden(survivor, ['doctor'])).output).toContain(advice);
  expect((await warden(survivor, advice.split(' '))).output).toContain('NOSPACE disarmed');
  await put('value');
});
