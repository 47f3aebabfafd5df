import { expect, test } from 'vitest';
import { isWithin, verdict } from '../../bench/bounds.ts';

const BOUND = { goal: 1, limit: 3 };

test('a result that meets its goal passes', () => {
  expect([isWithin(1, BOUND), verdict(1, BOUND)]).toEqual([true, '1.00 <= 3']);
});

test('a missed goal is reported, and does not fail the benchmark', () => {
  expect([isWithin(2.4, BOUND), verdict(2.4, BOUND)]).toEqual([true, '2.40 <= 3, misses the goal of 1']);
});

test.each([BOUND, 3])('a result above the limit %j fails as a miss', (bound) => {
  expect([isWithin(3.1, bound), verdict(3.1, bound, ' s')]).toEqual([false, '3.10 s > 3 s, MISS']);
});
