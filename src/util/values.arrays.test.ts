import { expect, test } from 'vitest';
import { maximum, minimum, pushAll, unshiftAll } from './values.ts';

test('lists that are too long for the arguments of a call are appended and compared', () => {
  const numbers = [7];
  pushAll(numbers, Array(500_000).keys());
  expect([numbers.length, numbers[0], minimum(numbers), maximum(numbers)]).toEqual([500_001, 7, 0, 499_999]);
  unshiftAll(numbers, numbers.toReversed());
  expect([numbers.length, numbers[0], numbers[500_001]]).toEqual([1_000_002, 499_999, 7]);
});

test('an empty list gives the results of Math.min and Math.max', () => {
  expect([minimum([]), maximum([])]).toEqual([Infinity, -Infinity]);
});
