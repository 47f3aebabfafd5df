// @programs debian-root etcd-3.6 ip
/** Second and third attempts with `restore` and `recover`. Each test has its own cluster. */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import type { PlanStep } from '../../src/restore/plan/types.ts';
import { Host } from '../support/nodes/host.ts';
import { recover, untilWaiting, warden } from '../support/nodes/recovery.ts';
import { startVictim, type Victim } from '../support/nodes/systemd/disasters.ts';
import type { SystemdHost } from '../support/nodes/systemd/host.ts';
import { type Site, startSite } from '../support/nodes/systemd/site.ts';

const DATA = '/var/lib/etcd/default';
const JOURNALS = '/var/lib/etcd-warden-recover';
const STORE = ['--from', '/var/store'];

let site: Site;
beforeAll(async () => void (site = await startSite()));
afterEach(async () => void (await Promise.all((await Host.poweredOn(site.network)).map((host) => host.powerOff()))));
afterAll(() => site.stop());

async function backUp(host: SystemdHost): Promise<string> {
  return JSON.parse(await host.sh('etcd-warden backup --json --to /var/store')).id;
}

/** The key is `saved` in the backup of `source`, and `original` in the cluster. */
async function start(...names: string[]): Promise<{ victim: Victim; host: SystemdHost; source: string[] }> {
  const victim = await startVictim(site, names, '3.6');
  const [host] = victim.hosts;
  await victim.etcd.etcdctl(host, 'put', 'key', 'saved');
  const source = [await backUp(host), ...STORE];
  await victim.etcd.etcdctl(host, 'put', 'key', 'original');
  return { victim, host, source };
}

async function stopAndRestore({ hosts, etcd }: Victim, host: SystemdHost, source: readonly string[]): ReturnType<typeof warden> {
  const members = hosts.map((each) => `${each.name}=${etcd.peerUrl(each)}`).join(',');
  await host.sh('systemctl stop etcd');
  return warden(host, ['restore', ...source, '--data-dir', DATA, '--member', host.name, '--initial-cluster', members, '--replace']);
}

async function restoreAll(victim: Victim, source: readonly string[]): Promise<void> {
  await Promise.all(victim.hosts.map((host) => host.sh('systemctl stop etcd')));
  for (const host of victim.hosts) expect(await stopAndRestore(victim, host, source)).toMatchObject({ code: 0 });
  await Promise.all(victim.hosts.map((host) => host.sh('systemctl start etcd')));
}

