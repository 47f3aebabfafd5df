import { expect, test } from 'vitest';
import { stampOf } from '../format/ids.ts';
import { maxAgeFor, detectLongerInterval } from './backup-interval.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const ASSUMED = { maxAgeMs: 25 * HOUR, isAgeKnown: false };

/** Creates backups with these gaps between them. */
function after(...gaps: number[]) {
  let timeMs = Date.parse('2026-11-01T02:00:00Z');
  const ids = [0, ...gaps].map((gap) => `${stampOf(new Date((timeMs += gap)))}-aaaaaa`);
  return ids.map((id, index) => ({ manifest: { id, ...(index === 0 ? {} : { parent: ids[index - 1]! }) } }));
}

test('a configured schedule or limit wins', () => {
  expect(maxAgeFor({ maxAgeMs: HOUR, isAgeKnown: true }, after(DAY, DAY))).toBe(HOUR);
});

test('without a schedule or limit, the gaps between backups determine when the next backup is late', () => {
  expect(maxAgeFor(ASSUMED, after())).toBe(25 * HOUR);
  expect(maxAgeFor(ASSUMED, after(DAY))).toBe(2 * DAY + HOUR / 4);
  expect(maxAgeFor(ASSUMED, after(HOUR, HOUR, HOUR))).toBe(2.25 * HOUR);
});

test('an outage and manual reruns do not change the limit', () => {
  expect(maxAgeFor(ASSUMED, after(DAY, DAY, 9 * DAY, DAY))).toBe(2 * DAY + HOUR / 4);
  expect(maxAgeFor(ASSUMED, after(60_000, 60_000, DAY, 60_000))).toBe(2 * DAY + HOUR / 4);
});

test('removed backups do not make the gaps longer', () => {
  expect(
    maxAgeFor(
      ASSUMED,
      after(...Array.from({ length: 48 }, () => HOUR)).filter((_, index) => index % 24 === 0),
    ),
  ).toBe(2.25 * HOUR);
});

test('a longer backup interval is reported once', () => {
  const gaps = [...Array.from({ length: 10 }, () => HOUR), ...Array.from({ length: 10 }, () => DAY)];
  const reported = gaps.flatMap((_, index) => detectLongerInterval(after(...gaps.slice(0, index + 1))) ?? []);
  expect(reported).toEqual([{ beforeMs: HOUR, nowMs: DAY }]);
});
