import { describe, expect, test } from 'vitest';
import { backupResult } from '../../test/support/daemon-fakes.ts';
import type { PruneLine, PruneResult } from './cleanup/prune.ts';
import type { BackupResult } from './backup.ts';
import { acceptingNoQuorum, exitCodeOfBackup, isSuccess } from './shortcomings.ts';

const line = { store: 'a', id: 'x', action: 'remove', reasons: [], outcome: 'removed' } as const satisfies PruneLine;
const pruned = (changes: Partial<PruneResult>): PruneResult => ({
  cluster: 'main',
  dryRun: false,
  lines: [line],
  skipped: [],
  remarks: [],
  ...changes,
});

const warned = (code: string): BackupResult => backupResult({ warnings: [{ code, message: 'text' }] });
const partial = backupResult({ outcome: 'partial', stores: [{ store: 'a', outcome: 'failed' }] });

describe('the exit code and the heartbeat agree', () => {
  test.each([
    ['a complete backup', backupResult(), 0],
    ['a partial backup', partial, 3],
    ['a suspect backup, even if it is partial', { ...partial, suspect: 'CORRUPT' }, 13],
    ['a missing signature', warned('not-signed'), 3],
    ['a listed file that is not stored', warned('file-not-stored'), 3],
    ['a preset without the keys', warned('files-incomplete'), 3],
    ['no quorum', warned('no-quorum'), 3],
    ['a file that changed', warned('file-unread'), 0],
    ['an emptyDir beside a lasting store', warned('store-ephemeral'), 0],
    ['a warning of a later release', warned('constructor'), 0],
  ])('on %s', (_what, result, code) => {
    expect([exitCodeOfBackup(result, undefined), isSuccess(result)]).toEqual([code, code === 0]);
  });
});

test('a slot that another daemon has served is no failure, and sends no heartbeat', () => {
  const skipped = backupResult({ outcome: 'skipped', stores: [] });
  expect([exitCodeOfBackup(skipped, undefined), isSuccess(skipped)]).toEqual([0, false]);
});

test('accepting a lost quorum accepts no other shortfall', () => {
  expect(exitCodeOfBackup(acceptingNoQuorum(warned('no-quorum')), undefined)).toBe(0);
  expect(exitCodeOfBackup(acceptingNoQuorum(warned('not-signed')), undefined)).toBe(3);
});

test.each([
  ['succeeded', pruned({}), 0],
  ['could not remove a backup', pruned({ lines: [{ ...line, outcome: 'failed' }] }), 3],
  ['could not list a store', pruned({ skipped: [{ store: 'b', message: 'down' }] }), 3],
  ['threw', new Error('no'), 3],
])('the exit code if --prune %s', (_what, prune, code) => {
  expect(exitCodeOfBackup(backupResult(), prune)).toBe(code);
});
