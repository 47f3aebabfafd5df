// @programs etcd etcd-3.6
/** Tests faults in a three-member cluster while one member is being defragmented. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { RoundResult } from '../../../src/maintenance/types.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import {
  ALL,
  offsetClock,
  expectSafeDefrags,
  expectHealthy,
  expectOutcome,
  clearMaintenanceRecord,
  SLOW_DEFRAG,
  maintained,
  makeGarbage,
  QUICK,
  ROUTINE,
  watchDefrags,
  duringDefrag,
  type DefragWatch,
  type Maintained,
} from '../../support/maintenance/maintenance.ts';
import type { Member } from '../../support/etcd/member.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const MOVE_LEADER = 'etcdserverpb.Maintenance/MoveLeader';
const HOUR = 3_600_000;

let directory: string;
let seed = 0;
beforeEach(() => {
  directory = temporaryDirectory('faults');
  return () => removeDirectory(directory);
});

function rules({ plan }: RoundResult): string[] {
  return plan.refusals.map(({ rule }) => rule);
}

function defragmentedMembers({ actions }: RoundResult): string[] {
  return actions.filter(({ action }) => action === 'defrag').map(({ member }) => member ?? '');
}

/**
 * Kills the first of the members that is defragmented.
 * @returns a function that returns the killed member
 */
function killDuringDefrag(members: readonly Member[]): () => Member | undefined {
  let victim: Member | undefined;
  for (const member of members) {
    void duringDefrag(member, async () => {
      victim ??= member;
      if (victim === member) await member.kill();
    });
  }
  return () => victim;
}

