// @programs etcd-3.5 etcd-3.6 etcd-3.7
/** Tests members that are unavailable for longer than any timeout, and processes that are killed at every step. */
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { MAINTENANCE_CRASH_POINTS, type CrashPoint } from '../../../src/util/runtime/crash-points.ts';
import { silentLogger, type Logger } from '../../../src/telemetry/logger.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import {
  ALL,
  exhaustByHistory,
  expectSafeDefrags,
  expectHealthy,
  expectOutcome,
  clearMaintenanceRecord,
  SLOW_DEFRAG,
  maintained,
  makeGarbage,
  ROUTINE,
  watchDefrags,
  duringDefrag,
} from '../../support/maintenance/maintenance.ts';
import { runWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const DEFRAGMENT = 'etcdserverpb.Maintenance/Defragment';
const LOCK = '/etcd-warden/lock';
const LEASE_SECONDS = 3;
/** The crash points in the order in which NOSPACE recovery of three members reaches them. */
const STEPS: readonly CrashPoint[] = [
  'before-compact',
  'after-compact',
  'before-defrag',
  'mid-defrag',
  'after-defrag',
  'before-move-leader',
  'after-move-leader',
  'before-disarm',
  'mid-disarm',
  'after-disarm',
];
/** This is more than twice the lease TTL. */
const PAUSE_MS = 7_000;

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('lasting');
  return () => removeDirectory(directory);
});

describe('three members', () => {
  let cluster: Cluster;
  let seed = 0;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, proxies: true });
  });
  afterAll(() => cluster?.stop());
  beforeEach(async () => {
    await clearMaintenanceRecord(cluster);
    await makeGarbage(cluster, { ...SLOW_DEFRAG, seed: ++seed });
  });

  test('a missing Defragment response only logs errors: the request is sent once, no other member is touched, and the member is detected as back', async () => {
    const held = cluster.members.map((member) => cluster.proxyOf(member).hold(DEFRAGMENT));
    const calls = (): number => cluster.members.reduce((sum, member) => sum + cluster.proxyOf(member).calls(DEFRAGMENT), 0);
    const before = calls();
    const errors: string[] = [];
    const logger: Logger = { ...silentLogger, error: (_fields, message) => errors.push(message), child: () => logger };
    const progress: string[] = [];
    const subject = maintained({ directory, cluster });
    const round = await subject.maintain(ROUTINE, {
      logger,
      progress: ({ message = '' }) => progress.push(message),
      pace: { overdueMs: 1_500, progressIntervalMs: 500 },
    });
    expectOutcome(round, 'failed');
    expect(round.failure).toMatchObject({
      code: 'surprise',
      message: expect.stringContaining('never responded to the defragmentation request'),
    });
    expect(errors).toContainEqual(expect.stringContaining('taking much longer than predicted; waiting for the member'));
    expect(progress).toContainEqual(expect.stringContaining('much longer than the predicted'));
    expect(calls() - before).toBe(1);
    for (const { release } of held) release();
    for (const member of cluster.members) cluster.proxyOf(member).heal();
    const watching = watchDefrags(cluster);
    expectOutcome(await subject.maintain(ALL), 'done');
    expectSafeDefrags(watching);
    await expectHealthy(cluster);
  });

  test('a round that is aborted during a defragmentation stops immediately, reports that it continues, releases the lock and spares the other members', async () => {
    const watching = watchDefrags(cluster);
    const stop = new AbortController();
    const release = Promise.withResolvers<void>();
    watching.after = async () => {
      stop.abort();
      await release.promise;
    };
    const subject = maintained({ directory, cluster });
    await expect(subject.maintain(ALL, { signal: stop.signal })).rejects.toMatchObject({
      code: 'interrupted',
      message: expect.stringMatching(/stopped during the defragmentation of m\d, which continues/) as string,
    });
    expect(await cluster.etcdctl(['get', LOCK])).toBe('');
    release.resolve();
    watching.after = undefined;
    expect(watching.calls).toHaveLength(1);
    expectOutcome(await subject.maintain(ALL), 'done');
    expect(watching.calls).toHaveLength(4);
    await expectHealthy(cluster);
  });

  test('the lock is kept while a member is blocked for longer than the lease TTL, and no other process can start a round', async () => {
    const watching = watchDefrags(cluster);
    const intruder = maintained({ directory: `${directory}/intruder`, cluster });
    let paused = false;
    const holders: string[] = [];
    const intrusions: unknown[] = [];
    const pauses = (await cluster.followers()).map((member) =>
      duringDefrag(member, async () => {
        if (paused) return;
        paused = true;
        member.pause();
        const others = cluster.members.filter((other) => other !== member).map(({ direct }) => direct);
        const end = performance.now() + PAUSE_MS;
        while (performance.now() < end || holders.length < 2) {
          holders.push(await cluster.etcdctl(['get', LOCK, '--print-value-only'], { endpoints: others }));
          intrusions.push(await intruder.maintain(ALL).catch((error: unknown) => error));
          await delay(200);
        }
        member.resume();
      }),
    );
    const round = await maintained({ directory, cluster }).maintain(ALL, { leaseSeconds: LEASE_SECONDS });
    expectOutcome(round, 'done');
    expect(paused).toBe(true);
    expect(holders.length).toBeGreaterThan(1);
    for (const holder of holders) expect(holder).toContain(`${process.pid}`);
    // The intruder is stopped either by the cluster state or by the lock.
    for (const intrusion of intrusions) expect(JSON.stringify(intrusion)).toMatch(/"locked"|"outcome":"refused"/);
    expect(watching.calls).toHaveLength(3);
    expectSafeDefrags(watching);
    await Promise.all(pauses);
    await expectHealthy(cluster);
  });
});

