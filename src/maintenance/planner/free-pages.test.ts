import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { violatedInvariants } from '../../../test/support/maintenance/planner-invariants.ts';
import { actionText, clusterOf, MIB, MINUTE_MS, POLICY, ROUTINE, stepsOf } from '../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST, NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { obstaclesOf } from '../obstacles.ts';
import { FileGrowthTracker } from './forecast.ts';
import { plan } from './plan.ts';
import { noticesOf } from './quota/notices.ts';
import type { ClusterState } from './types.ts';

const QUOTA = 2048 * MIB;
const DEFRAG = 'defrag 1a leading';
const ofQuota = (percent: number): number => Math.round((percent / 100) * QUOTA);

/** Sizes are percentages of the quota. */
function single(file: number, inUse: number, live: number, changes: Partial<ClusterState> = {}, voters = 1): ClusterState {
  return clusterOf(voters, {
    each: () => ({ dbSize: ofQuota(file), dbSizeInUse: ofQuota(inUse) }),
    live: { keys: 1000, bytes: ofQuota(live), storedBytes: ofQuota(live), whole: true },
    leases: { shortestTtlMs: undefined },
    compactRevision: 1000n,
    ...changes,
  });
}

function cutBefore(minutes: number): Partial<ClusterState> {
  const atMs = NOW_MS - minutes * MINUTE_MS;
  return { past: { ...EMPTY_PAST, cut: { atMs, isEarly: true, earlyMs: atMs, revision: 1000n, step: 0, headRevision: 5000n } } };
}

const actionOf = (state: ClusterState, policy = POLICY) => actionText(plan(state, policy, ROUTINE));

describe('keeping free pages never leads to NOSPACE', () => {
  const defrag = { atMs: NOW_MS - MINUTE_MS, tookMs: 1, beforeBytes: 1, afterBytes: 1, inUseBytes: 1 };
  const obstacles = { kubernetes: true, past: { ...EMPTY_PAST, defrags: { '1a': defrag } } };

  test.each([
    ['has reached the quota', single(100, 70, 5, obstacles)],
    ['has no room for one large write', single(99.95, 70, 5, obstacles)],
    ['has no room for one large write, and has more than quotaShare in use', single(99.95, 85, 80, obstacles)],
    ['reaches the quota within a minute', single(90, 60, 5, { ...obstacles, fileBytesPerSecond: 4 * MIB })],
  ])('a file that %s is defragmented, despite the cooldown and a long pause', (_, state) => {
    expect(actionOf(state)).toBe(DEFRAG);
  });

  test('under a timer, an almost full file must have room for all writes until the next run', () => {
    const growth = (percent: number) => ({
      bytesPerSecond: ofQuota(percent) / 600,
      horizonMs: 600_000,
      addedBytes: 1,
      sinceLastRunMs: 600_000,
    });
    expect(actionOf(single(96, 70, 5, { growth: growth(5) }))).toBe(DEFRAG);
    expect(actionOf(single(96, 70, 5, { growth: growth(3) }))).toBeUndefined();
  });

  test('of two voters, only the one that cannot wait is paused beyond the limit', () => {
    const state = single(85, 70, 70, { kubernetes: true }, 2);
    const members = state.members.map((member) => (member.id === '2a' ? { ...member, dbSize: QUOTA - MIB } : member));
    expect(stepsOf(plan({ ...state, members }, POLICY, ROUTINE))).toEqual(['defrag 2a']);
  });

  test('whatever share of the writes the free pages cannot take, the daemon defragments in time, and only if the file grows', () => {
    const PROBE_SECONDS = 5;
    const JOB_START_SECONDS = 5;
    const stories = fc.record({
      file: fc.integer({ min: 81, max: 96 }),
      fillSeconds: fc.integer({ min: 400, max: 1_500 }),
      unplaced: fc.constantFrom(0, 0.1, 0.5, 1),
    });
    fc.assert(
      fc.property(stories, ({ file, fillSeconds, unplaced }) => {
        const tracker = new FileGrowthTracker();
        const percentPerSecond = 100 / fillSeconds;
        let [size, inUse] = [file, 60];
        for (let second = 0; second < fillSeconds; second += PROBE_SECONDS) {
          tracker.observe([{ id: '1a', dbSize: ofQuota(size), dbSizeInUse: ofQuota(inUse) }], second * 1000);
          const state = single(size, inUse, 5, { kubernetes: true, fileBytesPerSecond: tracker.bytesPerSecond });
          const { action } = plan(state, POLICY, ROUTINE);
          if (action !== undefined) {
            expect(violatedInvariants({ state, policy: POLICY, request: ROUTINE, action })).toEqual([]);
            expect(size + JOB_START_SECONDS * unplaced * percentPerSecond).toBeLessThan(100);
            expect(unplaced).toBeGreaterThan(0);
            return;
          }
          inUse = inUse > 70 ? 60 : inUse + PROBE_SECONDS * percentPerSecond;
          size += PROBE_SECONDS * unplaced * percentPerSecond;
          expect(size).toBeLessThan(100);
        }
      }),
      { seed: 20_261_230, numRuns: 15 },
    );
  });
});

