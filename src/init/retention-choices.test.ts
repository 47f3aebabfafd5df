import { expect, test } from 'vitest';
import { RECOMMENDED } from '../retention/recommended.ts';
import { retentionFor } from './retention-choices.ts';

const GIB = 2 ** 30;

test.each([Infinity, 138])('a store with %d GiB free gets the recommended retention, without a warning', (free) => {
  expect(retentionFor(GIB, free * GIB)).toEqual({ rules: RECOMMENDED });
});

test.each([
  [137, /keeps 35 backups .*removed after 1d2h$/],
  [40, /keeps 15 backups .*removed after 6h$/],
  [10, /keeps 4 backups \(keepLast 3, keepDaily 2\)\. .*after 3 more backups$/],
  [9, /even these may fill the disk/],
])('a store with %d GiB free gets fewer backups, and a warning says what that costs', (free, cost) => {
  const { warning } = retentionFor(GIB, free * GIB);
  expect(warning).toContain('too small for the recommended retention');
  expect(warning).toMatch(cost);
});

test('a faster schedule needs a larger disk', () => {
  expect(retentionFor(GIB, 138 * GIB, 300_000).warning).toContain('too small');
});
