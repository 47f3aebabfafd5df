import { expect, test } from 'vitest';
import { hasMovedBack } from './recorder.ts';

test.each([
  [500n, 450n, false],
  [500n, 5n, true],
  [500n, 1_000_000_000_005n, true],
  [1_000_000_000_500n, 1_000_000_000_501n, false],
  [1_000_000_000_500n, 2_000_000_000_005n, true],
])('whether the raft log has started again, if its index goes from %i to %i in the same term: %s', (seen, now, expected) => {
  expect(hasMovedBack({ term: 2n, index: now }, { term: 2n, index: seen })).toBe(expected);
});
