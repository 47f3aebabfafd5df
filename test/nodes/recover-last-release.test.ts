// @programs debian-root etcd-3.6 ip
/** etcd-warden is upgraded in the middle of a recovery. Each test has its own cluster. */
import { dirname } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { JOURNAL_DIRECTORY } from '../../src/platform/attempts/journals.ts';
import { Host } from '../support/nodes/host.ts';
import { SHARED } from '../support/nodes/network.ts';
import { recover, untilWaiting } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';
import { buildCommit, LAST_RELEASE } from '../support/releases.ts';
import { temporaryDirectory } from '../support/watchdog.ts';

const LAST = { executable: `${SHARED}/last/bin/etcd-warden` };
const STORE = ['--from', '/var/store'];

let site: Site;
beforeAll(async () => {
  site = await startSite();
  const executable = await buildCommit(LAST_RELEASE, temporaryDirectory('release'));
  await site.network.copyIn(dirname(dirname(executable)), `${SHARED}/last`);
});
afterEach(async () => void (await Promise.all((await Host.poweredOn(site.network)).map((host) => host.powerOff()))));
afterAll(() => site.stop());

/** The key is `saved` in the backup of `source`, and `original` in the cluster. */
async function start(...names: string[]): Promise<{ victim: Victim; source: string[] }> {
  const victim = await startVictim(site, names, '3.6');
  const [host] = victim.hosts;
  await victim.etcd.etcdctl(host, 'put', 'key', 'saved');
  const { id } = JSON.parse(await host.sh(`${LAST.executable} backup --json --to /var/store`));
  await victim.etcd.etcdctl(host, 'put', 'key', 'original');
  return { victim, source: [id, ...STORE] };
}

test('after an upgrade, an interrupted recovery can be undone, or finished and then undone', async () => {
  const { victim, source } = await start('up');
  const [host] = victim.hosts;
  await recover(host, source, { ...LAST, crashAt: 'recover-check' });
  await recover(host, ['--undo', ...STORE]);
  expect(await victim.read(host, 'key')).toBe('original');

  await recover(host, source, { ...LAST, crashAt: 'recover-restore' });
  await recover(host, source);
  expect(await victim.read(host, 'key')).toBe('saved');
  await recover(host, ['--undo', ...STORE]);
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

test('the last release accepts a recovered cluster by its succession record, without the state of the host that recovered it', async () => {
  const { victim, source } = await start('mixed');
  const [host] = victim.hosts;
  const flags = ['--json', '--state-dir', '/var/other-state'];
  await recover(host, source, { crashAt: 'recover-publish' });
  expect(await host.sh('ls /var/store/*/checks/generations')).toMatch(/^\S+-succession-\S+\n$/);
  await host.sh([LAST.executable, 'backup', '--to', '/var/store', ...flags]);
  const { generations } = JSON.parse(await host.sh([LAST.executable, 'list', ...STORE, ...flags]));
  expect(generations).toMatchObject([{ accepted: true }, { accepted: true }]);
});

test('a recovery and a join are finished after an upgrade, while a third host keeps the last release', async () => {
  const names = ['m1', 'm2', 'm3'];
  const { victim, source } = await start(...names);
  const [first, second, third] = victim.hosts;
  const join = ['--join', first.address];
  const upgrade = async (host: Host, args: string[], crashAt: string): Promise<void> => {
    await recover(host, args, { ...LAST, crashAt });
    await recover(host, args);
  };
  await Promise.all([
    upgrade(first, source, 'recover-configure'),
    untilWaiting(first).then(() => Promise.all([upgrade(second, join, 'recover-wait'), recover(third, join, LAST)])),
  ]);
  expect([await victim.listVoters(first), await victim.read(second, 'key')]).toEqual([names, 'saved']);
});
