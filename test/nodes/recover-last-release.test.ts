// @programs debian-root etcd-3.6 ip
/** etcd-warden is upgraded or downgraded in the middle of a recovery. Each test has its own cluster. */
import { dirname } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { JOURNAL_DIRECTORY } from '../../src/platform/attempts/journals.ts';
import { Host } from '../support/nodes/host.ts';
import { SHARED } from '../support/nodes/network.ts';
import { recover, untilWaiting } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { buildCommit, LAST_RELEASE, RELEASE_1_6 } from '../support/releases.ts';
import { temporaryDirectory } from '../support/watchdog.ts';

const LAST = { executable: `${SHARED}/last/bin/etcd-warden` };
const OLDER = { executable: `${SHARED}/older/bin/etcd-warden` };
const STORE = ['--from', '/var/store'];

let site: Site;
beforeAll(async () => {
  site = await startSite();
  for (const [name, commit] of Object.entries({ last: LAST_RELEASE, older: RELEASE_1_6 })) {
    const executable = await buildCommit(commit, temporaryDirectory('release'));
    await site.network.copyIn(dirname(dirname(executable)), `${SHARED}/${name}`);
  }
});
afterEach(async () => void (await Promise.all((await Host.poweredOn(site.network)).map((host) => host.powerOff()))));
afterAll(() => site.stop());

/** The key is `saved` in the backup of `source`, which all three releases must read, and `original` in the cluster. */
async function start(...names: string[]): Promise<{ victim: Victim; source: string[] }> {
  const victim = await startVictim(site, names, '3.6');
  const [host] = victim.hosts;
  await victim.etcd.etcdctl(host, 'put', 'key', 'saved');
  const { id } = JSON.parse(await host.sh(`${OLDER.executable} backup --json --to /var/store`));
  await victim.etcd.etcdctl(host, 'put', 'key', 'original');
  return { victim, source: [id, ...STORE] };
}

test.each([
  ['an upgrade', 'up', LAST, {}],
  ['an upgrade from 1.6.0', 'older', OLDER, {}],
  ['a downgrade', 'down', {}, LAST],
])('after %s, an interrupted recovery can be undone, or finished and then undone', async (_, name, before, after) => {
  const { victim, source } = await start(name);
  const [host] = victim.hosts;
  await recover(host, source, { ...before, crashAt: 'recover-check' });
  await recover(host, ['--undo', ...STORE], after);
  expect(await victim.read(host, 'key')).toBe('original');

  await recover(host, source, { ...before, crashAt: 'recover-restore' });
  await recover(host, source, after);
  expect(await victim.read(host, 'key')).toBe('saved');
  await recover(host, ['--undo', ...STORE], after);
  expect(await victim.read(host, 'key')).toBe('original');
});

test('a recovery that the last release began builds the token and the revision that were confirmed then', async () => {
  const { victim, source } = await start('same');
  const [host] = victim.hosts;
  await recover(host, source, { ...LAST, crashAt: 'recover-stop-etcd' });
  const { rebuild } = JSON.parse(await host.sh(`cat ${JOURNAL_DIRECTORY}/*.json`));
  await recover(host, source);
  const record = JSON.parse(await host.sh('cat /var/lib/etcd/default.restore.json'));
  expect(record).toMatchObject({ token: rebuild.token, revision: String(BigInt(rebuild.revision) + BigInt(rebuild.bump ?? 0)) });
});

test.each([
  ['the last release', ['m1', 'm2', 'm3'], LAST],
  ['1.6.0', ['o1', 'o2', 'o3'], OLDER],
])('a recovery and a join of %s are finished after an upgrade, while a third host keeps that release', async (_, names, release) => {
  const { victim, source } = await start(...names);
  const [first, second, third] = victim.hosts;
  const join = ['--join', first.address];
  const upgrade = async (host: Host, args: string[], crashAt: string): Promise<void> => {
    await recover(host, args, { ...release, crashAt });
    await recover(host, args);
  };
  await Promise.all([
    upgrade(first, source, 'recover-configure'),
    untilWaiting(first).then(() => Promise.all([upgrade(second, join, 'recover-wait'), recover(third, join, release)])),
  ]);
  expect([await victim.listVoters(first), await victim.read(second, 'key')]).toEqual([names, 'saved']);
});
