import { describe, expect, test } from 'vitest';
import { neededBytes } from './spool-directory.ts';

const MARGIN = 4 * 2 ** 20;

describe('the required space', () => {
  test('is the full size for the first backup', () => {
    expect(neededBytes(1000, undefined)).toBe(1000 + MARGIN);
  });
  test('follows the compression ratio of the last backup, plus a quarter', () => {
    expect(neededBytes(1000, { plain: { bytes: 2000 }, stored: { bytes: 400 } })).toBe(250 + MARGIN);
  });
  test('is never more than the full size, even after an empty backup', () => {
    expect(neededBytes(1000, { plain: { bytes: 1000 }, stored: { bytes: 1000 } })).toBe(1000 + MARGIN);
    expect(neededBytes(1000, { plain: { bytes: 0 }, stored: { bytes: 10 } })).toBe(1000 + MARGIN);
  });
});
