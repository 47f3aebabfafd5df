import fc from 'fast-check';
import { expect, test } from 'vitest';
import { applyRetention } from './apply.ts';
import { keptCountOf } from './forecast.ts';
import { NO_RULES, RECOMMENDED } from './recommended.ts';
import type { KeepRules, RetentionBackup } from './types.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** Four days before the end of summer time in Europe. */
const START_MS = Date.parse('2026-10-21T00:00:00Z');

function backupAt(timeMs: number, verified = true): RetentionBackup {
  return { id: String(timeMs), timeMs, generationId: 'one', verified, suspect: false };
}

function scheduled(intervalMs: number, endMs: number): RetentionBackup[] {
  return Array.from({ length: Math.floor((endMs - START_MS) / intervalMs) + 1 }, (_, index) => backupAt(START_MS + index * intervalMs));
}

function prune(backups: readonly RetentionBackup[], rules: KeepRules, timeZone = 'UTC'): RetentionBackup[] {
  const verdicts = applyRetention({
    backups,
    pins: [],
    policy: { ...rules, timeZone, maxRemovals: Infinity },
    nowMs: backups.at(-1)!.timeMs,
    generations: [{ id: 'one', state: 'active', isReleased: false, isOrderKnown: true }],
  });
  const kept = new Set(verdicts.filter(({ action }) => action === 'keep').map(({ id }) => id));
  return backups.filter(({ id }) => kept.has(id));
}

const mistakes = fc.record({
  intervalMs: fc.constantFrom(30 * MINUTE_MS, HOUR_MS, 6 * HOUR_MS, DAY_MS, 3 * DAY_MS),
  mistakeMs: fc.integer({ min: START_MS, max: START_MS + 5 * DAY_MS }),
  extraRuns: fc.array(fc.record({ minutes: fc.integer({ min: -120, max: 24 * 60 - 1 }), verified: fc.boolean() }), {
    maxLength: 60,
    size: 'max',
  }),
  timeZone: fc.constantFrom('UTC', 'Europe/Berlin', 'Asia/Kathmandu'),
});

/** Prunes after every run, until a day after the mistake. */
function losesAtMostOneInterval(rules: KeepRules) {
  return fc.property(mistakes, ({ intervalMs, mistakeMs, extraRuns, timeZone }) => {
    const extras = extraRuns.map(({ minutes, verified }, index) => ({
      ...backupAt(mistakeMs + minutes * MINUTE_MS, verified),
      id: `extra ${index}`,
    }));
    const runs = [...scheduled(intervalMs, mistakeMs + DAY_MS), ...extras].toSorted((a, b) => a.timeMs - b.timeMs);
    let kept: RetentionBackup[] = [];
    for (const backup of runs) kept = prune([...kept, backup], rules, timeZone);
    return kept.some(({ timeMs, verified }) => verified && timeMs <= mistakeMs && mistakeMs - timeMs <= intervalMs);
  });
}

test('a mistake that is noticed a day later costs at most one interval of writes, however many extra runs there were', () => {
  expect(fc.check(losesAtMostOneInterval(RECOMMENDED), { seed: 1, numRuns: 60 }).counterexample).toBeNull();
});

test.each([{ keepDaily: 7 }, { keepLast: 6, keepHourly: 24, keepDaily: 7 }])('counts such as %j do not guarantee that', (counts) => {
  expect(fc.check(losesAtMostOneInterval({ ...NO_RULES, ...counts }), { seed: 1, endOnFailure: true }).failed).toBe(true);
});

test.each([
  [RECOMMENDED, 2 * HOUR_MS],
  [RECOMMENDED, DAY_MS],
  [{ keepLast: 6, keepHourly: 24, keepDaily: 7 }, 6 * HOUR_MS],
  [{ keepLast: 24 }, DAY_MS],
])('the forecast for %j, every %i ms, is close to what is kept after a year', (given, intervalMs) => {
  const rules = { ...NO_RULES, ...given };
  const kept = prune(scheduled(intervalMs, START_MS + 400 * DAY_MS), rules).length;
  expect(keptCountOf(rules, intervalMs)).toBeGreaterThanOrEqual(kept);
  expect(keptCountOf(rules, intervalMs)).toBeLessThanOrEqual(kept + 3);
});
