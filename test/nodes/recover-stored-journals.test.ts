// @programs debian-root etcd-3.6 ip
/**
 * Today's `recover` continues what old releases left when they were killed. test/fixtures/README.md describes the saved
 * disks. They name the addresses of the first hosts of a site, so each test has a site of its own.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { recover } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const STORE = ['--from', '/var/store'];

let site: Site;
beforeEach(async () => void (site = await startSite()));
afterEach(() => site.stop());

/** The key is `saved` in the backup of `source`, and `original` in the old data. */
async function startFrom(fixture: string, names: readonly string[]): Promise<{ victim: Victim; source: string[] }> {
  const victim = await startVictim(site, names, '3.6');
  for (const host of victim.hosts) {
    await host.sh('systemctl stop etcd; rm -r /var/lib/etcd');
    const input = readFileSync(join(import.meta.dirname, '../fixtures', fixture, `${host.name}.tar.gz`));
    await host.write('/run/disk.tar.gz', input);
    await host.sh('tar -xzpf /run/disk.tar.gz -C /; systemctl daemon-reload');
  }
  const { rebuild } = JSON.parse(await victim.hosts[0].sh('cat /var/lib/etcd-warden-recover/*.json'));
  return { victim, source: [rebuild.source.id, ...STORE] };
}

test.each(['release-1.6.0/recover-check', 'release-1.0.0/recover-check'])('the recovery in %s can be undone', async (fixture) => {
  const { victim } = await startFrom(fixture, ['m1']);
  const [host] = victim.hosts;
  await recover(host, ['--undo', ...STORE]);
  expect(await victim.read(host, 'key')).toBe('original');
});

test.each(['release-1.6.0/recover-restore', 'release-1.1.0/recover-restore'])(
  'the recovery in %s can be finished, and then undone',
  async (fixture) => {
    const { victim, source } = await startFrom(fixture, ['m1']);
    const [host] = victim.hosts;
    expect(await recover(host, source)).toContain('Continue the recovery');
    expect(await victim.read(host, 'key')).toBe('saved');
    await recover(host, ['--undo', ...STORE]);
    expect(await victim.read(host, 'key')).toBe('original');
  },
);

test('a recovery and two joins of 1.6.0 are finished', async () => {
  const names = ['m1', 'm2', 'm3'];
  const { victim, source } = await startFrom('release-1.6.0/recover-join', names);
  const [first, second, third] = victim.hosts;
  await Promise.all([recover(first, source), ...[second, third].map((host) => recover(host, ['--join', first.address]))]);
  expect([await victim.listVoters(first), await victim.read(second, 'key')]).toEqual([names, 'saved']);
});
