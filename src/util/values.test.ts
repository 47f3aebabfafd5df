import { expect, test } from 'vitest';
import { compareNames, partitionPoint } from './values.ts';

test('the binary search finds every boundary, also in an empty list', () => {
  for (let length = 0; length < 10; length++)
    for (let boundary = 0; boundary <= length; boundary++) expect(partitionPoint(length, (index) => index < boundary)).toBe(boundary);
});

test('numbers in names sort by value', () => {
  expect(['m10', 'm2', 'm1'].toSorted(compareNames)).toEqual(['m1', 'm2', 'm10']);
});