test('a file that is a little ahead of the bytes in use is left to the cuts, until seconds are left', () => {
  const growing = { kubernetes: true, fileBytesPerSecond: ofQuota(0.55) };
  expect(actionOf(single(84, 66, 5, growing))).toBeUndefined();
  expect(actionOf(single(96, 78, 5, growing))).toBe(DEFRAG);
});

test('for random files of one or two voters, no pause violates an invariant', () => {
  const cases = fc.record({
    voters: fc.constantFrom(1, 2),
    file: fc.oneof(fc.integer({ min: 70, max: 101 }), fc.constant(99.95)),
    inUseShare: fc.constantFrom(0.01, 0.1, 0.5, 0.7),
    liveShare: fc.constantFrom(0.1, 0.5, 1),
    kubernetes: fc.boolean(),
    leases: fc.constantFrom(undefined, { shortestTtlMs: undefined }, { shortestTtlMs: 5_000 }, { shortestTtlMs: 30_000 }),
    fileBytesPerSecond: fc.constantFrom(undefined, 0, MIB),
  });
  let pauses = 0;
  fc.assert(
    fc.property(cases, ({ voters, file, inUseShare, liveShare, ...changes }) => {
      const state = single(file, file * inUseShare, file * inUseShare * liveShare, changes, voters);
      const { action } = plan(state, POLICY, ROUTINE);
      if (action === undefined) return;
      pauses += 1;
      expect(violatedInvariants({ state, policy: POLICY, request: ROUTINE, action })).toEqual([]);
    }),
    { seed: 20_261_230, numRuns: 200 },
  );
  expect(pauses).toBeGreaterThan(25);
});

describe('with one or two voters, near the quota', () => {
  test.each([
    ['after a cut', single(97, 70, 5, cutBefore(1))],
    ['after a cut that left little history', single(97, 10, 5, cutBefore(1))],
    ['after a cut, if the live data cannot be counted', single(97, 70, 5, { ...cutBefore(30), live: undefined })],
    ["after the API server's own compaction, although half of the file is free", single(88, 44, 5, { kubernetes: true })],
    ['with two voters', single(97, 70, 5, {}, 2)],
  ])('a file that history refills is skipped without an alert or a notice: %s', (_, state) => {
    const result = plan(state, POLICY, ROUTINE);
    expect([result.action, result.complete, obstaclesOf(result), noticesOf(state, state, POLICY)]).toEqual([undefined, true, [], []]);
    expect(result.refusals[0]?.message).toMatch(/but new history will reuse its .*iB of free pages/);
  });

  test.each([
    ['keys were deleted', single(90, 11, 10)],
    ['the writer has stopped since a deep cut', single(90, 10, 5, cutBefore(30))],
    ['half-empty pages only look like history', single(90, 50, 25, { compactRevision: 4999n })],
    ['nothing is known about its history', single(90, 40, 5, { live: undefined })],
    ['it takes 99 % of the quota', single(99.2, 70, 5)],
  ])('a file is defragmented if %s', (_, state) => {
    expect(actionOf(state)).toBe(DEFRAG);
  });

  test.each([{ allowSingleMember: true }, { compaction: 'off' } as const])('no file keeps its free pages with %o', (options) => {
    expect(actionOf(single(97, 70, 5), { ...POLICY, ...options })).toBe(DEFRAG);
  });

  test('a file above an assumed quota does not count as out of room', () => {
    const quota = { bytes: QUOTA, source: 'default' } as const;
    const state = clusterOf(1, { each: () => ({ quota, dbSize: 2 * QUOTA, dbSizeInUse: 1.5 * QUOTA }), kubernetes: true });
    expect(actionOf(state)).toBeUndefined();
  });
});

test.each([
  ['counts if the free pages were enough', [1800, 1400], [1810, 1420], 1],
  ['does not count if they ran out', [1800, 1790], [1810, 1810], 0],
  ['does not count if they may have run out before a compaction', [1800, 1600], [1900, 1400], 0],
])('the growth of a file %s', (_, before, after, mibPerSecond) => {
  const tracker = new FileGrowthTracker();
  for (const [index, [file, inUse]] of [before, after].entries())
    tracker.observe([{ id: '1a', dbSize: file! * MIB, dbSizeInUse: inUse! * MIB }], index * 10_000);
  expect(tracker.bytesPerSecond).toBe(mibPerSecond * MIB);
});
