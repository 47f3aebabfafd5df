// @programs etcd etcd-3.6
/** Tests NOSPACE recovery with default settings, by one command or by the daemon, on clusters that are full for realistic reasons. */
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import {
  ALL,
  exhaustByHistory,
  expectSafeDefrags,
  expectHealthy,
  expectOutcome,
  maintained,
  stalledSnapshot,
  acceptsPuts,
  watchDefrags,
} from '../../support/maintenance/maintenance.ts';
import { until } from '../../support/processes.ts';
import { runWarden, startDaemon, type WardenResult } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const QUOTA = 16 * 1024 * 1024;

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('cure');
  return () => removeDirectory(directory);
});

/**
 * Overwrites one key with 100 KB values until etcd rejects writes. Larger values leave so many free pages that a
 * defragmentation alone sometimes frees enough space.
 */
async function overwrite(cluster: Cluster): Promise<void> {
  const value = Buffer.alloc(100_000, 'x');
  const leader = await cluster.leader();
  for (let refused: Error | undefined; refused === undefined;) {
    refused = await leader.rpc.call('etcdserverpb.KV/Put', encode([1, '/one'], [2, value])).then(
      () => undefined,
      (error: Error) => error,
    );
    if (refused !== undefined && !refused.message.includes('database space exceeded')) throw refused;
  }
  await until(async () => (await cluster.alarms()).length > 0, 'NOSPACE was not raised');
}

function runConfirmed(cluster: Cluster, args: readonly string[]): Promise<WardenResult> {
  return runWarden([...args, '--yes', '--endpoints', cluster.endpoints.join(',')]);
}

async function expectRecovered(cluster: Cluster, output: string): Promise<void> {
  expect(await cluster.alarms(), output).toEqual([]);
  expect(await acceptsPuts(await cluster.leader())).toBe(true);
  for (const member of cluster.members) expect((await member.status()).dbSize).toBeLessThan(0.8 * QUOTA);
  await expectHealthy(cluster);
}

describe.each(minorsUnderTest())('one command, etcd %s', (minor) => {
  test('recovers a cluster whose entire history is minutes old while clients write, and reports how much history was removed', async () => {
    await using cluster = await startCluster({ minor, members: 3, quotaBackendBytes: QUOTA, proxies: true });
    await overwrite(cluster);
    const watching = watchDefrags(cluster);
    const writer = cluster.writer();
    const result = await runConfirmed(cluster, ['defrag', '--all']);
    const output = result.stdout + result.stderr;
    expect(result.code, output).toBe(0);
    const before = writer.counters().written;
    await until(() => writer.counters().written > before + 5, 'writes did not resume');
    await writer.stop();
    // The order is compact, defragment each member, disarm. The test key is deleted, and any daemon can read the record.
    expect(output).toMatch(/^compact [^]*(?:^defrag [^]*){3}^disarm /m);
    expect(await cluster.etcdctl(['get', '/etcd-warden/probe'])).toBe('');
    expect(await cluster.etcdctl(['get', '/etcd-warden/maintenance/default'])).toMatch(/"disarmedMs":\d/);
    expect(output).toMatch(/compacted up to the latest revision, \d+: removed\s+\d+\s+revisions/);
    expectSafeDefrags(watching);
    await expectRecovered(cluster, output);
  });
});

test('one command recovers a cluster whose keys were all deleted in the latest revision, without a digression on the bugs of 3.4', async () => {
  await using cluster = await startCluster({ minor: '3.4', members: 3, quotaBackendBytes: QUOTA, proxies: true });
  await cluster.exhaustQuota();
  await cluster.etcdctl(['del', '', '--prefix']);
  const watching = watchDefrags(cluster);
  const result = await runConfirmed(cluster, ['defrag', '--all']);
  const output = result.stdout + result.stderr;
  expect(result.code, output).toBe(0);
  expect(output).not.toMatch(/#17780|#19179/);
  expectSafeDefrags(watching);
  await expectRecovered(cluster, output);
  for (const member of cluster.members) expect((await member.status()).dbSize).toBeLessThan(0.1 * QUOTA);
});

test('with a quota full of live keys no member is defragmented, the output says what to delete, and the printed command then recovers', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, proxies: true });
  await cluster.exhaustQuota();
  const watching = watchDefrags(cluster);
  const runOnCluster = (...args: readonly string[]): Promise<WardenResult> =>
    runWarden([...args, '--endpoints', cluster.endpoints.join(',')]);
  const status = async (): Promise<string> => (await runOnCluster('status', '--cluster-only')).stdout;
  const live =
    /^problem: the NOSPACE alarm[^]*next: delete unneeded keys, or raise the quota[^]*\n[\d.]+ MiB are in use: (?:more than |about )?[\d.]+ MiB of live data \(\d+ keys\)/;
  let output = '';
  // Live keys are counted only briefly, which may be too short on a busy host.
  await until(
    async () => live.test((output = await status())),
    () => output,
    { everyMs: 1_000 },
  );
  for (const flag of ['--dry-run', '--yes']) {
    const refused = await runOnCluster('defrag', '--all', flag);
    expect(refused).toMatchObject({ code: 14, stdout: expect.stringContaining('(live-data)') });
    expect(refused.stdout).toContain('hint: delete unneeded keys');
  }
  expect(watching.calls).toEqual([]);
  await cluster.etcdctl(['del', '', '--prefix']);
  const command = /^ +etcd-warden (?<words>defrag .*)$/m.exec(await status())!.groups!['words']!;
  const recovery = await runWarden(command.split(' '));
  output = recovery.stdout + recovery.stderr;
  expect(recovery.code, output).toBe(0);
  expectSafeDefrags(watching);
  await expectRecovered(cluster, output);
  for (const member of cluster.members) expect((await member.status()).dbSize).toBeLessThan(0.1 * QUOTA);
});

