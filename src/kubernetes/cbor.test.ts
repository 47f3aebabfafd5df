import { expect, test } from 'vitest';
import { parseCbor } from './cbor.ts';
import type { Json } from './types.ts';

const parse = (hex: string): Json | undefined => parseCbor(Buffer.from(hex, 'hex'));

// RFC 8949, appendix A.
test.each<[string, Json]>([
  ['00', 0],
  ['17', 23],
  ['1818', 24],
  ['1903e8', 1000],
  ['1a000f4240', 1_000_000],
  ['1b000000e8d4a51000', 1_000_000_000_000],
  ['1b7fffffffffffffff', 9_223_372_036_854_775_807n],
  ['20', -1],
  ['3903e7', -1000],
  ['3b7fffffffffffffff', -9_223_372_036_854_775_808n],
  ['f93c00', 1],
  ['f97bff', 65_504],
  ['f90001', 5.960464477539063e-8],
  ['f9c400', -4],
  ['fa47c35000', 100_000],
  ['fb3ff199999999999a', 1.1],
  ['f4', false],
  ['f5', true],
  ['f6', null],
  ['6449455446', 'IETF'],
  ['83010203', [1, 2, 3]],
  ['a26161016162820203', { a: 1, b: [2, 3] }],
])('reads the standard example %s', (hex, value) => {
  expect(parse(hex)).toEqual(value);
});

test('decodes byte strings as text, in the encoding that a preceding tag specifies', () => {
  expect(parse('4449455446')).toBe('IETF');
  expect(parse('d64401020304')).toBe('AQIDBA==');
  expect(parse('d74401020304')).toBe('01020304');
  expect(parse('a1434b6579d9d9f74161')).toEqual({ Key: 'a' });
});

test.each([
  ['is truncated', '8301'],
  ['announces more items than there are bytes', '9affffffff00'],
  ['has trailing bytes', '0000'],
  ['has an indefinite length', '9f01ff'],
  ['has a number as a key', 'a10102'],
  ['is NaN', 'f97e00'],
  ['contains invalid UTF-8', '41ff'],
  ['nests ten thousand levels', '81'.repeat(10_000) + '00'],
])('refuses CBOR that %s', (_why, hex) => {
  expect(parse(hex)).toBeUndefined();
});
