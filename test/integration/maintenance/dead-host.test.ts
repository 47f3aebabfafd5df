// @programs etcd-3.6
/** A host that is powered off drops packets, so every call to it times out. So does a call to a blocked member. */
import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { powerOff } from '../../support/etcd/dead-host.ts';
import type { Member } from '../../support/etcd/member.ts';
import {
  acceptsPuts,
  ALL,
  duringDefrag,
  exhaustByHistory,
  expectOutcome,
  maintained,
  makeGarbage,
  QUICK,
  ROUTINE,
  SLOW_DEFRAG,
} from '../../support/maintenance/maintenance.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('dead-host');
  return () => removeDirectory(directory);
});

async function powerOffForTest(member: Member): Promise<void> {
  const host = await powerOff(member);
  onTestFinished(() => host.powerOn());
}

describe('under NOSPACE', () => {
  let cluster: Cluster;
  let follower: Member;
  beforeEach(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 8 << 20 });
    await exhaustByHistory(cluster);
    follower = (await cluster.followers())[0]!;
    return () => cluster.stop();
  });

  test('with a host powered off, the command that doctor advises clears the alarm', async () => {
    await powerOffForTest(follower);
    const deadFirst = [...new Set([follower.endpoint, ...cluster.endpoints])];
    const warden = (line: string) => runInProcess([...line.split(' '), '--endpoints', deadFirst.join(',')]);
    const advice = 'defrag --all --yes --degraded --no-coordinate';
    expect((await warden('doctor')).stdout).toContain(advice);
    const { code, stdout, stderr } = await warden(advice);
    expect(code, stdout + stderr).toBe(0);
    expect(await acceptsPuts(await cluster.leader())).toBe(true);
  });

  test('the daemon waits for a silent host unless the metrics of the peers show that it is gone', async () => {
    await powerOffForTest(follower);
    const subject = maintained({ directory, cluster, pace: QUICK, maintenance: { metricsUrl: `${follower.metrics}/metrics` } });
    const round = await subject.maintain(ROUTINE);
    expectOutcome(round, 'refused');
    expect(round.plan.refusals).toContainEqual(expect.objectContaining({ rule: 'member-down', member: follower.name }));
    expect(round.caveats?.metricsUrl[0]).toContain(`maintenance.metricsUrl (${follower.metrics}/metrics) does not work`);
  });

  test('--degraded refuses while a member accepts connections and may be defragmenting', async () => {
    follower.pause();
    const round = await maintained({ directory, cluster, pace: QUICK }).maintain({ ...ALL, degraded: true });
    follower.resume();
    expectOutcome(round, 'refused');
    expect(round.actions.map(({ action }) => action)).not.toContain('defrag');
  });
});

test.each([1, 3] as const)('a round ends if one of %i hosts is powered off during its defragmentation', async (members) => {
  await using cluster = await startCluster({ minor: '3.6', members });
  await makeGarbage(cluster, SLOW_DEFRAG);
  const victim = (await cluster.followers())[0] ?? cluster.members[0]!;
  const id = (await victim.status()).memberId.toString(16);
  const poweredOff = duringDefrag(victim, () => powerOffForTest(victim));
  const round = await maintained({ directory, cluster, pace: { ...QUICK, deadMs: 5_000 } }).maintain({ ...ALL, members: [id] });
  await poweredOff;
  expectOutcome(round, 'failed');
  expect(round.failure?.message).toContain(`${victim.name} is no longer running`);
});