test('a single member that is blocked for longer than the lease TTL is awaited, gets one request, and is healthy afterwards', async () => {
  await using cluster = await startCluster({ minor: '3.5', proxies: true });
  await makeGarbage(cluster, SLOW_DEFRAG);
  const watching = watchDefrags(cluster);
  const [member] = cluster.members;
  const pause = duringDefrag(member!, async () => {
    member!.pause();
    await delay(PAUSE_MS);
    member!.resume();
  });
  const round = await maintained({ directory, cluster }).maintain(ALL, { leaseSeconds: LEASE_SECONDS });
  await pause;
  expectOutcome(round, 'done');
  expect(watching.calls).toHaveLength(1);
  await expectHealthy(cluster);
});

test('NOSPACE recovery that is killed and rerun at every step still completes, with each member below its quota and NOSPACE disarmed', async () => {
  await using cluster = await startCluster({ minor: '3.7', members: 3, quotaBackendBytes: 16 << 20, proxies: true });
  await exhaustByHistory(cluster);
  const watching = watchDefrags(cluster);
  const { configPath } = maintained({ directory, cluster });
  const recoveryArgs = ['defrag', '--all', '--yes', '--config', configPath];
  expect(new Set(STEPS)).toEqual(new Set(MAINTENANCE_CRASH_POINTS));
  for (const point of STEPS) {
    // The previous run was killed between disarming and its test write, so nothing is left to do until the alarm is raised again.
    if (point === 'after-disarm') await cluster.raiseAlarm('NOSPACE', await cluster.leader());
    const killed = await runWarden(recoveryArgs, { env: { ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: point } });
    expect(killed.signal, `${point}: ${killed.stdout}${killed.stderr}`).toBe('SIGKILL');
  }
  const last = await runWarden(['defrag', '--yes', '--config', configPath, '--json']);
  expect(last.code, last.stdout + last.stderr).toBe(0);
  expect(last.json()).toMatchObject({ outcome: 'nothing' });
  expect(watching.calls.filter(({ overlapped, wasLeader }) => overlapped || wasLeader)).toEqual([]);
  for (const member of cluster.members) expect((await member.status()).dbSize).toBeLessThan((16 << 20) * 0.8);
  await expectHealthy(cluster);
});
