import { expect, test } from 'vitest';
import { orUndefined, tryParseJson } from './values.ts';

test('work that throws has no result', () => {
  expect(orUndefined(() => decodeURIComponent('%41'))).toBe('A');
  expect(orUndefined(() => decodeURIComponent('%'))).toBeUndefined();
});

test('invalid JSON differs from every valid value', () => {
  expect(['null', 'false', '0', '', '{"a":'].map(tryParseJson)).toEqual([null, false, 0, undefined, undefined]);
});