describe('a daemon with default settings', () => {
  const daemonOf = (cluster: Cluster, maintenance = {}): ReturnType<typeof startDaemon> =>
    startDaemon({
      clusters: { main: { endpoints: cluster.endpoints, backup: { schedule: 'off' }, maintenance } },
      stores: { disk: { type: 'local', path: join(directory, 'store') } },
    });

  test('recovers a single-member cluster', async () => {
    await using cluster = await startCluster({ minor: '3.4', quotaBackendBytes: QUOTA });
    await overwrite(cluster);
    await using daemon = await daemonOf(cluster);
    await until(
      async () => (await cluster.alarms()).length === 0,
      () => daemon.output().slice(-4000),
      { timeoutMs: 120_000, everyMs: 200 },
    );
    await expectRecovered(cluster, daemon.output());
  });

  test('keeps the history that the operator configured and logs why, while a command overrides the setting', async () => {
    await using cluster = await startCluster({ minor: '3.6', quotaBackendBytes: QUOTA });
    await overwrite(cluster);
    await using daemon = await daemonOf(cluster, { emergencyKeepRevisions: 10_000 });
    await until(
      () => daemon.output().includes('maintenance.emergencyKeepRevisions (10000) are set'),
      () => daemon.output().slice(-4000),
      { timeoutMs: 120_000, everyMs: 200 },
    );
    expect(await cluster.alarms()).toHaveLength(1);
    const result = await runConfirmed(cluster, ['defrag', '--all', '--no-coordinate']);
    expect(result.code, result.stdout + result.stderr).toBe(0);
    await expectRecovered(cluster, result.stdout);
  });

  test('does not wait for a learner that was never started', async () => {
    await using cluster = await startCluster({ minor: '3.7', members: 3, quotaBackendBytes: QUOTA, changing: true });
    await cluster.etcdctl(['member', 'add', 'never', '--learner', '--peer-urls=http://127.0.0.1:1']);
    await overwrite(cluster);
    await using daemon = await daemonOf(cluster);
    await until(
      async () => (await cluster.alarms()).length === 0,
      () => daemon.output().slice(-4000),
      { timeoutMs: 120_000, everyMs: 200 },
    );
    expect(await acceptsPuts(await cluster.leader())).toBe(true);
  });
});

test('recovery waits for a running snapshot stream before it compacts or defragments', async () => {
  await using cluster = await startCluster({ minor: '3.4', members: 3, quotaBackendBytes: QUOTA, proxies: true });
  await exhaustByHistory(cluster);
  const [streaming] = await cluster.followers();
  const stream = await stalledSnapshot(streaming!);
  const watching = watchDefrags(cluster);
  const revision = await cluster.revision();
  const waiting = Promise.withResolvers<void>();
  const recovery = maintained({ directory, cluster }).maintain(ALL, {
    progress: ({ step }) => {
      if (step === 'await-snapshot') waiting.resolve();
    },
  });
  await Promise.race([waiting.promise, recovery]);
  expect(watching.calls).toEqual([]);
  // Nothing is compacted yet, so an old revision can still be read.
  await cluster.etcdctl(['get', '/history/', '--prefix', '--limit=1', `--rev=${revision - 1n}`]);
  stream.close();
  const round = await recovery;
  expectOutcome(round, 'done');
  expect(round.actions.map(({ action }) => action).slice(0, 2)).toEqual(['await-snapshot', 'compact']);
  expectSafeDefrags(watching);
  await expectRecovered(cluster, JSON.stringify(round.actions));
});
