import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { simulate, type Story } from '../../../../test/support/maintenance/growing-cluster.ts';

const SOAK = process.env['PLANNER_RUNS'];
const RUNS = SOAK === undefined ? { seed: 20_261_229, numRuns: 60 } : { numRuns: Number(SOAK) };

const percent = (min: number, max: number) => fc.integer({ min, max }).map((value) => value / 100);
const surroundings = fc.record({
  revisions: fc.constantFrom(50, 5_000, 2_000_000),
  valueBytes: fc.constantFrom(300, 20_000, 1_500_000),
  compactor: fc.constantFrom(undefined, 'kubernetes', 'etcd'),
  trouble: fc.constantFrom(undefined, 'down', 'partitioned'),
  liveRevisions: fc.constantFrom(0, 30_000),
});
const PLAIN = { live: 0.01, history: 0.01, revisions: 5_000, valueBytes: 20_000 };
const codesOf = (story: Story) => simulate(story).notices.map(({ code }) => code);

describe('with a daemon', () => {
  const loads = fc.record({
    live: percent(0, 50),
    used: percent(0, 60),
    fillSeconds: fc.oneof(fc.constant(120), fc.integer({ min: 120, max: 1_500 })),
    quietSeconds: fc.constantFrom(0, 47, 400),
    busySeconds: fc.integer({ min: 20, max: 300 }),
  });

  test('steady and bursty writers are never refused, and history is cut only near the quota, and not by much', () => {
    let cutCount = 0;
    fc.assert(
      fc.property(surroundings, loads, (given, { live, used, fillSeconds, quietSeconds, busySeconds }) => {
        const load = (second: number) => ({ history: second % (quietSeconds + busySeconds) < quietSeconds ? 0 : 1 / fillSeconds });
        const { refusedSeconds, cuts, notices } = simulate({ ...given, live, history: used * (1 - live), load, seconds: 1_500 });
        expect(refusedSeconds).toBe(0);
        // Some 35 seconds of writes, and a few large values, must stay free.
        const fits = Math.min(0.8, 0.9 - 36 / fillSeconds);
        for (const { inUse, kept, keptRevisions } of cuts) {
          expect(inUse).toBeGreaterThanOrEqual(fits);
          // If the oldest revisions are the largest, a small cut frees more than it has to.
          if (given.compactor === undefined) expect(Math.max(kept / (fits - live), keptRevisions)).toBeGreaterThan(0.4);
        }
        expect(notices.filter(({ code }) => code === 'history-cut').length).toBe(Math.min(1, cuts.length));
        cutCount += cuts.length;
      }),
      RUNS,
    );
    expect(cutCount).toBeGreaterThan(100);
  });

  test('a steady writer keeps at least four fifths of the history that fits', () => {
    fc.assert(
      fc.property(percent(0, 85), fc.integer({ min: 900, max: 3_000 }), (live, fillSeconds) => {
        const story = { ...PLAIN, live, history: 0, revisions: 1, load: () => ({ history: 1 / fillSeconds }), seconds: 2 * fillSeconds };
        const { refusedSeconds, cuts } = simulate(story);
        expect(refusedSeconds).toBe(0);
        expect(Math.min(...cuts.map(({ kept }) => kept))).toBeGreaterThan(0.8 * Math.max(0.8 - live, (1 - live) / 2));
      }),
      { ...RUNS, numRuns: Math.ceil(RUNS.numRuns / 4) },
    );
  });

  test('a writer that would fill the quota in 30 s is never refused, whenever it starts', () => {
    fc.assert(
      fc.property(surroundings, percent(0, 20), percent(0, 50), fc.integer({ min: 1, max: 40 }), (given, live, history, quietSeconds) => {
        const load = (second: number) => ({ history: second < quietSeconds ? 0 : 1 / 30 });
        expect(simulate({ ...given, live, history, load, seconds: 200 }).refusedSeconds).toBe(0);
      }),
      RUNS,
    );
  });

  test('if a step scans millions of keys, no write is refused, and a cut takes one step or two', () => {
    const keys = fc.constantFrom(400_000, 1_000_000, 2_000_000);
    fc.assert(
      fc.property(surroundings, keys, percent(20, 45), percent(0, 15), (given, count, live, history) => {
        const story = { ...given, keys: count, live, history, load: () => ({ history: 1 / 240 }), seconds: 900 };
        const { refusedSeconds, cuts } = simulate(story);
        expect(refusedSeconds).toBe(0);
        expect(cuts[0]!.steps).toBeLessThanOrEqual(2);
      }),
      RUNS,
    );
  });

  test('free pages that are too scattered for new values do not count as room', () => {
    fc.assert(
      fc.property(surroundings, percent(5, 25), (given, scattered) => {
        const story = { ...given, live: 0.1, history: 0.1, scattered, load: () => ({ history: 1 / 180 }), seconds: 600 };
        expect(simulate(story).refusedSeconds).toBe(0);
      }),
      { ...RUNS, numRuns: Math.ceil(RUNS.numRuns / 4) },
    );
  });

  test('a member that frees nothing costs no more history than the others need', () => {
    const story = { ...PLAIN, history: 0.7, load: () => ({ history: 1 / 600 }), seconds: 150 };
    const { cuts } = simulate({ ...story, trouble: 'holds-pages' });
    expect(cuts.length).toBeGreaterThan(0);
    expect(Math.min(...cuts.map(({ kept }) => kept))).toBeGreaterThan(0.65);
  });

  test('Kubernetes is left alone if its own compaction is in time', () => {
    const story = { ...PLAIN, load: () => ({ history: 0.83 / 600 }), seconds: 3_000 };
    expect(simulate({ ...story, compactor: 'kubernetes' })).toMatchObject({ refusedSeconds: 0, cuts: [] });
  });
});

describe('with a timer', () => {
  test('no write is refused if the growth of one interval fits, and the rest of the room keeps history', () => {
    fc.assert(
      fc.property(surroundings, percent(0, 30), percent(5, 45), fc.constantFrom(60, 600), (given, live, perRun, timerSeconds) => {
        const load = () => ({ history: perRun / timerSeconds });
        const story = { ...given, live, history: 0, revisions: 1, load, timerSeconds, seconds: 25 * timerSeconds };
        const { refusedSeconds, cuts, notices } = simulate(story);
        expect(refusedSeconds).toBe(0);
        const fits = Math.min(0.8 - live, 0.93 * (1 - live) - 1.3 * perRun);
        if (given.compactor === undefined) for (const { kept } of cuts) expect(kept).toBeGreaterThan(0.4 * fits);
        expect(notices.map(({ code }) => code)).not.toContain('runs-too-rarely');
      }),
      RUNS,
    );
  });

  test('a run says so if one interval nearly fills the quota', () => {
    expect(codesOf({ ...PLAIN, load: () => ({ history: 0.9 / 600 }), timerSeconds: 600, seconds: 700 })).toContain('runs-too-rarely');
  });
});

test.each([{}, { timerSeconds: 100 }])('growing live data costs no history, and is reported early (%o)', (keeper) => {
  const { cuts, notices } = simulate({ ...PLAIN, ...keeper, load: () => ({ live: 1 / 1_000 }), seconds: 970 });
  expect(cuts).toEqual([]);
  expect(notices[0]).toMatchObject({ code: 'live-data-grows', message: expect.stringMatching(/writes in [678]m.*top writer is hoarder/) });
});
