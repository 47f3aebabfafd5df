// @programs etcd-3.6
/** The daemon and `run --once` get one endpoint of three, and that member goes away. */
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { CheckReport } from '../../../src/doctor/types.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { until } from '../../support/processes.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const WAIT = { timeoutMs: 120_000 };

function setUp(cluster: Cluster, settings: object = {}) {
  const directory = temporaryDirectory('one-endpoint');
  const store = join(directory, 'store');
  const config = {
    clusters: { main: { endpoints: [cluster.endpoints[0]], retention: { keepLast: 1 }, ...settings } },
    stores: { disk: { type: 'local', path: store } },
    stateDir: join(directory, 'state'),
  };
  const listSnapshots = (): string[] =>
    readdirSync(store, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.db.zst'));
  return { directory, config, listSnapshots };
}

test('the daemon stays elected, backs up and records after its member is removed', { timeout: 300_000 }, async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, changing: true });
  const { config, listSnapshots } = setUp(cluster, { backup: { schedule: '*/10 * * * * *' }, changes: { keep: '1h' } });
  await using daemon = await startDaemon(config);
  await until(async () => (await daemon.get('/readyz')).status === 200, daemon.output, WAIT);

  const { memberId } = await cluster.members[0]!.status();
  await cluster.etcdctl(['member', 'remove', memberId.toString(16)], { endpoints: cluster.endpoints.slice(1) });
  await cluster.members[0]!.kill();
  await cluster.leader();
  const before = listSnapshots();
  const { header } = JSON.parse(await cluster.etcdctl(['put', '/after', 'removal', '-w', 'json'])) as { header: { revision: number } };

  const seen = new Set(before);
  const hasTwoNewBackups = (): boolean => {
    for (const name of listSnapshots()) seen.add(name);
    return seen.size >= before.length + 2;
  };
  await until(hasTwoNewBackups, daemon.output, WAIT);
  await until(async () => ((await daemon.metric('etcd_warden_changes_revision')) ?? 0) >= header.revision, daemon.output, WAIT);
  expect(JSON.parse((await daemon.get('/readyz')).body)).toMatchObject({ ready: true, clusters: { main: { role: 'leader' } } });
});

test('a timer continues without its member, but neither prunes nor maintains what may be a clone', { timeout: 300_000 }, async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const { directory, config, listSnapshots } = setUp(cluster);
  const file = join(directory, 'config.json');
  writeFileSync(file, JSON.stringify(config));
  const runOnce = () => runWarden(['run', '--once', '--config', file], WAIT);
  const checkMembers = async () => {
    const { stdout } = await runWarden(['doctor', '--json', '--config', file], WAIT);
    return (JSON.parse(stdout) as { checks: CheckReport[] }).checks.find(({ check }) => check === 'members');
  };
  expect(await checkMembers()).toMatchObject({ verdict: 'ok', notes: [expect.stringContaining('only one endpoint')] });
  expect(await runOnce()).toMatchObject({ code: 0 });
  expect(await checkMembers()).toMatchObject({ notes: [] });
  const [first] = listSnapshots();

  const [configured, ...others] = cluster.members;
  await configured!.stop();
  await cluster.leader();
  const confirmed = await runOnce();
  expect(confirmed.code, confirmed.stdout + confirmed.stderr).toBe(0);
  const kept = listSnapshots();
  expect(kept).not.toContain(first);

  await Promise.all(others.map((member) => member.kill()));
  await Promise.all(others.map((member) => member.restart()));
  const { stdout } = await runOnce();
  expect(listSnapshots()).toHaveLength(kept.length + 1);
  expect(stdout).toMatch(/^ *retention.*are paused/m);
  expect(stdout).toMatch(/^ *maintenance.*are paused/m);
});

test('a timer notifies if all members respond, but its endpoint does not', { timeout: 300_000 }, async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, changing: true });
  const receiver = await startReceiver();
  onTestFinished(() => receiver.close());
  const { directory, config } = setUp(cluster);
  const file = join(directory, 'config.json');
  writeFileSync(file, JSON.stringify(config));
  const runOnce = () => runWarden(['run', '--once', '--config', file], { ...WAIT, env: { ETCD_WARDEN_NOTIFY_WEBHOOK_URL: receiver.url } });
  expect(await runOnce()).toMatchObject({ code: 0 });

  const { memberId } = await cluster.members[0]!.status();
  await cluster.etcdctl(['member', 'remove', memberId.toString(16)], { endpoints: cluster.endpoints.slice(1) });
  await cluster.members[0]!.kill();
  await cluster.leader();
  await runOnce();
  expect(JSON.stringify(receiver.heard)).toContain(`no configured endpoint responds (${config.clusters.main.endpoints[0]})`);
});
