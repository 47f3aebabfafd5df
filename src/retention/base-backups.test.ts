import { expect, test } from 'vitest';
import { periodStart } from './base-backups.ts';

const days = (...given: readonly number[]): number[] => given.map((day) => day * 86_400_000);

test('a period starts its full length ago, unless a gap is longer than half of it', () => {
  const [start, now, period] = days(13, 20, 7);
  expect(periodStart(now!, period!, days(10, 12, 14, 16, 18, 20))).toBe(start);
  expect(periodStart(now!, period!, days(14, 17, 19, 90))).toBe(start);
});

test('a clock that is 60 days ahead moves the start by only half of the period', () => {
  const [now, period] = days(80, 8);
  expect(periodStart(now!, period!, days(10, 12, 14, 16, 18, 20))).toBe(days(16)[0]);
});
