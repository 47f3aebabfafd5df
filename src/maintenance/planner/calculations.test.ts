import { describe, expect, test } from 'vitest';
import { clusterOf, HOUR_MS, MIB, MINUTE_MS, POLICY } from '../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST, NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { crossedThresholds } from './thresholds.ts';
import { forecast, type SizeSample } from './forecast.ts';
import { compactTo } from './compaction-target.ts';
import { predictedPauseMs, rateOf, ratesToStore } from './defrag-rate.ts';
import type { PastDefrag } from './types.ts';
import { happenedWithin } from './view.ts';

describe('the defragmentation rate', () => {
  const defrag = (inUseBytes: number, tookMs: number): PastDefrag => ({
    atMs: 0,
    tookMs,
    beforeBytes: 2 * inUseBytes,
    afterBytes: inUseBytes,
    inUseBytes,
  });
  const past = (defrags: Record<string, PastDefrag>): typeof EMPTY_PAST => ({ ...EMPTY_PAST, defrags });

  test("is the member's own rate, if that is known", () => {
    expect(rateOf(past({ a: defrag(100e6, 1012), b: defrag(900e6, 1012) }), 'a')).toEqual({ bytesPerSecond: 100e6, learned: true });
  });

  test('is the median of recent rates, so that one slow copy does not distort it', () => {
    let last: PastDefrag | undefined;
    for (const tookMs of [1012, 1012, 10_012, 1012, 1112, 912, 812]) {
      const next = defrag(100e6, tookMs);
      last = { ...next, rates: ratesToStore(next, last) };
    }
    expect(last!.rates).toHaveLength(5);
    expect(rateOf(past({ a: last! }), 'a')).toEqual({ bytesPerSecond: 100e6, learned: true });
    const small = defrag(1 * MIB, 5000);
    expect(ratesToStore(small, last)).toEqual(last!.rates);
    expect(ratesToStore(small, undefined)).toEqual([]);
    expect(rateOf(past({ a: { ...small, rates: [] } }), 'a').learned).toBe(false);
  });

  test('is otherwise the median of the other members, and the slower of two', () => {
    const others = { b: defrag(300e6, 1012), c: defrag(100e6, 1012), d: defrag(900e6, 1012) };
    expect(rateOf(past(others), 'a').bytesPerSecond).toBe(300e6);
    expect(rateOf(past({ b: others.b, c: others.c }), 'a').bytesPerSecond).toBe(100e6);
  });

  test('is not learned from small copies, or from one that took no time', () => {
    expect(rateOf(past({ a: defrag(1 * MIB, 100), b: defrag(100e6, 12) }), 'a')).toEqual({ bytesPerSecond: 200e6, learned: false });
    expect(rateOf(EMPTY_PAST, 'a').learned).toBe(false);
  });

  test('predicts the pause from the bytes in use', () => {
    expect(predictedPauseMs({ dbSize: 300e6, dbSizeInUse: 300e6, rate: { bytesPerSecond: 200e6, learned: false } })).toBe(1512);
  });

  test('excludes the fixed overhead of each defragmentation', () => {
    // Measured on 3.6.16: 1 MiB in 12 to 20 ms.
    const { bytesPerSecond } = rateOf(EMPTY_PAST, 'a');
    expect(predictedPauseMs({ dbSize: 1 * MIB, dbSizeInUse: 1 * MIB, rate: { bytesPerSecond, learned: false } })).toBeGreaterThanOrEqual(
      15,
    );
    expect(predictedPauseMs({ dbSize: 0, dbSizeInUse: 0, rate: { bytesPerSecond, learned: false } })).toBeGreaterThan(0);
    // Twice the bytes take twice the time.
    for (const inUseBytes of [8 * MIB, 64 * MIB, 4096 * MIB]) {
      const tookMs = 12 + (inUseBytes / 190e6) * 1000;
      const rate = rateOf(past({ a: defrag(inUseBytes, tookMs) }), 'a');
      expect(predictedPauseMs({ dbSize: inUseBytes, dbSizeInUse: inUseBytes, rate })).toBe(Math.ceil(tookMs));
    }
  });
});

