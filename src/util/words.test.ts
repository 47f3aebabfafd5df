import { expect, test } from 'vitest';
import { count, plural, times } from './words.ts';

test('only one is singular, also as a bigint', () => {
  expect([0, 1, 1n, 2n ** 63n].map((number) => count(number, 'key'))).toEqual(['0 keys', '1 key', '1 key', '9223372036854775808 keys']);
});

test('irregular words take both forms', () => {
  expect([count(2, 'entry', 'entries'), plural(1, 'has', 'have'), plural(2, 'has', 'have')]).toEqual(['2 entries', 'has', 'have']);
});

test('repetitions are words up to two', () => {
  expect([1, 2, 3].map(times)).toEqual(['once', 'twice', '3 times']);
});
