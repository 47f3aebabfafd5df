import { expect, test } from 'vitest';
import type { Holder } from '../../etcd/coordination/leased-key.ts';
import { backupLockPurpose } from '../../format/stored-texts.ts';
import { firstBackupSince, workText } from './gather.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const at = (time: string, purpose: string): Holder => ({ holder: 'host pid 7', purpose, since: `2026-11-22T${time}Z` });
const since = (elected?: Holder, lock?: Holder): string | undefined => {
  const ms = firstBackupSince({ elected, lock, error: undefined }, NOW);
  return ms === undefined ? undefined : new Date(ms).toISOString().slice(11, 19);
};

test('the first backup is in progress if a process is taking it, or a daemon was just elected', () => {
  expect(since(at('08:00:00.000', 'daemon'), at('11:59:00.000', backupLockPurpose('main')))).toBe('11:59:00');
  expect(since(at('11:59:30.000', 'daemon'))).toBe('11:59:30');
  expect(since(at('12:00:30.000', 'daemon'))).toBe('12:00:00');
});

test('the first backup is not in progress if the daemon has taken none for minutes', () => {
  expect(since(at('11:50:00.000', 'daemon'))).toBeUndefined();
  expect(since(undefined, at('11:59:00.000', 'maintenance of main'))).toBeUndefined();
  expect(since(at('never', 'daemon'))).toBeUndefined();
});

test.each([
  ['a timer is enabled', { kind: 'timer', name: 'etcd-warden-once.timer' }, 'lacking', false],
  ['something else takes backups', undefined, 'recent', false],
  ['nothing takes backups', undefined, 'lacking', true],
  ['the service is enabled', { kind: 'daemon', name: 'etcd-warden.service' }, 'recent', true],
] as const)('status asks to start a daemon only if one is missing: %s', (_, enabledUnit, backups, isMissing) => {
  const nobody = { elected: undefined, lock: undefined, error: undefined };
  const text = JSON.stringify(workText(nobody, { startAdvice: 'start the service', enabledUnit }, backups));
  expect(text.includes('NONE IS ACTIVE')).toBe(isMissing);
  expect(text.includes('start the service')).toBe(isMissing);
});

test('status says that an enabled timer is stopped, and how to start it', () => {
  const nobody = { elected: undefined, lock: undefined, error: undefined };
  const setup = { startAdvice: '', enabledUnit: { kind: 'timer', name: 'etcd-warden-once.timer' }, isStopped: true } as const;
  expect(JSON.stringify(workText(nobody, setup, 'recent'))).toMatch(/TIMER IS STOPPED.*`systemctl start etcd-warden-once.timer`/);
});

test('a stuck lock is named as such, and is no backup in progress', () => {
  const lock = { ...at('11:59:00.000', backupLockPurpose('main')), stuckWith: 'no lease' };
  expect(since(undefined, lock)).toBeUndefined();
  expect(workText({ elected: undefined, lock, error: undefined }, undefined, 'recent')).toContainEqual(
    expect.stringContaining('cluster lock is stuck: its key has no lease'),
  );
});
