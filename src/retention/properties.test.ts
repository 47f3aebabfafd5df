import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { applyRetention, expendableBackups, guardsAgainst, wantedBackups } from './apply.ts';
import type { RetentionInput, RetentionVerdict } from './types.ts';

const HOUR_MS = 3_600_000;
const NOW = Date.parse('2026-11-22T12:00:00Z');
const GENERATIONS = ['one', 'two', 'three'];

const count = fc.oneof({ weight: 2, arbitrary: fc.constant(0) }, { weight: 1, arbitrary: fc.integer({ min: 1, max: 5 }) });

const policies = fc.record({
  keepLast: count,
  keepHourly: count,
  keepDaily: count,
  keepWeekly: count,
  keepMonthly: count,
  keepYearly: count,
  keepWithinMs: count.map((hours) => hours * 24 * HOUR_MS),
  timeZone: fc.constantFrom('UTC', 'Europe/Berlin', 'America/St_Johns', 'Asia/Kathmandu'),
  maxRemovals: fc.constantFrom(0, 1, 3, 1000),
});

/** Generates up to forty backups in any order, hours to years apart, some damaged and some future-dated. */
const inputs: fc.Arbitrary<RetentionInput> = fc
  .record({
    backups: fc.array(
      fc.record({
        hoursAgo: fc.oneof(fc.integer({ min: -20, max: 200 }), fc.integer({ min: 0, max: 30_000 })),
        generationId: fc.constantFrom(...GENERATIONS, 'unknown'),
        verified: fc.boolean(),
        suspect: fc.constantFrom(false, false, false, true),
        pinned: fc.constantFrom(false, false, false, false, true),
      }),
      { maxLength: 40 },
    ),
    policy: policies,
    generations: fc.tuple(
      ...GENERATIONS.map((id) =>
        fc.record({
          id: fc.constant(id),
          state: fc.constantFrom('active', 'unaccepted'),
          isReleased: fc.boolean(),
          isOrderKnown: fc.constant(true),
        }),
      ),
    ),
  })
  .map(({ backups, policy, generations }) => ({
    backups: backups.map(({ hoursAgo, generationId, verified, suspect }, index) => ({
      id: `b${index}`,
      timeMs: NOW - hoursAgo * HOUR_MS,
      generationId,
      verified,
      suspect,
    })),
    pins: backups.flatMap(({ pinned }, index) => (pinned ? [{ id: `b${index}`, reason: 'held' }] : [])),
    policy,
    nowMs: NOW,
    generations,
  }));

function idsOf(verdicts: readonly RetentionVerdict[], action: RetentionVerdict['action']): Set<string> {
  return new Set(verdicts.filter((each) => each.action === action).map(({ id }) => id));
}

function holds(
  property: (input: RetentionInput, kept: Set<string>, removed: Set<string>, verdicts: readonly RetentionVerdict[]) => void,
): void {
  fc.assert(
    fc.property(inputs, (input) => {
      const verdicts = applyRetention(input);
      property(input, idsOf(verdicts, 'keep'), idsOf(verdicts, 'remove'), verdicts);
    }),
    { numRuns: 200 },
  );
}

const isGood = ({ verified, suspect }: RetentionInput['backups'][number]): boolean => verified && !suspect;

