import { expect, test } from 'vitest';
import { createRunningSum } from './crc32c.ts';

/** Computes the CRC bit by bit, following the definition. */
function bitwiseCrc32c(bytes: Buffer): number {
  let sum = 0xffffffff;
  for (const byte of bytes) {
    sum ^= byte;
    for (let bit = 0; bit < 8; bit += 1) sum = (sum >>> 1) ^ ((sum & 1) === 1 ? 0x82f63b78 : 0);
  }
  return ~sum >>> 0;
}

test('returns the check value of Castagnoli, and 0 for no bytes', () => {
  const sum = createRunningSum();
  sum.update(Buffer.from('123456789'));
  expect(sum.digest()).toBe(0xe3069283);
  expect(sum.digest()).toBe(0);
});

test('chunks of any length give the same sum as the complete input', () => {
  const input = Buffer.from(Array.from({ length: 60_000 }, (_, i) => (i * 31 + (i >> 8)) & 0xff));
  const sum = createRunningSum();
  for (const lengths of [[60_000], [16_384, 16_384, 27_232], [1, 16_383, 1, 16_385, 27_230], [0, 100, 20_000, 5, 39_895]]) {
    let at = 0;
    for (const length of lengths) sum.update(input.subarray(at, (at += length)));
    expect(at).toBe(input.length);
    expect(sum.digest()).toBe(bitwiseCrc32c(input));
  }
});

test('two sums do not affect each other', () => {
  const [a, b] = [createRunningSum(), createRunningSum()];
  a.update(Buffer.from('12345'));
  b.update(Buffer.from('123456789'));
  a.update(Buffer.from('6789'));
  expect(a.digest()).toBe(0xe3069283);
  expect(b.digest()).toBe(0xe3069283);
});

test('takes the known sum of a piece instead of its bytes', () => {
  const sum = createRunningSum();
  sum.update(Buffer.from('1234'));
  const known = createRunningSum();
  known.update(Buffer.from('567'));
  sum.append(known.digest(), 3);
  sum.append(0, 0);
  sum.update(Buffer.from('89'));
  expect(sum.digest()).toBe(0xe3069283);
});
