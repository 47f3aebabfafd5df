import { expect, test } from 'vitest';
import type { Command } from '../../step.ts';
import type { OpenJournal } from '../../platform/attempts/journals.ts';
import { hasChangedHost, unfinishedFinding } from './recoveries.ts';

const journalWith = (part: Partial<OpenJournal>): OpenJournal => ({
  stamp: '20261226T121041Z',
  state: 'running',
  done: ['stop-others', 'stop-etcd'],
  member: { platform: 'systemd', unit: 'etcd', name: 'm1', dataDir: '', peerUrls: [], localUrl: '', clientUrl: '' },
  rebuild: { named: '' },
  isLocked: false,
  ...part,
});
const commandsOf = (part: Partial<OpenJournal>): Command[] => unfinishedFinding(journalWith(part)).steps!.flatMap((step) => step.commands);

test('a recovery that has only waited for other hosts need not be finished', () => {
  expect(hasChangedHost(journalWith({ done: [] }), false)).toBe(false);
  expect(hasChangedHost(journalWith({ done: ['stop-others'] }), false)).toBe(false);
});

test('a recovery must be finished once etcd is held, even if its journal lacks that step', () => {
  expect(hasChangedHost(journalWith({ done: [] }), true)).toBe(true);
  expect(hasChangedHost(journalWith({ done: [], wasStopped: true }), false)).toBe(true);
  expect(hasChangedHost(journalWith({}), false)).toBe(true);
});

test('an interrupted recovery is continued with its own source, or undone', () => {
  expect(unfinishedFinding(journalWith({})).measured).toBe(
    'the recovery of m1 from 2026-12-26 12:10 UTC was interrupted after the step stop-etcd',
  );
  expect(commandsOf({ rebuild: { named: "'a b.db'" } })).toEqual(["etcd-warden recover 'a b.db'", 'etcd-warden recover --undo']);
  expect(commandsOf({ joining: { host: '10.0.0.1' } })).toEqual(['etcd-warden recover --join 10.0.0.1', 'etcd-warden recover --undo']);
});

test('an interrupted undo can only be finished, and a run in progress is left alone', () => {
  expect(commandsOf({ state: 'undoing' })).toEqual(['etcd-warden recover --undo']);
  expect(commandsOf({ isLocked: true })).toEqual([]);
});
