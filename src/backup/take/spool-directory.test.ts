import { describe, expect, test } from 'vitest';
import { neededBytes } from './spool-directory.ts';

const MIB = 2 ** 20;

describe('the required space', () => {
  test('is the full size for the first backup', () => {
    expect(neededBytes(1000 * MIB, undefined)).toBe(1000 * MIB);
  });
  test('follows the compression ratio of the last backup, plus a quarter and a margin', () => {
    expect(neededBytes(1000 * MIB, { plain: { bytes: 2000 }, stored: { bytes: 400 } })).toBe(254 * MIB);
  });
  test('is never more than a plain snapshot needs, even after an empty backup', () => {
    expect(neededBytes(1000, { plain: { bytes: 2000 }, stored: { bytes: 400 } })).toBe(1000);
    expect(neededBytes(1000 * MIB, { plain: { bytes: 1000 }, stored: { bytes: 1000 } })).toBe(1000 * MIB);
    expect(neededBytes(1000 * MIB, { plain: { bytes: 0 }, stored: { bytes: 10 } })).toBe(1000 * MIB);
  });
});
