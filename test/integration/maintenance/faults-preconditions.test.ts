// @programs etcd-3.4 etcd-3.5 etcd-3.6 etcd-3.7
/** Tests what maintenance cannot observe, is not permitted to do, or must wait for, and clock jumps. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { RoundResult } from '../../../src/maintenance/types.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import {
  ALL,
  offsetClock,
  expectSafeDefrags,
  expectHealthy,
  expectOutcome,
  clearMaintenanceRecord,
  maintained,
  makeGarbage,
  ROUTINE,
  stalledSnapshot,
  watchDefrags,
} from '../../support/maintenance/maintenance.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const DEFRAGMENT = 'etcdserverpb.Maintenance/Defragment';
const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('sight');
  return () => removeDirectory(directory);
});

function rules({ plan }: RoundResult): string[] {
  return plan.refusals.map(({ rule }) => rule);
}

function kinds({ actions }: RoundResult): string[] {
  return actions.map(({ action }) => action);
}

describe('three members of 3.7', () => {
  let cluster: Cluster;
  let seed = 0;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.7', members: 3, proxies: true });
  });
  afterAll(() => cluster?.stop());
  beforeEach(() => clearMaintenanceRecord(cluster));

  test('nothing is defragmented while a client streams a snapshot, and the round completes after the stream ends', async () => {
    await makeGarbage(cluster, { seed: ++seed });
    const watching = watchDefrags(cluster);
    const subject = maintained({ directory, cluster });
    const streaming = (await cluster.followers())[0]!;
    const stream = await stalledSnapshot(streaming);
    const round = await subject.maintain(ROUTINE);
    expectOutcome(round, 'refused');
    expect(round.plan.refusals.find(({ rule }) => rule === 'foreign-snapshot')).toMatchObject({ member: streaming.name });
    expect(watching.calls).toEqual([]);
    stream.close();
    expectOutcome(await subject.maintain(ROUTINE), 'done');
    expect(watching.calls).toHaveLength(3);
    expectSafeDefrags(watching);
    await expectHealthy(cluster);
  });

  test('a member without disk space for its copy stops the round; the backoff lasts minutes, and a clock jump does not extend it to days', async () => {
    await makeGarbage(cluster, { seed: ++seed });
    const full = { code: 2, message: 'write /data/member/snap/db.tmp.1: no space left on device' };
    const defragCalls = (): number => cluster.members.reduce((sum, member) => sum + cluster.proxyOf(member).calls(DEFRAGMENT), 0);
    for (const member of cluster.members) cluster.proxyOf(member).intercept(DEFRAGMENT, { instead: full });
    const before = defragCalls();
    const subject = maintained({ directory, cluster });
    const ahead = await subject.maintain(ROUTINE, offsetClock(DAY));
    expectOutcome(ahead, 'failed');
    expect(ahead.failure!.message).toContain('no space left on device');
    expect(defragCalls()).toBe(before + 1);
    // The clock was wrong, so the recorded failure lies in the future and causes no backoff.
    const now = await subject.maintain(ROUTINE);
    expectOutcome(now, 'failed');
    expect(defragCalls()).toBe(before + 2);
    expect(rules(await subject.maintain(ROUTINE, offsetClock(4 * MINUTE)))).toContain('backing-off');
    expect(defragCalls()).toBe(before + 2);
    const watching = watchDefrags(cluster);
    expectOutcome(await subject.maintain(ROUTINE, offsetClock(HOUR)), 'done');
    expect(watching.calls).toHaveLength(3);
    expectSafeDefrags(watching);
    await expectHealthy(cluster);
  });

  test('a clock that jumps a day forward or back neither repeats a defragmentation nor postpones it forever', async () => {
    const watching = watchDefrags(cluster);
    const subject = maintained({ directory, cluster });
    await makeGarbage(cluster, { seed: ++seed });
    expectOutcome(await subject.maintain(ROUTINE, offsetClock(DAY)), 'done');
    expect(watching.calls).toHaveLength(3);
    // After the jump back, the last round lies in the future. The only reason to do nothing is that there is no space to reclaim.
    expect(await subject.maintain(ROUTINE)).toMatchObject({ outcome: 'nothing', actions: [] });
    expect(watching.calls).toHaveLength(3);
    await makeGarbage(cluster, { seed: ++seed });
    const round = await subject.maintain(ROUTINE);
    expectOutcome(round, 'done');
    expect(watching.calls).toHaveLength(6);
    // After repeated jumps forward no cooldown applies, but there is no space to reclaim.
    for (const days of [2, 3, 4]) expectOutcome(await subject.maintain(ROUTINE, offsetClock(days * DAY)), 'nothing');
    expect(watching.calls).toHaveLength(6);
    expectSafeDefrags(watching);
    await expectHealthy(cluster);
  });

  test.each([
    ['an hour back', -HOUR],
    ['a day forward', DAY],
  ])('a clock that jumps %s during a round does not repeat or skip any member', async (_direction, jumpMs) => {
    const watching = watchDefrags(cluster);
    await makeGarbage(cluster, { seed: ++seed });
    let offsetMs = 0;
    watching.after = () => {
      offsetMs = jumpMs;
    };
    const round = await maintained({ directory, cluster }).maintain(ALL, { now: () => new Date(Date.now() + offsetMs) });
    expect(watching.calls.map(({ member }) => member).sort()).toEqual(['m1', 'm2', 'm3']);
    expectOutcome(round, 'done');
    await expectHealthy(cluster);
  });
});

test('members with unreadable metrics are reported as unchecked, and are still defragmented if the release allows it', async () => {
  await using cluster = await startCluster({ minor: '3.5', members: 3, proxies: true });
  await makeGarbage(cluster);
  const watching = watchDefrags(cluster);
  for (const member of cluster.members) cluster.proxyOf(member).closeMetrics();
  const subject = maintained({ directory, cluster });
  const round = await subject.maintain(ROUTINE);
  expectOutcome(round, 'done');
  expect(watching.calls).toHaveLength(3);
  expect(round.plan.gates.filter(({ verdict }) => verdict === 'unchecked')).not.toEqual([]);
  expectSafeDefrags(watching);
  await expectHealthy(cluster);
});

test('an etcd with bug #20271 is not defragmented if its metrics are unreadable', async () => {
  await using cluster = await startCluster({ minor: '3.4', members: 3, proxies: true });
  await makeGarbage(cluster);
  const watching = watchDefrags(cluster);
  const subject = maintained({ directory, cluster });
  const [closed] = await cluster.followers();
  cluster.proxyOf(closed!).closeMetrics();
  const round = await subject.maintain(ROUTINE);
  expectOutcome(round, 'refused');
  expect(rules(round)).toContain('version-unchecked');
  expect(watching.calls).toEqual([]);
  // With metrics the member is defragmented, but not soon after a restart.
  for (const member of cluster.members) cluster.proxyOf(member).heal();
  const again = watchDefrags(cluster);
  const careful = maintained({ directory, cluster, maintenance: { restartQuiet: '10m' } });
  expect(rules(await careful.maintain(ROUTINE))).toContain('restarted-lately');
  expect(again.calls).toEqual([]);
  expectOutcome(await subject.maintain(ROUTINE), 'done');
  expect(again.calls).toHaveLength(3);
  expectSafeDefrags(again);
  await expectHealthy(cluster);
});

test('a user without the root role gets an error before anything is changed', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, auth: true, proxies: true });
  await makeGarbage(cluster);
  await cluster.etcdctl(['user', 'add', 'worker:secret']);
  await cluster.etcdctl(['role', 'add', 'worker']);
  await cluster.etcdctl(['role', 'grant-permission', 'worker', 'readwrite', '', '--prefix']);
  await cluster.etcdctl(['user', 'grant-role', 'worker', 'worker']);
  const watching = watchDefrags(cluster);
  const sizes = await Promise.all(cluster.members.map(async (member) => (await member.status()).dbSize));
  const subject = maintained({ directory, cluster, clusterOptions: { user: 'worker', password: 'secret' } });
  for (const work of [ROUTINE, ALL]) {
    const outcome = await subject.maintain(work).catch((error: unknown) => error);
    const failure = outcome instanceof Error ? outcome : (outcome as RoundResult).failure;
    expect(failure).toMatchObject({ code: 'permission-denied', message: expect.stringContaining('root') as string });
  }
  expect(await Promise.all(cluster.members.map(async (member) => (await member.status()).dbSize))).toEqual(sizes);
  const leader = await cluster.leader();

  const root = maintained({ directory, cluster, clusterOptions: { user: 'root', password: 'root' } });
  watching.calls.length = 0;
  expectOutcome(await root.maintain(ALL, offsetClock(HOUR)), 'done');
  expect(watching.calls.map(({ member }) => member).at(-1)).toBe(leader.name);
  expectSafeDefrags(watching);
  await expectHealthy(cluster);
});

test('a learner that is catching up blocks the round until it has caught up', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, learner: true, proxies: true });
  await makeGarbage(cluster);
  const learner = cluster.members[3]!;
  const watching = watchDefrags(cluster);
  const subject = maintained({ directory, cluster });
  learner.pause();
  try {
    const round = await subject.maintain(ROUTINE);
    expectOutcome(round, 'refused');
    expect(rules(round)).toContain('learner-catching-up');
    expect(kinds(round)).toEqual([]);
    expect(watching.calls).toEqual([]);
  } finally {
    learner.resume();
  }
  await cluster.promote(learner);
  await learner.waitHealthy();
  await makeGarbage(cluster, { seed: 2 });
  expectOutcome(await subject.maintain(ROUTINE), 'done');
  expect(watching.calls).toHaveLength(4);
  expectSafeDefrags(watching);
  await expectHealthy(cluster);
});
