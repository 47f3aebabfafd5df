import { randomBytes } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { isId, isGenerationId, newId, newGenerationId, newSuffix, isSuffix, stampOf, timeOfId, timeOfStamp } from './ids.ts';

const times = fc.integer({ min: 0, max: Date.UTC(9999, 11, 31) });
const random = fc.uint8Array({ minLength: 16, maxLength: 16 });

describe('ids', () => {
  test('an ID contains its time to the millisecond', () => {
    fc.assert(
      fc.property(times, random, (ms, bytes) => {
        const id = newId(new Date(ms), (length) => bytes.subarray(0, length));
        expect(id).toMatch(/^\d{8}T\d{9}Z-[0-9a-z]{6}$/);
        expect(timeOfId(id)).toBe(ms);
      }),
    );
  });

  test('IDs sort lexically in chronological order', () => {
    fc.assert(
      fc.property(times, times, (a, b) => {
        fc.pre(a !== b);
        expect(stampOf(new Date(a)) < stampOf(new Date(b))).toBe(a < b);
      }),
    );
  });

  test('ten thousand IDs from the same millisecond are practically all different', () => {
    const ids = new Set(Array.from({ length: 10_000 }, () => newId(new Date(0), randomBytes).slice(0, 26)));
    expect(ids.size).toBeGreaterThan(9_990); // With 2^30 suffixes, one collision has a 1 in 20 chance, but ten do not occur.
  });

  test('the example in the documentation is an ID', () => {
    expect(timeOfId('20261122T100000123Z-k3f9qa')).toBe(Date.parse('2026-11-22T10:00:00.123Z'));
  });

  test.each([
    ['an empty name', ''],
    ['no random part', '20261122T100000123Z'],
    ['a short random part', '20261122T100000123Z-k3f9q'],
    ['a long random part', '20261122T100000123Z-k3f9qaa'],
    ['a letter outside the alphabet', '20261122T100000123Z-k3f9ql'],
    ['upper case', '20261122T100000123Z-K3F9QA'],
    ['a different separator', '20261122T100000123Z_k3f9qa'],
    ['a day that does not exist', '20260231T100000123Z-k3f9qa'],
    ['an hour that does not exist', '20261122T240000000Z-k3f9qa'],
    ['a month that does not exist', '20261322T100000123Z-k3f9qa'],
    ['a time before 1970', '19691231T235959999Z-k3f9qa'],
    ['no milliseconds', '20261122T100000Z-k3f9qa'],
    ['trailing text', '20261122T100000123Z-k3f9qa.db'],
  ])('%s is not an ID', (_, text) => {
    expect(isId(text)).toBe(false);
  });

  test.each([Number.NaN, -1, Date.UTC(10_000, 0)])('a clock that shows %s is refused', (ms) => {
    expect(() => stampOf(new Date(ms))).toThrow(/the clock shows/);
  });

  test('lineages and suffixes are recognized by their length and alphabet', () => {
    expect(isGenerationId(newGenerationId(randomBytes))).toBe(true);
    expect(isGenerationId('0123456789abcdeu')).toBe(false);
    expect(isGenerationId('0123')).toBe(false);
    expect(isSuffix(newSuffix(randomBytes))).toBe(true);
    expect(isSuffix('abc-ef')).toBe(false);
    expect(timeOfStamp('20261122T100000123Z-')).toBeUndefined();
  });
});