/** Returns the arguments of the first `recover` command in the output. */
function offeredIn(output: string): string[] {
  const args = /`etcd-warden recover ([^`]+)`/.exec(output)?.[1];
  if (args === undefined) throw new Error(`no command was offered: ${output}`);
  return args.split(' ');
}

async function interruptOnPrivatePort(host: SystemdHost, source: readonly string[]): Promise<void> {
  const { code, stderr } = await host.attempt(`
    set -m; etcd-warden recover --yes ${source.join(' ')} & pid=$!
    until grep -qs '"temporary"' ${JOURNALS}/*.json && [ "$(systemctl show --value -p MainPID etcd)" != 0 ]; do sleep 0.02; done
    kill -INT -- -$pid; wait $pid`);
  expect(code, stderr).toBe(130);
}

test('after Ctrl-C in a recovery, a restore and its plan are refused with a way out that works', async () => {
  const { victim, host, source } = await start('a1');
  await interruptOnPrivatePort(host, source);
  expect(await warden(host, ['restore', ...source, '--plan'])).toMatchObject({ code: 14, stdout: '' });
  const { code, output } = await stopAndRestore(victim, host, source);
  expect(code, output).toBe(14);
  await recover(host, offeredIn(output));
  expect(await victim.read(host, 'key')).toBe('original');
  await restoreAll(victim, source);
  expect(await victim.read(host, 'key')).toBe('saved');
});

test('a recovery that a restore has overlooked, as in 1.6.0, can be ended, and the original data is offered', async () => {
  const { victim, host, source } = await start('b1');
  await interruptOnPrivatePort(host, source);
  await host.sh(`mv ${JOURNALS} /var/lib/hidden`);
  await restoreAll(victim, source);
  await host.sh(`mv /var/lib/hidden ${JOURNALS}`);
  const ended = await recover(host, offeredIn(await recover(host, source, { code: 14 })));
  expect(await victim.read(host, 'key')).toBe('saved');
  await recover(host, offeredIn(ended));
  expect(await victim.read(host, 'key')).toBe('original');
});

test('a plan and a recovery take a backup that a restore has used before', async () => {
  const { victim, host, source } = await start('c1');
  await restoreAll(victim, source);
  await victim.etcd.etcdctl(host, 'del', 'key');
  await backUp(host);
  const plan = JSON.parse(await host.sh(['etcd-warden', 'restore', ...source, '--plan', '--json'])) as { steps: PlanStep[] };
  expect(plan.steps.find(({ name }) => name === 'restore')?.commands.join()).toMatch(/--bump-revision 2\d{9}/);
  await recover(host, source);
  expect(await victim.read(host, 'key')).toBe('saved');
});

test('on a mount point, a rerun says that the first has finished, and a repeated undo offers the original data', async () => {
  const { victim, host, source } = await start('d1');
  await host.sh(`systemctl stop etcd; mount --bind ${DATA} ${DATA}; systemctl start etcd`);
  await recover(host, source);
  expect(await recover(host, STORE)).toContain('has already finished');
  expect(await recover(host, source)).toContain('has already finished');
  await recover(host, ['--undo', ...STORE]);
  const repeated = await recover(host, ['--undo', ...STORE]);
  expect(await victim.read(host, 'key')).toBe('saved');
  expect(await recover(host, offeredIn(repeated))).toContain('took backup');
  expect(await victim.read(host, 'key')).toBe('original');
});

test('an undo starts a restored cluster that has no backup yet, and offers the original data', async () => {
  const { victim, host, source } = await start('e1');
  await restoreAll(victim, source);
  await recover(host, source);
  await recover(host, ['--undo', ...STORE]);
  expect(await victim.read(host, 'key')).toBe('saved');
  await backUp(host);
  await recover(host, offeredIn(await recover(host, ['--undo', ...STORE])));
  expect(await victim.read(host, 'key')).toBe('original');
});

test('three members return to the original data after a killed join, a restore, a recovery and its undo', async () => {
  const { victim, host, source } = await start('f1', 'f2', 'f3');
  const peers = victim.hosts.slice(1);
  const recoverAll = async (args: readonly string[]): Promise<void> => {
    const joins = untilWaiting(host).then(() => Promise.all(peers.map((peer) => recover(peer, ['--join', host.address]))));
    await Promise.all([recover(host, args), joins]);
  };
  const store = await host.sh('tar -C /var -c store | base64');
  for (const peer of peers) {
    await peer.write('/var/store.tar', store);
    await peer.sh('base64 -d /var/store.tar | tar -C /var -x');
  }
  await recover(victim.hosts[1], ['--join', host.address], { crashAt: 'recover-stop-etcd' });
  await restoreAll(victim, source);

  await recoverAll(source);
  await recover(victim.hosts[1], ['--undo']);
  // A second old member would have a quorum beside the new cluster.
  await recover(victim.hosts[2], ['--undo'], { code: 3 });
  await recover(host, ['--undo', ...STORE]);
  for (const peer of peers) await recover(peer, ['--undo']);
  expect(await victim.read(host, 'key')).toBe('saved');

  await recoverAll(offeredIn(await recover(host, ['--undo', ...STORE])));
  expect([await victim.listVoters(host), await victim.read(victim.hosts[2], 'key')]).toEqual([['f1', 'f2', 'f3'], 'original']);
});

test('a recovery from the first backup in a new store also publishes the recovery that only this backup names', async () => {
  const { host, source } = await start('z1');
  const countRecords = async (): Promise<number> => Number(await host.sh('find /var/new -name "*-succession-*" | wc -l'));
  await recover(host, source);
  await host.sh(`etcd-warden backup --to /var/new; systemctl stop etcd; rm -r ${DATA}* ${JOURNALS}`);
  expect(await countRecords()).toBe(0);
  await recover(host, ['--latest', '--from', '/var/new']);
  expect(await countRecords()).toBe(2);
});

test("a restore names the backup of an undone recovery that has saved the survivor's last writes", async () => {
  const { victim, host, source } = await start('y1');
  await host.sh('systemctl stop etcd');
  await recover(host, ['--from-data-dir', DATA]);
  await backUp(host);
  await recover(host, ['--undo', ...STORE]);
  const { stdout } = await stopAndRestore(victim, host, [...source, '--json']);
  const inStore = JSON.parse(stdout).loss.givenUp.filter(({ kind }: { kind: string }) => kind === 'backup');
  expect(inStore).toMatchObject([{ certainty: 'lost', message: expect.stringContaining('of an undone recovery') }]);
  expect(await host.sh(['etcd-warden', 'get', inStore[0].name, 'key', ...STORE])).toContain('original');
});
