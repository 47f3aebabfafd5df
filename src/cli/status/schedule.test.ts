import { expect, test } from 'vitest';
import type { DaemonSettings } from '../../etcd/coordination/leased-key.ts';
import { type ScheduleFacts, scheduleViewOf, type ScheduleView } from './schedule.ts';

const NOW = new Date('2026-11-22T10:30:00Z');
const FILE = '/etc/etcd-warden/config.yaml';
const HOURLY = { cron: '0 * * * *', timeZone: 'UTC' };
const DAILY = { cron: '0 2 * * *', timeZone: 'UTC' };

function view(settings: Partial<DaemonSettings> | undefined, facts: Partial<ScheduleFacts> = {}): ScheduleView {
  const holder = { holder: 'n1 pid 7 abcdef', purpose: 'daemon', since: '' };
  const elected = { ...holder, settings: settings && { ...HOURLY, file: FILE, digest: 'new', ...settings } };
  const usual = { file: FILE, fileDigest: 'new', configured: HOURLY, hasAlarm: false, host: 'n1', isService: true };
  return scheduleViewOf({ ...usual, elected, ...facts }, NOW);
}

test('a daemon that has loaded the file causes no warning', () => {
  expect(view({})).toMatchObject({ source: 'daemon', runs: HOURLY, difference: undefined });
});

test('before a reload, the next backups are those of the daemon, and the warning says how to reload', () => {
  const { runs, difference } = view({ ...DAILY, digest: 'old' });
  expect(runs?.next[0]?.time).toBe('2026-11-23T02:00:00.000Z');
  expect(difference).toContain('is "0 2 * * *" in UTC, not "0 * * * *" in UTC. Run `systemctl reload etcd-warden`');
});

test('any other change of the file is reported too', () => {
  expect(view({ digest: 'old' }, { isService: false }).difference).toContain(
    `has not loaded the changes in ${FILE}. Reload it with SIGHUP`,
  );
});

test('no backups are announced while the schedule of the daemon is off', () => {
  expect(view({ cron: undefined, digest: 'old' })).toMatchObject({ runs: undefined, difference: expect.stringContaining('is off, not') });
});

test.each(['n1', 'n2'])('an active daemon with --no-backups is named as the reason why no backup is scheduled, on %s', (host) => {
  expect(view({ cron: undefined }, { host }).difference).toContain('the active daemon takes no scheduled backups: it has --no-backups');
});

test('for a daemon on another host, or with another file, only the schedule is compared', () => {
  expect(view({ digest: 'other' }, { host: 'n2' }).difference).toBeUndefined();
  expect(view({ digest: 'other', file: '/srv/other.yaml' }).difference).toBeUndefined();
  expect(view({ ...DAILY, digest: 'other' }, { host: 'n2' })).toMatchObject({
    runs: DAILY,
    difference: expect.stringContaining('different'),
  });
});

test.each<readonly [string, ScheduleView]>([
  ['without a daemon', view(undefined, { elected: undefined })],
  ['with a daemon of an earlier release', view(undefined)],
  ['with a schedule that cannot be computed', view({ cron: 'soon' })],
  ['while an alarm keeps the daemon from publishing a reload', view({ ...DAILY, digest: 'old' }, { hasAlarm: true })],
])('%s, the schedule is marked as that of the configuration', (_, found) => {
  expect(found).toMatchObject({ source: 'configuration', runs: HOURLY, difference: undefined });
});
