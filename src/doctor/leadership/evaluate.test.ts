/** The measurements come from three etcd 3.6 members whose processes, disks and connections were deliberately disrupted. */
import { describe, expect, test } from 'vitest';
import type { MetricsSample } from '../metrics-sample.ts';
import type { Histogram } from './histogram.ts';
import { evaluateLeadership, type SamplePair } from './evaluate.ts';

const NOW_MS = 1_800_000_000_000;
const DAY_S = 86_400;

/** Builds a histogram with etcd's disk latency buckets. */
function took(...values: readonly (readonly [count: number, seconds: number])[]): Histogram {
  const upTo = Array.from({ length: 14 }, (_, index) => 0.001 * 2 ** index);
  const below = (limit: number): number => values.reduce((sum, [count, seconds]) => sum + (seconds <= limit ? count : 0), 0);
  return {
    count: below(Infinity),
    sum: values.reduce((sum, [count, seconds]) => sum + count * seconds, 0),
    buckets: upTo.map((limit) => [limit, below(limit)]),
  };
}

/** Evaluates what happened to the members between the samples. Before that, they ran for a day without problems. */
function evaluate(
  seconds: number,
  changes: readonly Partial<MetricsSample>[],
  context: Partial<Parameters<typeof evaluateLeadership>[1]> = {},
  before: Partial<MetricsSample> = {},
) {
  const readings = changes.map((change, index): SamplePair => {
    const first: MetricsSample = {
      atMs: NOW_MS - seconds * 1000,
      startedSeconds: NOW_MS / 1000 - DAY_S,
      leaderChanges: 1,
      lateHeartbeats: 0,
      busyMs: change.busyMs ?? 12,
      ...before,
    };
    const counters = (['leaderChanges', 'lateHeartbeats'] as const).map((name) => [name, (first[name] ?? 0) + (change[name] ?? 0)]);
    const after = { ...first, atMs: NOW_MS, ...change, ...Object.fromEntries(counters) };
    return { id: `a${index + 1}`, name: `m${index + 1}`, before: first, after };
  });
  return evaluateLeadership(readings, { by: 'operator', missing: [], current: undefined, ...context });
}

const QUICK = { fsync: took([330, 0.015]) };

describe('leaders that are paused for 2 s', () => {
  test('share the cause if all of them are late, and one interrupted fsync does not implicate the disk', () => {
    const late = { leaderChanges: 4, lateHeartbeats: 2 };
    const { findings } = evaluate(13.1, [
      { ...late, fsync: took([84, 0.02]), failedWrites: 1 },
      { ...late, fsync: took([66, 0.02], [1, 2]) },
      { ...late, fsync: took([84, 0.02]) },
    ]);
    expect(findings).toMatchObject([
      {
        code: 'leader-changes',
        subject: undefined,
        cause: 'process',
        measured: 'the leader changed 4 times in 13s: about 6.0s without writes, and 1 write failed',
      },
    ]);
    expect(findings[0]?.evidence).toEqual([
      'the suspect is not a single member, but something that m1, m2 and m3 share: on each of them, etcd stalls repeatedly, because it is paused or starved of CPU',
      'heartbeats sent late as leader: m1 2, m2 2 and m3 2',
      "not the disk, which etcd's log blames: 1 of 235 WAL fsyncs on m1, m2 and m3 took more than 100ms",
      'not the network: a heartbeat counts as late before it is sent',
      'do not raise the timings: that would only hide the pauses. The network needs no more than heartbeat-interval 100 and election-timeout 1000',
    ]);
  });

  test('are the suspect if only one of them is late, even if another member starts the elections', () => {
    const { findings } = evaluate(15.6, [
      { leaderChanges: 7, ...QUICK },
      { leaderChanges: 7, lateHeartbeats: 6, ...QUICK },
      { leaderChanges: 7, ...QUICK },
    ]);
    expect(findings).toMatchObject([{ code: 'leader-changes', subject: 'm2', cause: 'process', suspects: ['a2'] }]);
  });
});

test('neither a paused follower nor one that loses contact is a problem', () => {
  expect(evaluate(11.4, [{ fsync: took([148, 0.03], [4, 2]) }, QUICK, { lateHeartbeats: 2, ...QUICK }]).findings).toEqual([]);
  const { findings, recent } = evaluate(11.1, [{ lateHeartbeats: 4, ...QUICK }, { leaderChanges: 4, ...QUICK }, QUICK]);
  expect([findings, recent.count]).toEqual([[], 0]);
});