describe('for all backups and policies', () => {
  test('each backup gets exactly one verdict, with at least one reason, none of them empty', () => {
    holds((input, _, __, verdicts) => {
      expect(verdicts.map(({ id }) => id).sort()).toEqual(input.backups.map(({ id }) => id).sort());
      for (const { reasons } of verdicts) expect(reasons.length > 0 && reasons.every((reason) => reason.length > 0)).toBe(true);
    });
  });

  test('verdicts do not depend on the order of the input', () => {
    holds((input, _, __, verdicts) => expect(applyRetention({ ...input, backups: [...input.backups].reverse() })).toEqual(verdicts));
  });

  test('the last verified backup is kept', () => {
    holds(({ backups }, kept) => {
      const good = backups.filter((each) => isGood(each) && each.timeMs <= NOW);
      if (good.length > 0) expect(good.some(({ id }) => kept.has(id))).toBe(true);
      const newest = Math.max(...good.map(({ timeMs }) => timeMs));
      if (good.length > 0) expect(good.filter(({ timeMs }) => timeMs === newest).some(({ id }) => kept.has(id))).toBe(true);
    });
  });

  test('the newest backup that is not suspect is kept', () => {
    holds((input) => {
      const after = [1, 2, 3].map((hours) => ({
        id: `s${hours}`,
        timeMs: NOW - hours,
        generationId: GENERATIONS.at(-1)!,
        verified: true,
        suspect: true,
      }));
      const kept = idsOf(applyRetention({ ...input, backups: [...input.backups, ...after] }), 'keep');
      const good = input.backups.filter((each) => isGood(each) && each.timeMs <= NOW && each.generationId !== 'unknown');
      const newest = Math.max(...good.map(({ timeMs }) => timeMs));
      if (good.length > 0) expect(good.filter(({ timeMs }) => timeMs === newest).some(({ id }) => kept.has(id))).toBe(true);
    });
  });

  test('a backup is removed only if a newer verified backup is kept', () => {
    holds(({ backups }, kept, removed) => {
      for (const gone of backups.filter(({ id }) => removed.has(id))) {
        expect(backups.some((each) => kept.has(each.id) && isGood(each) && each.timeMs >= gone.timeMs && each.timeMs <= NOW)).toBe(true);
      }
    });
  });

  test('pinned and future-dated backups are kept', () => {
    holds(({ backups, pins }, kept) => {
      for (const { id } of pins) expect(kept.has(id)).toBe(true);
      for (const { id } of backups.filter(({ timeMs }) => timeMs > NOW)) expect(kept.has(id)).toBe(true);
    });
  });

  test('nothing is removed before an unaccepted generation, or from an unknown generation', () => {
    holds(({ backups, generations }, kept) => {
      const lastClosed = generations.findLastIndex(({ state }) => state === 'unaccepted');
      const protectedIds = new Set(generations.slice(0, Math.max(0, lastClosed)).map(({ id }) => id));
      for (const { id } of backups.filter(({ generationId }) => protectedIds.has(generationId) || generationId === 'unknown'))
        expect(kept.has(id)).toBe(true);
    });
  });

  test('the newest verified backup of each generation is kept until the generation is released', () => {
    holds(({ backups, generations }, kept) => {
      for (const { id: generationId, isReleased } of generations) {
        const good = backups.filter((each) => each.generationId === generationId && isGood(each) && each.timeMs <= NOW);
        const newest = Math.max(...good.map(({ timeMs }) => timeMs));
        if (good.length > 0 && !isReleased)
          expect(good.filter(({ timeMs }) => timeMs === newest).some(({ id }) => kept.has(id))).toBe(true);
      }
    });
  });

  test('an empty policy deletes nothing', () => {
    holds((input) => {
      const empty = { keepLast: 0, keepHourly: 0, keepDaily: 0, keepWeekly: 0, keepMonthly: 0, keepYearly: 0, keepWithinMs: 0 };
      expect(idsOf(applyRetention({ ...input, policy: { ...input.policy, ...empty } }), 'remove').size).toBe(0);
    });
  });

  test('the cap limits removals to the oldest backups', () => {
    holds((input, _, removed) => {
      const { maxRemovals } = input.policy;
      expect(removed.size).toBeLessThanOrEqual(maxRemovals);
      const uncapped = applyRetention({ ...input, policy: { ...input.policy, maxRemovals: Number.MAX_SAFE_INTEGER } });
      expect([...removed]).toEqual([...idsOf(uncapped, 'remove')].slice(0, maxRemovals));
    });
  });

  test('several runs with a cap remove the same backups as one run without a cap', () => {
    holds((input) => {
      const policy = { ...input.policy, maxRemovals: Number.MAX_SAFE_INTEGER };
      const uncapped = idsOf(applyRetention({ ...input, policy }), 'keep');
      const firstRun = idsOf(applyRetention(input), 'keep');
      const left = input.backups.filter(({ id }) => firstRun.has(id));
      expect(idsOf(applyRetention({ ...input, policy, backups: left }), 'keep')).toEqual(uncapped);
      const end = input.backups.filter(({ id }) => uncapped.has(id));
      expect(idsOf(applyRetention({ ...input, policy, backups: end }), 'remove').size).toBe(0);
    });
  });

  test('a store does not want a removed backup back', () => {
    holds((input, _, removed) => expect([...wantedBackups(input)].filter((id) => removed.has(id))).toEqual([]));
  });

  test('while another store is down, a store removes nothing, and gives up for space only what it would remove anyway', () => {
    holds((input, _, removed) => {
      const waits = new Map(input.backups.map(({ id }) => [id, [{ store: 'bucket', why: 'which lacks it' }]]));
      expect(idsOf(applyRetention({ ...input, waits }), 'remove').size).toBe(0);
      const expendable = expendableBackups({ ...input, waits }).slice(0, input.policy.maxRemovals);
      expect(expendable.map(({ id }) => id)).toEqual([...removed]);
    });
  });

  test('a removed backup has no guard', () => {
    holds((input, _, removed) => {
      for (const id of removed) expect(guardsAgainst(input, id).guards).toEqual([]);
    });
  });
});
