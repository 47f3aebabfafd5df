// @programs debian-root etcd-3.6 ip
/** Runs the steps that `restore` prints, on a host whose etcd has TLS and its own user. Each test continues the one before. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { warden } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { rowsOf, SCREEN_ROWS } from '../support/screen.ts';
import type { PlanStepJson } from '../support/command-forms.ts';

const SNAPSHOT = '/var/tmp/given.db';
const SETTINGS = '/etc/default/etcd';

let site: Site;
let victim: Victim;
let host: SystemdHost;

beforeAll(async () => {
  site = await startSite();
  victim = await startVictim(site, ['m1'], '3.6');
  [host] = victim.hosts;
  await victim.etcd.etcdctl(host, 'put', 'key', 'saved');
  await victim.etcd.etcdctl(host, 'snapshot', 'save', SNAPSHOT);
});
afterAll(() => site.stop());

test('the recover command that a restore offers brings the keys of an emptied cluster back, and needs no store', async () => {
  await victim.etcd.etcdctl(host, 'del', 'key');
  const screen = await host.sh(`etcd-warden restore ${SNAPSHOT} --data-dir /srv/unused`);
  expect(screen).toContain('etcd STILL RUNS ON THE OLD DATA in /var/lib/etcd/default');
  expect(screen).toContain(`etcd-warden recover ${SNAPSHOT}`);

  const { code, stdout, stderr, output } = await warden(host, ['recover', '--yes', SNAPSHOT], { transcript: 'systemd-file' });
  expect(code, output).toBe(0);
  // The screen before the prompt ends where the first step reports.
  for (const part of [stderr.slice(0, stderr.indexOf('\nstopped ')), stdout]) expect(rowsOf(part), part).toBeLessThanOrEqual(SCREEN_ROWS);
  expect(output).toContain('would bring back 1 key');
  expect(output.match(/has no backup/g)).toHaveLength(1);
  expect(output).not.toContain('succession');
  expect(await victim.read(host, 'key')).toBe('saved');
});

test('the steps after a restore into a new directory move the running etcd there', async () => {
  await victim.etcd.etcdctl(host, 'put', 'key', 'accident');
  const { steps } = JSON.parse(await host.sh(`etcd-warden restore ${SNAPSHOT} --data-dir /srv/restored --json`)) as {
    steps: PlanStepJson[];
  };
  for (const { notes, commands } of steps) {
    const settings = notes.flatMap((note) => note.split('\n')).filter((line) => line.startsWith('ETCD_'));
    if (settings.length > 0) await host.sh(['tee', '--append', SETTINGS], { input: `${settings.join('\n')}\n` });
    if (commands.length > 0) await host.sh(commands.join('\n'), { timeoutMs: 120_000 });
  }
  expect(await victim.read(host, 'key')).toBe('saved');
});
