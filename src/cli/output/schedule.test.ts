import { afterEach, expect, test, vi } from 'vitest';
import { nextWindow, nextWindowText } from './schedule.ts';

afterEach(() => vi.unstubAllEnvs());

function textOn(hostZone: string, timeZone: string, now = '2027-01-03T12:00:00Z'): string {
  vi.stubEnv('TZ', hostZone);
  return nextWindowText('maintenance', nextWindow({ cron: '0 10 * * *', timeZone, lengthMs: 3_600_000 }, Date.parse(now))!);
}

test.each([
  ['UTC', 'UTC', '2027-01-04 10:00 UTC'],
  ['Asia/Shanghai', 'UTC', '2027-01-04 10:00 UTC, which is 2027-01-04 18:00 on this host (UTC+08:00)'],
  ['America/St_Johns', 'UTC', '2027-01-04 10:00 UTC, which is 2027-01-04 06:30 on this host (UTC-03:30)'],
  ['Asia/Shanghai', 'Asia/Shanghai', '2027-01-04 10:00 in Asia/Shanghai, which is 2027-01-04 02:00 UTC'],
  ['UTC', 'Asia/Shanghai', '2027-01-04 10:00 in Asia/Shanghai, which is 2027-01-04 02:00 UTC'],
  [
    'Europe/Berlin',
    'Asia/Shanghai',
    '2027-01-04 10:00 in Asia/Shanghai, which is 2027-01-04 02:00 UTC and 2027-01-04 03:00 on this host (UTC+01:00)',
  ],
])('a host in %s shows a window in %s', (hostZone, timeZone, times) => {
  expect(textOn(hostZone, timeZone)).toBe(`next maintenance window: ${times}`);
});

test("the host's time follows summer time at the opening", () => {
  expect(textOn('Europe/Berlin', 'UTC', '2027-03-27T12:00:00Z')).toContain('2027-03-28 12:00 on this host (UTC+02:00)');
});

test('an open window says so', () => {
  expect(textOn('UTC', 'UTC', '2027-01-03T10:30:00Z')).toBe('the maintenance window is open; next opening: 2027-01-04 10:00 UTC');
});

test('there is no opening without a window', () => {
  expect(nextWindow(undefined, 0)).toBeUndefined();
});
