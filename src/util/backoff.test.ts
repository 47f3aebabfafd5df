import { expect, test } from 'vitest';
import { backoffMs } from './backoff.ts';

test('the pause doubles with each attempt, up to the limit', () => {
  const pauses = [0, 1, 2, 3, 4, 5000].map((attempt) => backoffMs(attempt, { firstMs: 100, maxMs: 500 }));
  expect(pauses).toEqual([100, 100, 200, 400, 500, 500]);
});

test('a first pause of zero stays zero after any number of attempts', () => {
  expect(backoffMs(5000, { firstMs: 0 })).toBe(0);
});