describe('the kept history', () => {
  const state = clusterOf(3, { revision: 50_000n, compactRevision: 1000n });
  const mark = (minutesAgo: number, revision: bigint): { timeMs: number; revision: bigint } => ({
    timeMs: NOW_MS - minutesAgo * MINUTE_MS,
    revision,
  });

  test('by revisions: this number below the newest one', () => {
    expect(compactTo({ revisions: 10_000 }, state)).toEqual({ revision: 40_000n });
  });

  test('always includes the newest revision', () => {
    expect(compactTo({ revisions: 0 }, state)).toEqual({ revision: 49_999n });
    expect(compactTo({ ms: 0 }, { ...state, marks: [mark(0, 50_000n)] })).toEqual({ revision: 49_999n });
  });

  test('by time: everything after the newest mark that is old enough', () => {
    const marks = [mark(90, 10_000n), mark(61, 20_000n), mark(59, 21_000n), mark(1, 49_000n)];
    expect(compactTo({ ms: HOUR_MS }, { ...state, marks })).toEqual({ revision: 20_000n });
  });

  test('by time: is longer, never shorter, after a clock jump', () => {
    // The clock was two hours behind.
    expect(
      compactTo({ ms: HOUR_MS }, { ...state, marks: [mark(90, 10_000n), mark(80, 48_000n), mark(50, 12_000n), mark(40, 13_000n)] }),
    ).toEqual({ revision: 12_000n });
  });

  test('by time: ignores marks from before a restore', () => {
    expect(compactTo({ ms: HOUR_MS }, { ...state, marks: [mark(90, 10_000n), mark(80, 90_000n)] })).toEqual({ revision: 10_000n });
  });

  test('by time: is refused with a hint if no known time is old enough', () => {
    expect(compactTo({ ms: HOUR_MS }, state)).toMatchObject({
      rule: 'no-time-known',
      message: expect.stringContaining('has not observed this cluster'),
      hint: expect.stringContaining('--keep'),
    });
    expect(compactTo({ ms: HOUR_MS }, { ...state, marks: [mark(30, 40_000n)] })).toMatchObject({
      rule: 'no-time-known',
      message: expect.stringContaining('30m'),
    });
  });

  test('is all history if none is older', () => {
    expect(compactTo({ revisions: 50_000 }, state)).toMatchObject({ rule: 'keeps-everything' });
    expect(compactTo({ revisions: 49_000 }, state)).toMatchObject({ rule: 'keeps-everything' });
    expect(compactTo({ revisions: 49_000 }, { ...state, compactRevision: undefined })).toEqual({ revision: 1000n });
  });

  test('extends back to the end of the change log, except during NOSPACE recovery', () => {
    const recording = { ...state, recorded: 30_000n };
    expect(compactTo({ revisions: 10_000 }, recording)).toEqual({ revision: 30_000n });
    expect(compactTo({ revisions: 30_000 }, recording)).toEqual({ revision: 20_000n });
    expect(compactTo({ revisions: 10_000 }, { ...state, recorded: 0n })).toMatchObject({
      rule: 'keeps-everything',
      message: expect.stringContaining('not in the change log yet'),
    });
    const alarms = [{ type: 'NOSPACE', memberId: '1a' }] as const;
    expect(compactTo({ revisions: 10_000 }, { ...recording, alarms })).toEqual({ revision: 40_000n });
  });
});

describe('the forecast', () => {
  /** Builds one sample every ten minutes, up to now. */
  const samples = (count: number, of: (index: number) => Omit<SizeSample, 'timeMs'>): SizeSample[] =>
    Array.from({ length: count }, (_, index) => ({ timeMs: NOW_MS - (count - 1 - index) * 10 * MINUTE_MS, ...of(index) }));

  test("predicts when the file reaches the quota, from the last day's growth", () => {
    const found = forecast(
      samples(13, (index) => ({ dbSize: (100 + index) * MIB })),
      142 * MIB,
      NOW_MS,
    );
    expect(found).toEqual({ bytesPerDay: 144 * MIB, reachedMs: NOW_MS + 5 * HOUR_MS, spanMs: 2 * HOUR_MS });
  });

  test('uses the bytes in use if they reach the quota earlier', () => {
    const found = forecast(
      samples(13, (index) => ({ dbSize: 120 * MIB, dbSizeInUse: (100 + index) * MIB })),
      142 * MIB,
      NOW_MS,
    );
    expect(found).toMatchObject({ reachedMs: NOW_MS + 5 * HOUR_MS });
  });

  test('starts over after a defragmentation', () => {
    const sizes = samples(20, (index) => ({ dbSize: index < 8 ? (500 + 9 * index) * MIB : (100 + index) * MIB }));
    expect(forecast(sizes, 1000 * MIB, NOW_MS)?.bytesPerDay).toBe(144 * MIB);
    expect(
      forecast(
        samples(20, (index) => ({ dbSize: index < 17 ? 500 * MIB : 100 * MIB })),
        1000 * MIB,
        NOW_MS,
      ),
    ).toBeUndefined();
  });

  test('ignores compactions, outliers, and the order of the samples', () => {
    const sizes = samples(100, (index) => ({
      dbSize: 900 * MIB,
      dbSizeInUse: (100 + index + (index === 50 ? 700 : 5 * (index % 6))) * MIB,
    })).reverse();
    const found = forecast(sizes, 1000 * MIB, NOW_MS)!;
    expect(found.bytesPerDay / MIB).toBeGreaterThan(130);
    expect(found.bytesPerDay / MIB).toBeLessThan(158);
  });

  test('needs enough samples, over enough time, neither old nor from the future', () => {
    const growing = (index: number): Omit<SizeSample, 'timeMs'> => ({ dbSize: index * MIB });
    expect(forecast([], 100, NOW_MS)).toBeUndefined();
    expect(forecast(samples(5, growing), 100, NOW_MS)).toBeUndefined();
    expect(forecast(samples(6, growing), 100, NOW_MS)).toBeUndefined();
    expect(forecast(samples(20, growing), 100, NOW_MS + 48 * HOUR_MS)).toBeUndefined();
    expect(forecast(samples(20, growing), 100, NOW_MS - 4 * HOUR_MS)).toBeUndefined();
  });

  test('has no time without a quota or growth, and the current time if the quota is reached', () => {
    const steady = samples(13, () => ({ dbSize: 100 * MIB }));
    expect(forecast(steady, 200 * MIB, NOW_MS)).toEqual({ bytesPerDay: 0, reachedMs: undefined, spanMs: 2 * HOUR_MS });
    expect(
      forecast(
        samples(13, (index) => ({ dbSize: (100 + index) * MIB })),
        undefined,
        NOW_MS,
      ),
    ).toMatchObject({ bytesPerDay: 144 * MIB, reachedMs: undefined });
    expect(
      forecast(
        samples(13, (index) => ({ dbSize: 1000 + index })),
        1e12,
        NOW_MS,
      )?.reachedMs,
    ).toBeUndefined();
    expect(forecast(steady, 100 * MIB, NOW_MS)?.reachedMs).toBe(NOW_MS);
  });

  test('is fast with many samples, and can use a different time span', () => {
    const many = Array.from({ length: 3000 }, (_, index) => ({ timeMs: NOW_MS - index * MINUTE_MS, dbSize: (5000 - index) * MIB }));
    expect(forecast(many, 1e12, NOW_MS, 50 * HOUR_MS)).toMatchObject({ bytesPerDay: 1440 * MIB, spanMs: 2999 * MINUTE_MS });
  });
});