describe('three members of 3.6', () => {
  let cluster: Cluster;
  let watching: DefragWatch;
  let subject: Maintained;
  beforeAll(async () => {
    cluster = await startCluster({ minor: '3.6', members: 3, proxies: true, wires: true });
  });
  afterAll(() => cluster?.stop());
  beforeEach(async () => {
    await clearMaintenanceRecord(cluster);
    await makeGarbage(cluster, { ...SLOW_DEFRAG, seed: ++seed });
    watching = watchDefrags(cluster);
    subject = maintained({ directory, cluster, pace: QUICK });
  });
  afterEach(async () => {
    for (const member of cluster.members) cluster.proxyOf(member).heal();
    cluster.healNetwork();
    await expectHealthy(cluster);
  });

  test('killing a member during its defragmentation fails the round; after the backoff the next round does all three, and the member is intact', async () => {
    const killed = killDuringDefrag(await cluster.followers());
    const round = await subject.maintain(ROUTINE);
    expectOutcome(round, 'failed');
    expect(round.failure!.code).toBe('surprise');
    const victim = killed()!;
    expect(round.failure!.message).toContain(victim.name);
    expect(watching.calls).toEqual([{ member: victim.name, wasLeader: false, overlapped: false }]);

    await victim.restart();
    const tooSoon = await subject.maintain(ROUTINE);
    expectOutcome(tooSoon, 'refused');
    expect(rules(tooSoon)).toContain('backing-off');
    expect(watching.calls).toHaveLength(1);
    const later = await subject.maintain(ROUTINE, offsetClock(HOUR));
    expectOutcome(later, 'done');
    expect(new Set(defragmentedMembers(later))).toEqual(new Set(['m1', 'm2', 'm3']));
    expectSafeDefrags(watching);
  });

  test('if the new leader is lost before the old leader is defragmented, no further member is defragmented', async () => {
    const old = await cluster.leader();
    let lost: Member | undefined;
    cluster.proxyOf(old).intercept(MOVE_LEADER, {
      after: async () => {
        lost = await cluster.leader();
        await lost.kill();
      },
    });
    const round = await subject.maintain(ALL);
    expectOutcome(round, 'failed', 'refused');
    expect(lost).not.toBe(old);
    expect(watching.calls.map(({ member }) => member)).not.toContain(old.name);
    expect(watching.calls).toHaveLength(2);
    await lost!.restart();
    cluster.proxyOf(old).heal();
    watching = watchDefrags(cluster);
    expectOutcome(await subject.maintain(ALL, offsetClock(HOUR)), 'done');
    expectSafeDefrags(watching);
  });

  test('the round continues when the leader changes while a follower is defragmented', async () => {
    const [leader, followers] = [await cluster.leader(), await cluster.followers()];
    let moved: Member | undefined;
    watching.after = async (defragmenting) => {
      watching.after = undefined;
      moved = followers.find((member) => member !== defragmenting)!;
      await cluster.etcdctl(['move-leader', (await moved.status()).memberId.toString(16)], { endpoints: [leader.direct] });
    };
    const round = await subject.maintain(ALL);
    expectOutcome(round, 'done');
    expect(defragmentedMembers(round).sort()).toEqual(['m1', 'm2', 'm3']);
    // The current leader comes last, regardless of which member was the leader before.
    expect(defragmentedMembers(round).at(-1)).toBe(moved!.name);
    expectSafeDefrags(watching);
  });

  test('the round survives when a member becomes the leader just as it is defragmented, and no defragmentations overlap', async () => {
    const leader = await cluster.leader();
    watching.before = async (target) => {
      watching.before = undefined;
      await cluster.etcdctl(['move-leader', (await target.status()).memberId.toString(16)], { endpoints: [leader.direct] });
    };
    const round = await subject.maintain(ALL);
    expectOutcome(round, 'done', 'failed');
    expect(watching.calls.filter(({ overlapped }) => overlapped)).toEqual([]);
    watching.calls.length = 0;
    expectOutcome(await subject.maintain(ALL, offsetClock(HOUR)), 'done');
    expectSafeDefrags(watching);
  });

  test('nothing is defragmented while a member is partitioned from its peers but reachable by clients, and the round completes once it is back', async () => {
    const [partitioned] = await cluster.followers();
    await cluster.isolate(partitioned!);
    const round = await subject.maintain(ALL);
    expectOutcome(round, 'refused');
    expect(rules(round).some((rule) => ['member-slow', 'leader-unclear', 'member-lagging'].includes(rule))).toBe(true);
    expect(watching.calls).toEqual([]);
    cluster.healNetwork();
    await partitioned!.waitHealthy();
    expectOutcome(await subject.maintain(ALL), 'done');
    expectSafeDefrags(watching);
  });

  test('a partitioned leader is not trusted, and no member is defragmented', async () => {
    const old = await cluster.leader();
    await cluster.isolate(old);
    const round = await subject.maintain(ALL);
    expectOutcome(round, 'refused');
    expect(round.actions).toEqual([]);
    expect(watching.calls).toEqual([]);
    cluster.healNetwork();
    await old.waitHealthy();
    expectOutcome(await subject.maintain(ALL), 'done');
    expectSafeDefrags(watching);
  });

  test('a member that is partitioned while another is defragmented stops the round before the next member', async () => {
    const followers = await cluster.followers();
    let partitioned: Member | undefined;
    watching.before = async (defragmenting) => {
      watching.before = undefined;
      partitioned = followers.find((member) => member !== defragmenting)!;
      await cluster.isolate(partitioned);
    };
    const round = await subject.maintain(ALL);
    expectOutcome(round, 'failed', 'refused');
    expect(watching.calls).toHaveLength(1);
    cluster.healNetwork();
    await partitioned!.waitHealthy();
    expectOutcome(await subject.maintain(ALL, offsetClock(HOUR)), 'done');
    expectSafeDefrags(watching);
  });
});

test.each(minorsUnderTest())(
  'a member of etcd %s that is killed during its defragmentation comes back intact, and the next round succeeds',
  async (minor) => {
    await using cluster = await startCluster({ minor, members: 3, proxies: true });
    await makeGarbage(cluster, SLOW_DEFRAG);
    const watching = watchDefrags(cluster);
    const subject = maintained({ directory, cluster, pace: QUICK });
    const killed = killDuringDefrag(await cluster.followers());
    expectOutcome(await subject.maintain(ROUTINE), 'failed');
    expect(watching.calls).toEqual([{ member: killed()!.name, wasLeader: false, overlapped: false }]);
    await killed()!.restart();
    expectOutcome(await subject.maintain(ROUTINE, offsetClock(HOUR)), 'done');
    expectSafeDefrags(watching);
    await expectHealthy(cluster);
  },
);
