// @programs etcd
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import type { CheckReport, DoctorState } from '../../../src/doctor/types.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { HEALTH_THRESHOLDS } from '../../../src/telemetry/thresholds.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import type { Writer } from '../../support/etcd/load.ts';
import type { Member } from '../../support/etcd/member.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

/** This exceeds the longest election timeout, which is random between 1 and 2 s. */
const ELECTION_TRIGGER_MS = 2_300;

let directory: string;
let cluster: Cluster;
let writer: Writer;

beforeAll(async () => {
  directory = temporaryDirectory('doctor-leadership');
  // Since 3.7 the first round-trip measurement is correct. Earlier releases smoothed it with a zero.
  cluster = await startCluster({ minor: '3.7', members: 3, fsync: true, wires: true });
  writer = cluster.writer({ perSecond: 50 });
});

afterAll(async () => {
  await writer?.stop();
  await cluster?.stop();
  removeDirectory(directory);
});

/** Runs the check before and after `act`, and returns the second report. */
async function runCheckAround(act: () => Promise<void>, by: 'operator' | 'schedule' = 'operator', checked = cluster): Promise<CheckReport> {
  const { config, context } = product({ directory, cluster: checked });
  const runCheck = (memory: DoctorState) => runDoctor(config.clusters['main']!, { by, checks: ['leadership'], memory }, context());
  // With a metrics sample in the state, the doctor does not wait for a second sample.
  const { memory } = await runCheck({ figures: {}, learned: {} });
  await act();
  return (await runCheck(memory)).checks[0]!;
}

async function transferLeadership(member: Member): Promise<void> {
  const leader = await cluster.leader();
  const id = (await member.status()).memberId.toString(16);
  if (leader !== member) await cluster.etcdctl(['move-leader', id], { endpoints: [leader.direct] });
  await until(async () => (await cluster.leader()) === member, `${member.name} is not the leader`);
  // Let the leader send its first heartbeats.
  await delay(300);
}

async function fetchMetrics(member: Member): Promise<string> {
  return (await fetch(`${member.metrics}/metrics`)).text();
}

test('a follower that is paused repeatedly is not a leadership problem', async () => {
  const leader = await cluster.leader();
  const [follower] = await cluster.followers();
  const report = await runCheckAround(async () => {
    for (let round = 0; round < 2; round++) {
      follower!.pause();
      await delay(ELECTION_TRIGGER_MS);
      follower!.resume();
      await delay(500);
    }
  });
  // A slow-peers finding is correct, because the follower does respond late.
  expect(report.findings.filter(({ code }) => code !== 'slow-peers')).toEqual([]);
  expect(report.gaps).toEqual([]);
  expect(report.measured).toMatch(new RegExp(`^${leader.name} is the leader; leader changes: none in \\d.*s, `));
});

test('delayed peer messages are attributed to the network', async () => {
  const report = await runCheckAround(async () => {
    for (let round = 0; round < 4; round++) {
      await cluster.delayPeers(await cluster.leader(), Infinity);
      await delay(ELECTION_TRIGGER_MS);
      cluster.healNetwork();
      await delay(300);
    }
  });
  const [finding] = report.findings;
  expect(finding).toMatchObject({
    code: 'leader-changes',
    measured: expect.stringMatching(/^the leader changed \d+ times in \d+s: about /),
  });
  // If only one link was measured, the evidence names both of its ends.
  expect(finding?.evidence).toContainEqual(
    expect.stringMatching(/network.* is slow or loses packets$|^the suspect is the network between /),
  );
  expect(finding?.evidence).toContainEqual(expect.stringMatching(/^not a disk: none of \d+ WAL fsyncs /));
});

async function hasSlowRoundTrip(from: Member, to: Member): Promise<boolean> {
  const id = (await to.status()).memberId.toString(16);
  const [, seconds] = new RegExp(`round_trip_time_seconds_sum\\{To="${id}"\\} (\\S+)`).exec(await fetchMetrics(from)) ?? [];
  return Number(seconds) > HEALTH_THRESHOLDS.peerSeconds;
}

