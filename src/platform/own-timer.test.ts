import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../test/support/watchdog.ts';
import { readTimerSchedule, scheduleOfCalendar } from './own-timer.ts';

const SHIPPED = readFileSync(join(import.meta.dirname, '../../systemd/etcd-warden-once.timer'), 'utf8');
const LINK = 'etc/systemd/system/timers.target.wants/etcd-warden-once.timer';
const DROP_IN = 'etc/systemd/system/etcd-warden-once.timer.d/override.conf';

test.each<[string, Record<string, string | undefined>, string | undefined]>([
  ['the shipped timer', {}, '0 * * * *'],
  ['a drop-in that replaces its times', { [DROP_IN]: '[Timer]\nOnCalendar=\nOnCalendar=03:30\n' }, '30 3 * * *'],
  ['a drop-in that adds times', { [DROP_IN]: '[Timer]\nOnCalendar=03:30\n' }, undefined],
  ['an interval instead of times', { [DROP_IN]: '[Timer]\nOnUnitActiveSec=\nOnUnitActiveSec=1d\n' }, undefined],
  ['a timer that is not enabled', { [LINK]: undefined }, undefined],
  ['a shell', { 'proc/self/cgroup': '0::/user.slice/user-0.slice/session-1.scope\n' }, undefined],
])('the schedule of a run under %s', async (_, changes, cron) => {
  const root = temporaryDirectory('timer');
  const files = {
    'proc/self/cgroup': '0::/system.slice/etcd-warden-once.service\n',
    'usr/lib/systemd/system/etcd-warden-once.timer': SHIPPED,
    [LINK]: SHIPPED,
    ...changes,
  };
  for (const [path, text] of Object.entries<string | undefined>(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    if (text !== undefined) writeFileSync(join(root, path), text);
  }
  expect((await readTimerSchedule(root))?.cron).toBe(cron);
});

test.each([
  ['daily', { cron: '0 0 * * *', timeZone: 'Asia/Kolkata' }],
  ['weekly UTC', { cron: '0 0 * * 1', timeZone: 'UTC' }],
  ['*:0/15', { cron: '0-59/15 * * * *', timeZone: 'Asia/Kolkata' }],
  ['*-*-* 00,08..18:05:00 Europe/Berlin', { cron: '5 0,8-18 * * *', timeZone: 'Europe/Berlin' }],
  ['Mon..Fri 09:00', undefined],
  ['*:*:0/10', undefined],
  ['quarterly', undefined],
])('OnCalendar=%s is %j', (calendar, expected) => {
  expect(scheduleOfCalendar(calendar, 'Asia/Kolkata')).toEqual(expected);
});
