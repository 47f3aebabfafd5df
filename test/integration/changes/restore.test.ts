// @programs etcd-3.6
/** Tests point-in-time recovery and inspection through the CLI, with real etcd as the source and the target. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { freePorts } from '../../support/network/ports.ts';
import { recordChanges, type WrittenSegment } from '../../support/backups/change-log.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { initialClusterOf, newSites, startRestored } from '../../support/restore/restored-cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('restore-changes');
const store = join(directory, 'store');
afterAll(() => removeDirectory(directory));

// The cluster is gone at restore time, so its endpoint must not belong to another process.
const [unused] = await freePorts(1);

async function warden(...args: string[]): Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }> {
  const output = recordedOutput();
  const endpointFlags = args.includes('--endpoints') ? [] : ['--endpoints', `http://127.0.0.1:${unused}`];
  const code = await runCli([...args, ...endpointFlags, '--state-dir', join(directory, 'state')], {
    env: { PATH: process.env['PATH'] },
    output,
  });
  return { code, stdout: output.printed.join('\n'), stderr: output.errLines.join('\n') };
}

function newestManifest(storeName = 'store'): Manifest {
  const name = readdirSync(join(directory, storeName, 'default'))
    .filter((each) => each.endsWith('.json'))
    .toSorted()
    .at(-1)!;
  return JSON.parse(readFileSync(join(directory, storeName, 'default', name), 'utf8')) as Manifest;
}

function put({ key, body }: WrittenSegment, to = 'store'): void {
  const path = join(directory, to, key);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, body);
}

test('a revision or a time between two writes is restored to a running etcd with the same data, and a gap is refused', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const access = cluster.access();
  const [endpoint = ''] = cluster.endpoints;
  const etcdctl = (...args: string[]): Promise<string> => cluster.etcdctl(args);
  const backup = async (): Promise<Manifest> => {
    expect((await warden('backup', '--endpoints', endpoint, '--to', store)).code).toBe(0);
    return newestManifest();
  };
  await cluster.fill({ keys: 30, valueBytes: 100 });
  const first = await backup();
  const lineage = first.lineage;

  const lease = /lease (\w+) granted/.exec(await etcdctl('lease', 'grant', '600'))![1]!;
  await etcdctl('put', 'a', 'one');
  await etcdctl('put', 'leased', 'x', `--lease=${lease}`);
  await cluster.etcdctl(['txn'], { input: '\nput b 1\nput c 2\ndel a\n\n\n' });
  const one = await recordChanges(access, { from: BigInt(first.revision), lineage, leases: [[BigInt(`0x${lease}`), 600n]] });
  put(one);
  await sleep(50);
  const between = new Date().toISOString();
  await sleep(50);
  await etcdctl('lease', 'revoke', lease);
  await etcdctl('put', 'a', 'two');
  const two = await recordChanges(access, { from: one.last, lineage, isLive: true });
  put(two);
  for (const platform of ['plain', 'kubeadm', 'k3s']) {
    const { stdout } = await warden('restore', '--latest', '--plan', '--platform', platform, '--from', store, '--endpoints', endpoint);
    const [line = ''] = stdout.split('\n');
    expect(line).toContain(`LEFT OUT: revisions ${BigInt(first.revision) + 1n} to ${two.last} in the change log`);
    expect(stdout.replaceAll(/\s+/g, ' ')).toContain(`note: ${line}`);
    const at = /--at (\S+)`/.exec(line)![1]!;
    if (platform === 'plain')
      expect((await warden('restore', '--at', at, '--plan', '--from', store)).stdout).toContain(`--revision ${two.last}`);
  }
  const planAt = async (time: string) => (await warden('restore', '--at', time, '--plan', '--from', store)).stdout.replaceAll(/\s+/g, ' ');
  expect(await planAt(new Date().toISOString())).toContain('CHANGE LOG ENDS EARLY');
  expect(await planAt(between)).not.toContain('ENDS EARLY');
  const live = await withMember(access, endpoint, (client) => client.hashKv(one.last, { timeoutMs: 5000 }));

  const [site] = await newSites(1, join(directory, 'sites'));
  const target = ['--data-dir', site!.dataDir, '--initial-cluster', initialClusterOf([site!]), '--initial-cluster-token', 'changes'];
  const targetIn = (name: string): string[] => ['--data-dir', join(directory, name), ...target.slice(2)];
  const restored = await warden('restore', '--at', between, '--from', store, ...target, '--no-bump', '--json');
  expect(restored).toMatchObject({ code: 0 });
  const result = JSON.parse(restored.stdout) as { revision: string; hash: number; source: unknown; notes: string[] };
  expect(result).toMatchObject({
    revision: String(one.last),
    hash: live.hash,
    source: { name: first.id, changes: { revision: String(one.last), provedAt: String(one.last) } },
  });
  expect(result.notes[1]).toContain(`revision ${one.last} is the last one known to exist at ${between}`);
  {
    await using members = await startRestored({ minor: '3.6', sites: [site!], token: 'changes' });
    const again = await withMember(members.access(), members.members[0]!.endpoint, (client) =>
      client.hashKv(one.last, { timeoutMs: 5000 }),
    );
    expect(again.hash).toBe(live.hash);
    expect(await members.etcdctl(['lease', 'timetolive', lease, '--keys'])).toMatch(/granted with TTL\(600s\).*leased/);
  }

  const exact = await warden(
    'restore',
    '--revision',
    String(two.last - 1n),
    '--from',
    store,
    '--data-dir',
    join(directory, 'exact'),
    '--json',
  );
  expect(JSON.parse(exact.stdout)).toMatchObject({ raisedFrom: String(two.last - 1n) });
  const replace = ['--from', store, '--data-dir', join(directory, 'exact'), '--replace'];
  expect((await warden('restore', '--latest', ...replace)).stderr).toMatch(/^note: NEWER DATA EXISTS: .* `--at now`/m);
  const end = await warden('restore', '--at', 'now', '--no-bump', '--json', ...replace);
  expect(JSON.parse(end.stdout)).toMatchObject({ source: { changes: { revision: String(two.last) } } });
  expect((await warden('get', 'latest', 'a', '--from', store, '--revision', String(two.last))).stdout).toContain('two');
  expect((await warden('get', 'latest', 'leased', '--from', store, '--at', between, '--raw')).code).toBe(0);
  // A user who searches for a lost key typically copies the time of its deletion.
  const deleted = await warden('get', 'latest', 'a', '--from', store, '--at', between);
  expect(deleted.stderr).toContain(`a was deleted at revision ${one.last}`);
  expect(deleted.stderr).toContain(`--revision ${one.last - 1n}`);
  const diff = await warden('diff', 'latest', 'latest', '--from', store, '--at', between, '--at', new Date().toISOString());
  expect(diff.stdout).toMatch(/\+ a[^]*- leased/);
  expect((await warden('export', 'latest', join(directory, 'at.db'), '--from', store, '--at', between)).code).toBe(0);
  expect((await warden('get', join(directory, 'at.db'), 'b')).stdout).toContain(String(one.last));

  // These changes are lost: they are not in the change log, and are compacted before the next backup.
  await etcdctl('put', 'lost', '1');
  await etcdctl('put', 'lost', '2');
  const lost = two.last + 1n;
  await etcdctl('compact', String(lost + 1n));
  const second = await backup();
  const refused = await warden('restore', '--revision', String(lost), '--from', store, ...targetIn('lost'));
  expect(refused.code).toBe(10);
  expect(refused.stderr).toContain(`earlier \`etcd-warden restore ${first.id} --revision ${two.last} --from `);
  expect(refused.stderr).toContain(`later \`etcd-warden restore ${second.id}`);

  const inGap = ['--at', new Date(Date.parse(second.time) - 1).toISOString(), '--from', store];
  const commands = [
    ['restore', ...targetIn('gap')],
    ['export', 'latest', join(directory, 'gap.db')],
    ['get', 'latest', 'a', '--raw'],
  ];
  for (const args of commands) {
    const { code, stderr } = await warden(...args, ...inGap);
    expect(code, stderr).toBe(14);
    const wayOn = /before the gap, run `etcd-warden ([^`]+)`/.exec(stderr)![1]!.split(' ');
    expect(wayOn).toEqual(expect.arrayContaining([first.id, String(two.last), args.at(-1)]));
    expect(await warden(...wayOn)).toMatchObject({ code: 0 });
  }
});

test('a deleted prefix can be restored with its last values, before and after the next backup', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const etcdctl = (...args: string[]): Promise<string> => cluster.etcdctl(args);
  const from = ['--from', join(directory, 'prefix'), '--endpoints', cluster.endpoints[0]!];
  const backup = async (): Promise<void> => expect((await warden('backup', ...from.with(0, '--to'))).code).toBe(0);
  for (const key of ['orders/1', 'orders/2']) await etcdctl('put', key, 'old');
  await backup();
  const { lineage, revision } = newestManifest('prefix');
  await etcdctl('put', 'orders/2', 'new');
  const changed = await recordChanges(cluster.access(), { from: BigInt(revision), lineage });
  put(changed, 'prefix');
  const before = new Date().toISOString();
  await etcdctl('del', 'orders/', '--prefix');
  await etcdctl('put', 'orders/3', 'later');
  const recorded = await recordChanges(cluster.access(), { from: changed.last, lineage, isLive: true });
  put(recorded, 'prefix');

  const wanted = recorded.last - 2n;
  const restore = async (...args: string[]) => warden('get', ...args, '--put-prefix', '--dry-run', ...from);
  expect((await restore('latest', 'orders/')).stdout).toMatch(
    /would currently be refused: backup \S+ lacks the last value of orders\/2[^]*etcd-warden undelete orders\//,
  );
  expect((await restore(before, 'orders/')).stderr).toContain(
    `newer values are in the change log: \`etcd-warden get latest orders/ --at ${before} --put-prefix`,
  );
  await backup();
  const hint = '`etcd-warden undelete orders/ --prefix ';
  expect((await restore('latest', 'orders/')).stderr).toContain(hint);
  expect((await warden('get', 'latest', 'orders/', ...from)).stderr).toContain(hint);
  const none = await restore('latest', 'orders/', '--revision', String(wanted + 1n));
  expect(none).toMatchObject({ code: 10, stderr: expect.stringContaining(hint) });
  const shown = await restore('latest', 'orders/', '--revision', String(wanted));
  expect(shown.stdout).toContain('2 to add, 0 to change');
  expect(shown.stdout).toMatch(/orders\/2 .* new/);
});

test('`changes` finds a Kubernetes object by name, even after it was deleted', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const from = ['--from', join(directory, 'objects')];
  const settings = '/registry/configmaps/shop/settings';
  await cluster.etcdctl(['put', settings, '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"settings","namespace":"shop"}}']);
  expect((await warden('backup', '--endpoints', cluster.endpoints[0]!, '--to', from[1]!)).code).toBe(0);
  const { lineage, revision } = newestManifest('objects');
  await cluster.etcdctl(['put', '/registry/configmaps/other/settings', '{}']);
  await cluster.etcdctl(['del', settings]);
  const recorded = await recordChanges(cluster.access(), { from: BigInt(revision), lineage });
  put(recorded, 'objects');

  const deleted = await warden('changes', 'configmap', 'settings', '-n', 'shop', ...from);
  expect(deleted.stdout.trim().split('\n')).toEqual([expect.stringMatching('KEY'), expect.stringMatching(`delete .*${settings}`)]);
  expect((await warden('changes', 'cm', ...from)).stderr).toContain('add its namespace with -n');

  // The deletion is the last revision of the next backup, and etcd has compacted it away.
  await cluster.etcdctl(['compact', String(recorded.last)]);
  expect((await warden('backup', '--endpoints', cluster.endpoints[0]!, '--to', from[1]!)).code).toBe(0);
  for (const args of [[settings], ['configmap', 'settings', '-n', 'shop']]) {
    const gone = await warden('undelete', ...args, ...from, '--endpoints', cluster.endpoints[0]!, '--dry-run');
    expect(gone.stdout).toContain(`at revision ${recorded.last}`);
  }
  expect((await warden('get', 'latest', settings, ...from, '--revision', String(recorded.last - 1n), '--raw')).stdout).toContain(
    'ConfigMap',
  );
});

test('a point in time of Kubernetes data omits the leader of a Patroni scope that is in its backup or its change log', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const from = ['--from', join(directory, 'scopes')];
  const backUp = () => warden('backup', '--endpoints', cluster.endpoints[0]!, '--to', from[1]!);
  async function restoreAfter(...keys: string[]): Promise<unknown> {
    const { lineage, revision } = newestManifest('scopes');
    for (const key of keys) await cluster.etcdctl(['put', key, '7301234567890123456']);
    const recorded = await recordChanges(cluster.access(), { from: BigInt(revision), lineage });
    put(recorded, 'scopes');
    const target = ['--initial-cluster', 'm1=http://127.0.0.1:2', '--data-dir', join(directory, `scopes-${recorded.last}`)];
    const { stdout } = await warden('restore', '--revision', String(recorded.last), ...from, ...target, '--json');
    return JSON.parse(stdout);
  }
  await cluster.etcdctl(['put', '/registry/configmaps/shop/script', 'curl /initialize']);
  await backUp();
  expect(await restoreAfter('/registry/configmaps/shop/settings')).toMatchObject({ kubernetes: true, omittedLeaderKeys: [] });

  await backUp();
  expect(await restoreAfter('/pg/initialize', '/pg/leader')).toMatchObject({ omittedLeaderKeys: ['/pg/leader'] });
  await backUp();
  expect(await restoreAfter('/pg/sync')).toMatchObject({ omittedLeaderKeys: ['/pg/leader', '/pg/sync'] });
});

test('every command that selects data by a time needs its zone, and a time after the log needs a cluster without later writes', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const [member] = cluster.members;
  const from = ['--from', join(directory, 'times')];
  const live = ['--endpoints', cluster.endpoints[0]!];
  const backup = async (value: string): Promise<Manifest> => {
    await cluster.etcdctl(['put', 'k', value]);
    expect((await warden('backup', ...live, '--to', from[1]!)).code).toBe(0);
    return newestManifest('times');
  };
  const first = await backup('first');
  const between = new Date(Date.now() + 8 * 3_600_000).toISOString().slice(0, -1);
  await backup('second');
  const log = await recordChanges(cluster.access(), { from: BigInt(first.revision), lineage: first.lineage, isLive: true });
  put(log, 'times');

  vi.stubEnv('TZ', 'Asia/Shanghai');
  onTestFinished(() => void vi.unstubAllEnvs());
  const file = join(directory, 'at.db');
  for (const args of [
    ['get', between, 'k', '--raw'],
    ['get', 'latest', 'k', '--at', between, '--put', '--yes'],
    ['keys', between],
    ['history', between, 'k'],
    ['diff', 'latest', between],
    ['changes', '--since', between],
    ['report', '--since', between],
    ['export', between, file],
    ['copy', between, '--to', join(directory, 'usb')],
    ['restore', '--at', between, '--data-dir', file],
    ['recover', '--at', between, '--plan'],
    ...['show', 'verify', 'drill', 'hold', 'release', 'delete'].map((name) => [name, between]),
  ]) {
    const { code, stderr } = await warden(...args, ...from);
    expect(code, `${args.join(' ')}: ${stderr}`).toBe(14);
    const wordsOfCommands = Array.from(stderr.matchAll(/`etcd-warden (.*?)`/g), ([, line]) => line!.split(' '));
    const withZone = (zone: string) => expect.arrayContaining([...args, ...from].map((arg) => (arg === between ? arg + zone : arg)));
    expect(wordsOfCommands).toEqual([withZone('+08:00'), withZone('Z')]);
  }
  const output = recordedOutput();
  await runCli(['show', between, ...from, '--state-dir', join(directory, 'state')], { env: {}, output, prompt: async () => true });
  expect(output.printed.join()).toContain(`id: ${first.id}`);

  const getNow = (...flags: string[]) => warden('get', 'latest', 'k', '--at', new Date().toISOString(), ...from, ...flags);
  const planNow = () => warden('restore', '--at', new Date().toISOString(), '--plan', '--data-dir', member!.dataDir, ...from);
  await cluster.etcdctl(['put', '/etcd-warden/leader/default', 'daemon']);
  expect(await getNow(...live)).toMatchObject({ code: 0, stdout: expect.stringContaining('second') });
  expect((await planNow()).code).toBe(0);
  await cluster.etcdctl(['del', 'k']);
  expect(await getNow(...live)).toMatchObject({ code: 14, stderr: expect.stringContaining(`the member at ${live[1]} has`) });
  await member!.kill();
  expect(await planNow()).toMatchObject({ code: 14, stderr: expect.stringContaining(`${member!.dataDir} has after revision ${log.last}`) });
  expect((await warden('restore', '--at', 'now', '--plan', '--data-dir', member!.dataDir, ...from)).code).toBe(0);
});