/** `isDisturbed`: a busy host has also delayed the only round trip between the followers, which the check rightly reports. */
async function checkDistantLeader() {
  // The round-trip times of the shared cluster still include the pauses and delays of earlier tests.
  await using fresh = await startCluster({ minor: '3.7', members: 3, wires: true });
  const far = await fresh.leader();
  const [near, other] = await fresh.followers();
  const farId = (await far.status()).memberId.toString(16);
  const roundTripToFar = new RegExp(`round_trip_time_seconds_count\\{To="${farId}"\\} [1-9]`);
  const addLatency = async (): Promise<void> => {
    await fresh.delayPeers(far, 150);
    // A member measures its first round trips 5 s after it starts, and then every 30 s.
    await near!.restart();
    await until(async () => roundTripToFar.test(await fetchMetrics(near!)), `no round trip to ${far.name} was measured`);
  };
  const report = await runCheckAround(addLatency, 'schedule', fresh);
  const isDisturbed = (await hasSlowRoundTrip(near!, other!)) || (await hasSlowRoundTrip(other!, near!));
  return { report, far, isDisturbed };
}

test('high latency to one member calls for different timings', async () => {
  let measured = await checkDistantLeader();
  for (let again = 0; again < 3 && measured.isDisturbed; again++) measured = await checkDistantLeader();
  const { report, far } = measured;
  const [finding] = report.findings;
  expect(finding).toMatchObject({ code: 'slow-peers', subject: expect.stringContaining(far.name) });
  const steps = JSON.stringify(finding?.steps);
  const [election, heartbeat] = ['--election-timeout=', '--heartbeat-interval='].map((flag) => steps.indexOf(flag));
  expect(election).toBeGreaterThan(0);
  expect(heartbeat).toBeGreaterThan(election!);
});

test('the suspect is a leader that misses its heartbeats, not the followers that start the elections', async () => {
  const suspect = cluster.members[1]!;
  const checkPausedLeader = (): Promise<CheckReport> =>
    runCheckAround(async () => {
      for (let round = 0; round < 3; round++) {
        await transferLeadership(suspect);
        suspect.pause();
        await delay(ELECTION_TRIGGER_MS);
        suspect.resume();
        await delay(300);
      }
    });
  const namesProcess = ({ findings: [first] }: CheckReport): boolean =>
    first?.evidence?.[0]?.startsWith(`the suspect is ${suspect.name}: etcd stalls repeatedly`) === true;
  let report = await checkPausedLeader();
  // A leader that is deposed during a pause sometimes counts no late heartbeat. Then only its late responses show,
  // which resembles a slow network. On a busy host other members are late too, and are correctly named.
  for (let again = 0; again < 5 && !namesProcess(report); again++) report = await checkPausedLeader();
  const [finding] = report.findings;
  expect(report.verdict).toBe('bad');
  expect(finding).toMatchObject({ code: 'leader-changes', subject: 'm2' });
  expect(finding?.evidence?.slice(0, 3)).toEqual([
    expect.stringMatching(/^the suspect is m2: etcd stalls repeatedly/),
    expect.stringMatching(/^heartbeats sent late as leader: m2 [1-9]/),
    expect.stringMatching(/^not the disk, which etcd's log blames: /),
  ]);
  expect(finding?.steps).toContainEqual(expect.objectContaining({ where: 'm2 (127.0.0.1)' }));
});

test.each(minorsUnderTest())('etcd %s exposes all series that the doctor compares', async (minor) => {
  await using single = await startCluster({ minor, members: 1 });
  const { config, context } = product({ directory, cluster: single });
  const { memory } = await runDoctor(
    config.clusters['main']!,
    { by: 'schedule', checks: [], memory: { figures: {}, learned: {} } },
    context(),
  );
  const [sample] = Object.values(memory.figures ?? {});
  const histogram = { buckets: expect.any(Array), count: expect.any(Number), sum: expect.any(Number) };
  const counter = expect.any(Number);
  expect(sample).toEqual({
    atMs: counter,
    busyMs: counter,
    openFiles: counter,
    maxFiles: counter,
    clockAheadMs: 0,
    startedSeconds: counter,
    quotaBytes: 2 * 1024 ** 3,
    leads: 1,
    leaderChanges: 1,
    lateHeartbeats: counter,
    cpuSeconds: counter,
    failedWrites: 0,
    waitingWrites: 0,
    slowReads: 0,
    failedReads: counter,
    slowApplies: counter,
    fsync: histogram,
    commit: histogram,
    roundTrips: {},
    disconnects: {},
  });
});
