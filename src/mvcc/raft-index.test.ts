import { expect, test } from 'vitest';
import { entriesUpTo, logOffsetAt, startsAboveOldLogs } from './raft-index.ts';

test.each([
  [5_100n, 0n],
  [1_000_000_100n, 1_000_000_000_000n],
  [2_999_999_999n, 2_000_000_000_000n],
  [9_006_000_000_100n, 9_006_000_000_000_000n],
  [9_007_000_000_100n, 0n],
])('the raft log of data that is bumped to revision %i starts after index %i, and fits into a double', (revision, offset) => {
  expect(logOffsetAt(revision)).toBe(offset);
  expect(entriesUpTo(offset + 7n)).toBe(7n);
  expect(offset + 999_999_999_999n).toBeLessThan(BigInt(Number.MAX_SAFE_INTEGER));
});

test.each([
  ['the default bump', 1_000_000_100n, 150n, true],
  ['a small bump', 5_100n, 150n, false],
  ['a second restore with a higher bump', 2_000_000_100n, 1_000_000_150n, true],
  ['a second restore that only just passes the first', 1_000_000_200n, 1_000_000_150n, false],
  ['a bump that is too large for a raft index', 10n ** 15n, 150n, false],
])('whether the log starts above the old ones after %s', (_, revision, seen, expected) => {
  expect(startsAboveOldLogs(revision, seen)).toBe(expected);
});