describe('a slow disk', () => {
  test('is detected before the leader loses leadership', () => {
    const { findings } = evaluate(7.3, [QUICK, { lateHeartbeats: 16, fsync: took([8, 0.4]) }, QUICK]);
    expect(findings).toMatchObject([
      { code: 'slow-disk', subject: 'm2', measured: '8 of 8 WAL fsyncs on m2 took more than 100ms', suspects: ['a2'] },
    ]);
  });

  test('is the suspect after an election, although this leader counted no late heartbeat', () => {
    const { findings } = evaluate(9.2, [
      { leaderChanges: 1, fsync: took([5, 0.008]) },
      { leaderChanges: 1, fsync: took([4, 1.5]) },
      { leaderChanges: 1, fsync: took([5, 0.008]) },
    ]);
    expect(findings).toMatchObject([{ code: 'leader-changes', subject: 'm2', cause: 'disk' }]);
    expect(findings[0]?.evidence?.at(-1)).toMatch(/^do not raise the timings: that would only hide the slow disk/);
  });

  test('is not blamed if the member gets 1% of a CPU, which makes its fsyncs appear slow', () => {
    const { findings } = evaluate(11.3, [QUICK, { lateHeartbeats: 30, fsync: took([4, 0.05], [20, 0.6]), busyMs: 1_300 }, QUICK]);
    expect(findings).toMatchObject([
      { code: 'starved-member', subject: 'm2', measured: 'm2 needed 1.3s to collect its metrics, the others at most 12ms' },
    ]);
  });
});

test('one slow response does not indicate CPU starvation', () => {
  const changed = { leaderChanges: 4, ...QUICK };
  expect(evaluate(11, [{ ...changed, busyMs: 410 }, { ...changed, busyMs: 234 }, changed]).findings).toMatchObject([{ cause: 'network' }]);
});

describe('the network', () => {
  const changed = { leaderChanges: 5, ...QUICK };

  test('is the remaining cause if all leaders were on time and all disks were fast', () => {
    const { findings } = evaluate(12.2, [changed, changed, changed]);
    expect(findings).toMatchObject([{ code: 'leader-changes', subject: undefined, cause: 'network' }]);
    expect(evaluate(12.2, [changed, changed], { missing: ['m3'] }).findings).toMatchObject([{ cause: 'unclear' }]);
  });

  test('gets timings to match if it is always slow', () => {
    const [slow, fast] = [took([30, 0.6]), took([30, 0.002])];
    const members = [
      { ...changed, roundTrips: { a2: slow, a3: fast } },
      { ...changed, roundTrips: { a1: slow, a3: slow } },
      { ...changed, roundTrips: { a1: fast, a2: slow } },
    ];
    const timings = { heartbeatMs: 600, electionMs: 6_000 };
    expect(evaluate(900, members).findings).toMatchObject([{ code: 'leader-changes', subject: 'm2', cause: 'network', timings }]);
    const quiet = members.map((one) => ({ ...one, leaderChanges: 0 }));
    expect(evaluate(900, quiet).findings).toMatchObject([{ code: 'slow-peers', subject: 'm2', timings }]);
    expect(evaluate(900, quiet, { current: timings }).findings).toEqual([]);
  });
});

describe('elections', () => {
  test('after a restart are expected, unless they continue', () => {
    const restarted = { startedSeconds: NOW_MS / 1000 - 60, ...QUICK };
    const others = { leaderChanges: 1, ...QUICK };
    expect(evaluate(900, [restarted, others, others]).findings).toEqual([]);
    const often = { leaderChanges: 9, ...QUICK };
    expect(evaluate(900, [restarted, often, often]).findings).toMatchObject([{ code: 'leader-changes', subject: 'm1', cause: 'restarts' }]);
  });

  test('are expected once, as when the leader is stopped or moved, but not twice within seconds', () => {
    const once = { leaderChanges: 1, ...QUICK };
    expect(evaluate(5.4, [once, once, once]).findings).toEqual([]);
    expect(evaluate(5.4, [once, once], { missing: ['m3'] }).findings).toEqual([]);
    const twice = { leaderChanges: 2, ...QUICK };
    expect(evaluate(5.4, [twice, twice, twice]).findings).toMatchObject([{ code: 'leader-changes' }]);
    expect(evaluate(5.4, [once, once, once], {}, { leaderChanges: 101 }).findings).toMatchObject([{ code: 'leader-changes' }]);
  });

  test('in the past are reported only in a manual run', () => {
    const past = { leaderChanges: 101, lateHeartbeats: 80 };
    expect(evaluate(5, [QUICK, QUICK, QUICK], {}, past).findings).toMatchObject([{ code: 'leader-changed' }]);
    expect(evaluate(900, [QUICK, QUICK, QUICK], { by: 'schedule' }, past).findings).toEqual([]);
    expect(evaluate(5, [QUICK, QUICK, QUICK], {}, { leaderChanges: 5 }).findings).toEqual([]);
  });

  test('are reported from four in 15 minutes, as in the alert', () => {
    const three = { leaderChanges: 3, ...QUICK };
    expect(evaluate(900, [three, three, three]).findings).toEqual([]);
    const four = { leaderChanges: 4, ...QUICK };
    expect(evaluate(900, [four, four, four]).findings).toMatchObject([{ code: 'leader-changes' }]);
  });
});

test('members without any series are evaluated without an error', () => {
  const bare = { atMs: NOW_MS };
  expect(
    evaluateLeadership([{ id: 'a1', name: 'm1', before: bare, after: bare }], { by: 'operator', missing: [], current: undefined }).findings,
  ).toEqual([]);
});
