import { describe, expect, test } from 'vitest';
import { withTimeBounds } from './time-uncertainty.ts';

const DAY_MS = 86_400_000;

/** Returns the indexes of the uncertain timestamps, given days in the order of the data. */
function uncertainIndexes(...days: readonly number[]): number[] {
  return withTimeBounds(days, (day) => day * DAY_MS).flatMap(({ doubt }, index) => (doubt === undefined ? [] : [index]));
}

describe('the smallest set of wrong timestamps that explains a contradiction', () => {
  test.each([
    ['one clock a week behind', [5, 6, 7, 8, 2], [4]],
    ['one clock 60 days ahead', [5, 6, 67, 8, 9], [2]],
    ['two wrong clocks at different times', [1, 9, 2, 3, 0, 4], [1, 4]],
    ['a clock that stayed wrong for some time', [1, 2, 3, 4, 62, 63, 7, 8, 9], [4, 5]],
    ['nothing', [1, 2, 2, 3], []],
  ])('%s', (_, days, expected) => expect(uncertainIndexes(...days)).toEqual(expected));

  test('if several sets are equally small, all of them are uncertain', () => {
    expect(uncertainIndexes(2, 1)).toEqual([0, 1]);
    expect(uncertainIndexes(1, 5, 3, 7)).toEqual([1, 2]);
  });
});

test('timestamps that differ by less than a minute are not a contradiction', () => {
  expect(withTimeBounds([100_000, 70_000, 200_000], (time) => time).every(({ doubt }) => doubt === undefined)).toBe(true);
});

test('an uncertain timestamp is bounded by its neighbors, and corrected timestamps increase', () => {
  const times = withTimeBounds(
    [1, 2, 9, 0, 4, 5].map((day) => day * DAY_MS),
    (time) => time,
  );
  expect(times[3]!.doubt).toEqual({ afterMs: 2 * DAY_MS, beforeMs: 4 * DAY_MS });
  expect(times[2]!.doubt).toEqual({ afterMs: 2 * DAY_MS, beforeMs: 4 * DAY_MS });
  const corrected = times.map(({ asOfMs }) => asOfMs);
  expect(new Set(corrected).size).toBe(times.length);
  expect(corrected).toEqual(corrected.toSorted((a, b) => a - b));
});
