import { expect, onTestFinished, test, vi } from 'vitest';
import { parseRetryAfter } from './retry-after.ts';

test.each([
  ['30', 30_000],
  ['0.5', 500],
  ['Thu, 01 Jan 2026 12:00:10 GMT', 10_000],
  ['Thu, 01 Jan 2026 11:00:00 GMT', undefined],
  ['0', undefined],
  ['-5', undefined],
  ['soon', undefined],
  [undefined, undefined],
])('Retry-After: %s asks for a wait of %s ms', (header, ms) => {
  vi.setSystemTime('2026-01-01T12:00:00Z');
  onTestFinished(() => void vi.useRealTimers());
  expect(parseRetryAfter(header)).toBe(ms);
});
