// @programs etcd-3.4 etcd-3.5 etcd-3.6
/** Tests clusters that are out of space, and alarms that must not be disarmed. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import type { RoundResult } from '../../../src/maintenance/types.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { DEATHS } from '../../support/etcd/dead-host.ts';
import {
  ALL,
  offsetClock,
  exhaustByHistory,
  expectSafeDefrags,
  expectHealthy,
  expectOutcome,
  maintained,
  makeGarbage,
  memberIds,
  ROUTINE,
  acceptsPuts,
  watchDefrags,
} from '../../support/maintenance/maintenance.ts';
import { until } from '../../support/processes.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const MIB = 1 << 20;
const QUOTA = 16 * MIB;
const HOUR = 3_600_000;

let directory: string;
beforeEach(() => {
  directory = temporaryDirectory('no-space');
  return () => removeDirectory(directory);
});

function rules({ plan }: RoundResult): string[] {
  return plan.refusals.map(({ rule }) => rule);
}

function kinds({ actions }: RoundResult): string[] {
  return actions.map(({ action }) => action);
}

describe('NOSPACE', () => {
  test('two unelected processes recover concurrently under write load, one member at a time, until every member is below its threshold', async () => {
    await using cluster = await startCluster({ minor: '3.5', members: 3, quotaBackendBytes: QUOTA, proxies: true });
    await exhaustByHistory(cluster);
    const watching = watchDefrags(cluster);
    const writer = cluster.writer({ perSecond: 50 });
    const subjects = ['one', 'two'].map((name) => maintained({ directory: join(directory, name), cluster }));
    const rounds = await Promise.all(subjects.map((subject) => subject.maintain(ROUTINE)));
    expectSafeDefrags(watching);
    // At any step, a process may find the other one working. It then waits, probes again and continues.
    for (const round of rounds) expect(['done', 'nothing'], JSON.stringify(round)).toContain(round.outcome);
    expect(await cluster.alarms()).toEqual([]);
    const before = writer.counters().written;
    await until(() => writer.counters().written > before + 10, 'writes are still rejected');
    await writer.stop();
    for (const member of cluster.members) expect((await member.status()).dbSize).toBeLessThan(QUOTA * 0.8);
    await expectHealthy(cluster);
  });

  test('two daemons that start after the alarm was raised recover the cluster, one member at a time', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, proxies: true });
    await exhaustByHistory(cluster);
    const watching = watchDefrags(cluster);
    const writer = cluster.writer({ perSecond: 50 });
    const config = {
      clusters: {
        main: {
          endpoints: cluster.endpoints,
          requestTimeout: '2s',
          backup: { schedule: 'off' },
          maintenance: { settle: '0s', minGain: '256KiB', emergencyKeepRevisions: 5 },
        },
      },
    };
    const daemons = await Promise.all(
      ['one', 'two'].map((name) => startDaemon({ ...config, stores: { disk: { type: 'local', path: join(directory, name) } } })),
    );
    try {
      await until(
        async () => (await cluster.alarms()).length === 0,
        () => `NOSPACE is still active:\n${daemons.map((daemon) => daemon.output().slice(-3_000)).join('\n---\n')}`,
        { timeoutMs: 120_000, everyMs: 200 },
      );
      const before = writer.counters().written;
      await until(() => writer.counters().written > before + 10, 'writes are still rejected');
    } finally {
      await writer.stop();
      for (const daemon of daemons) await daemon.stop();
    }
    expectSafeDefrags(watching);
    await expectHealthy(cluster);
  });

  test('with a member down, recovery compacts, stops and suggests two commands; --degraded completes it, and the returning member is recovered too', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, proxies: true });
    await exhaustByHistory(cluster);
    const watching = watchDefrags(cluster);
    const [down] = await cluster.followers();
    await down!.kill();
    const subject = maintained({ directory, cluster });

    const stopped = await subject.maintain(ROUTINE);
    expectOutcome(stopped, 'refused');
    expect(kinds(stopped)).toContain('compact');
    expect(kinds(stopped)).not.toContain('defrag');
    const refusalText = stopped.plan.refusals.map(({ message, hint = '' }) => `${message} ${hint}`).join('\n');
    expect(refusalText).toMatch(/member replace/);
    expect(refusalText).toMatch(/--degraded/);
    const all = await subject.maintain(ALL);
    expectOutcome(all, 'refused');
    const manual = await runWarden(['defrag', '--all', '--yes', '--config', subject.configPath]);
    expect(manual.code, manual.stdout + manual.stderr).toBe(14);
    expect(manual.stdout + manual.stderr).toMatch(/member replace[\s\S]*--degraded/);
    expect(watching.calls).toEqual([]);
    expect(await acceptsPuts(await cluster.leader())).toBe(false);

    const degraded = await subject.maintain({ ...ALL, degraded: true });
    expect(watching.calls).toHaveLength(2);
    expect(watching.calls.filter(({ overlapped }) => overlapped)).toEqual([]);
    expect(watching.calls.map(({ member }) => member)).not.toContain(down!.name);
    expectOutcome(degraded, 'done');
    expect(await acceptsPuts(await cluster.leader())).toBe(true);

    // The member returns as full as it was, and raises NOSPACE again on the first large put. Space can be freed, so the
    // daemon disarms again.
    await down!.restart();
    const { memberId } = await down!.status();
    await cluster.fill({ keys: 100, valueBytes: 10_000, compressible: false, prefix: '/again/' }).catch(() => undefined);
    await until(async () => (await cluster.alarms()).length > 0, 'the returning member did not raise NOSPACE');
    expect(await cluster.alarms()).toEqual([{ memberId, type: 'NOSPACE' }]);
    expectOutcome(await subject.maintain(ROUTINE), 'done');
    expect((await down!.status()).dbSize).toBeLessThan(QUOTA * 0.8);
    await expectHealthy(cluster);
  });

  test.each(DEATHS)(
    'with a member $death, the daemon recovers after a backup, and defragments the member that returns above its quota',
    async ({ kill }) => {
      // A proxy would accept the connections that a dead member refuses.
      await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA });
      await exhaustByHistory(cluster);
      const [down] = await cluster.followers();
      const host = await kill(down!);
      const subject = maintained({ directory, cluster });
      const waiting = await subject.maintain(ROUTINE);
      expectOutcome(waiting, 'refused');
      expect(rules(waiting)).toContain('not-saved');
      expect(kinds(waiting)).not.toContain('defrag');

      await subject.backup();
      const leader = await cluster.leader();
      const recovered = await subject.maintain(ROUTINE);
      expectOutcome(recovered, 'done');
      const defragmented = recovered.actions.filter(({ action }) => action === 'defrag').map(({ member }) => member);
      expect(defragmented).toHaveLength(2);
      expect(defragmented.at(-1)).toBe(leader.name);
      expect(await acceptsPuts(await cluster.leader())).toBe(true);

      await host.powerOn();
      await down!.restart();
      await until(async () => (await down!.status()).dbSize >= QUOTA * 0.9, 'the member has no old data');
      // etcd counts the pages that a compaction freed only at later commits, and an idle etcd commits nothing.
      await until(
        async () => !(await acceptsPuts(await cluster.leader())) || (await down!.status()).dbSizeInUse < QUOTA * 0.6,
        'the member has not compacted',
        { everyMs: 100 },
      );
      const repaired = await subject.maintain(ROUTINE);
      expectOutcome(repaired, 'done');
      // The member's first write may have raised NOSPACE again, before or after the defragmentation.
      expect(repaired.actions.filter(({ action }) => action === 'defrag')).toMatchObject([{ member: down!.name }]);
      expect(await cluster.alarms()).toEqual([]);
      await expectHealthy(cluster);
    },
  );

  test('each member is evaluated against its own quota, and NOSPACE stays active while any member is above its threshold', async () => {
    await using cluster = await startCluster({ minor: '3.4', members: 3, quotaBackendBytes: 64 * MIB, proxies: true });
    const [small] = await cluster.followers();
    await small!.restart({ flags: [`--quota-backend-bytes=${12 * MIB}`] });
    const live = { valueBytes: 10_000, compressible: false };
    for (let part = 0; part < 10; part++) await cluster.fill({ ...live, keys: 90, prefix: `/live/${part}/`, seed: part });
    await exhaustByHistory(cluster);
    expect(await cluster.alarms()).toEqual([{ memberId: (await small!.status()).memberId, type: 'NOSPACE' }]);
    const watching = watchDefrags(cluster);
    const subject = maintained({ directory, cluster });

    const kept = await subject.maintain(ALL);
    expectOutcome(kept, 'refused');
    expect(rules(kept)).toContain('above-threshold');
    expect(kept.plan.refusals.find(({ rule }) => rule === 'above-threshold')).toMatchObject({ member: small!.name });
    expect(await cluster.alarms()).toHaveLength(1);
    expect(await acceptsPuts(small!)).toBe(false);

    // etcd accepts deletes under NOSPACE.
    for (let part = 0; part < 10; part++) await cluster.etcdctl(['del', `/live/${part}/`, '--prefix']);
    expectOutcome(await subject.maintain(ALL), 'done');
    expectSafeDefrags(watching);
    await expectHealthy(cluster);
  });
});

test('NOSPACE is disarmed at most once an hour if little space is freed, even when the clock jumps', async () => {
  await using cluster = await startCluster({ minor: '3.6', quotaBackendBytes: QUOTA });
  await cluster.fill({ keys: 600, valueBytes: 10_000, compressible: false, prefix: '/live/' });
  const subject = maintained({ directory, cluster, maintenance: { allowSingleMember: true } });
  await exhaustByHistory(cluster);
  expectOutcome(await subject.maintain(ROUTINE, offsetClock(24 * HOUR)), 'done');
  // A disarm that is recorded in the future does not count.
  await exhaustByHistory(cluster);
  expectOutcome(await subject.maintain(ROUTINE), 'done');
  await exhaustByHistory(cluster);
  const soon = await subject.maintain(ROUTINE, offsetClock(HOUR / 2));
  expectOutcome(soon, 'refused');
  expect(rules(soon)).toContain('disarm-too-soon');
  expect(kinds(soon)).toContain('defrag');
  expect(await cluster.alarms()).toHaveLength(1);
  const later = await subject.maintain(ROUTINE, offsetClock(HOUR + 60_000));
  expectOutcome(later, 'done');
  expect(kinds(later)).toEqual(['disarm']);
  await expectHealthy(cluster);
});

describe('alarms that etcd-warden must not clear', () => {
  test('the NOSPACE alarm of a removed member is cleared by its ID, while CORRUPT blocks all maintenance and stays active', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, proxies: true, changing: true });
    await cluster.fill({ keys: 300, valueBytes: 100 });
    const watching = watchDefrags(cluster);
    const [gone, other] = await cluster.followers();
    const { memberId } = await gone!.status();
    await cluster.raiseAlarm('NOSPACE', gone!);
    // Use the leader, because the removed member can exit before it responds.
    await cluster.etcdctl(['member', 'remove', memberId.toString(16)], { endpoints: [(await cluster.leader()).direct] });
    await until(() => !gone!.running(), 'the removed member is still running');
    expect(await memberIds(cluster)).not.toContain(memberId.toString(16));
    expect(await cluster.alarms()).toEqual([{ memberId, type: 'NOSPACE' }]);

    await cluster.raiseAlarm('CORRUPT', other!);
    const subject = maintained({ directory, cluster });
    for (const work of [ROUTINE, ALL, { kind: 'compact', keep: { revisions: 1 }, yes: true }, { kind: 'disarm', yes: true }] as const) {
      const round = await subject.maintain(work);
      expectOutcome(round, 'refused');
      expect(round.actions).toEqual([]);
      expect(rules(round)).toContain('corrupt-alarm');
    }
    expect(await cluster.alarms()).toHaveLength(2);

    await cluster.disarmAlarm('CORRUPT', (await other!.status()).memberId);
    const orphan = await subject.maintain(ROUTINE);
    expect(orphan.actions).toMatchObject([{ action: 'disarm' }]);
    expect(await cluster.alarms()).toEqual([]);
    expect(watching.calls).toEqual([]);
    // The two remaining members still accept writes.
    expect(await acceptsPuts(other!)).toBe(true);
  });

  test('no member is maintained after a proof has found that the members differ', async () => {
    await using cluster = await startCluster({ minor: '3.6', members: 3, proxies: true });
    const watching = watchDefrags(cluster);
    await makeGarbage(cluster);
    await cluster.etcdctl(['put', 'marker', 'the value as it was written']);
    const [corrupt] = await cluster.followers();
    await corrupt!.stop();
    const path = join(corrupt!.dataDir, 'member/snap/db');
    const file = readFileSync(path);
    const before = Buffer.from('the value as it was written');
    for (let at = file.indexOf(before); at !== -1; at = file.indexOf(before, at + 1)) file.write('the value as it was WRITTEN', at);
    writeFileSync(path, file);
    await corrupt!.restart();

    const subject = maintained({ directory, cluster, clusterOptions: { proof: { members: 'all' } } });
    expect((await subject.backup()).disagreement?.members).toEqual([corrupt!.name]);
    for (const work of [ROUTINE, ALL, { kind: 'compact', keep: { revisions: 1 }, yes: true }] as const) {
      const round = await subject.maintain(work);
      expectOutcome(round, 'refused');
      expect(round.actions).toEqual([]);
      expect(rules(round)).toContain('members-disagree');
    }
    expect(watching.calls).toEqual([]);
    expect(await acceptsPuts(corrupt!)).toBe(true);
  });
});