describe('crossed thresholds', () => {
  const member = (
    name: string,
    dbSize: number,
    dbSizeInUse: number,
    quotaBytes: number | undefined = 1000,
  ): Parameters<typeof crossedThresholds>[0][number] => ({
    id: name,
    name,
    voter: true,
    dbSize: dbSize * MIB,
    dbSizeInUse: dbSizeInUse * MIB,
    quotaBytes: quotaBytes === undefined ? undefined : quotaBytes * MIB,
  });

  test('are empty for an unfragmented cluster', () => {
    expect(crossedThresholds([member('m1', 320, 300), member('m2', 320, 300, undefined)], [], POLICY)).toEqual([]);
  });

  test('start with NOSPACE, then list each member by ID', () => {
    const members = [member('m3', 850, 100), member('m2', 500, 200, undefined), member('m1', 500, 200)];
    const found = crossedThresholds(members, [{ type: 'NOSPACE', memberId: 'x' }], POLICY);
    expect(found.map(({ what, member: name }) => [what, name])).toEqual([
      ['no-space', undefined],
      ['too-free', 'm1'],
      ['too-free', 'm2'],
      ['near-quota', 'm3'],
    ]);
  });

  test('need minGain only near the quota', () => {
    const found = crossedThresholds([member('m1', 20, 5), member('m2', 850, 835)], [], { ...POLICY, minFree: 4 * MIB });
    expect(found).toMatchObject([{ what: 'too-free', member: 'm1' }]);
  });

  test('ignore members without a gain, and learners', () => {
    expect(
      crossedThresholds(
        [member('m1', 990, 980), { ...member('m2', 900, 100), voter: false }],
        [{ type: 'CORRUPT', memberId: '0' }],
        POLICY,
      ),
    ).toEqual([]);
  });
});

test('a timestamp in the future delays the next step by no more than the usual interval', () => {
  expect(happenedWithin(NOW_MS - 100, 1000, NOW_MS)).toBe(true);
  expect(happenedWithin(NOW_MS + 100, 1000, NOW_MS)).toBe(true);
  expect(happenedWithin(NOW_MS - 1000, 1000, NOW_MS)).toBe(false);
  expect(happenedWithin(NOW_MS + 86_400_000, 1000, NOW_MS)).toBe(false);
});

test('the prediction follows the pause, and starts over when a member stops or starts blocking', () => {
  const blocking = { atMs: 1, tookMs: 40_012, beforeBytes: 8e9, afterBytes: 4e9, inUseBytes: 4e9, rates: [1e8, 1e8, 1e8] };
  const measured = { ...blocking, atMs: 2, tookMs: 90_000, pausedMs: 212 };
  const background = { ...measured, rates: ratesToStore(measured, blocking) };
  const past = { compaction: undefined, defrags: { '1a': background }, disarmedMs: undefined, failure: undefined };
  expect([rateOf(past, '1a').bytesPerSecond, rateOf(past, '2a').learned]).toEqual([2e10, false]);
  expect(ratesToStore({ ...background, pausedMs: 412 }, background)).toEqual([1e10, 2e10]);
  expect(ratesToStore({ ...blocking, pausedMs: 40_012 }, background)).toEqual([1e8]);
});
