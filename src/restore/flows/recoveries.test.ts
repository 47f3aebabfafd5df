import { expect, test } from 'vitest';
import { attemptFiles } from '../../../test/support/restore/attempt-files.ts';
import type { OpenJournal } from '../../platform/attempts/journals.ts';
import { refuseOverRecovery } from './recoveries.ts';

const UNDO = '`etcd-warden recover --undo --from /store`';
const BUILT = { successor: 'b2', done: ['stop-etcd', 'restore'], rebuild: { named: '--latest' } };
const JOINING = { joining: { host: 'm2' }, done: ['stop-etcd'] };

async function hintFor(journal: Partial<OpenJournal>, { hasOldData } = { hasOldData: true }): Promise<string | undefined> {
  const files = attemptFiles();
  if (hasOldData) files.data('etcd.before-restore-20270101T010005Z', 'a1');
  files.data('etcd', 'b2');
  files.journal({ flags: ['--from', '/store'] });
  const attempts = await files.read();
  return refuseOverRecovery({ ...attempts, unfinished: { ...attempts.unfinished!, ...journal } })?.hint;
}

test.each<[string, Partial<OpenJournal>, string]>([
  ['a recovery that is running', { isLocked: true }, 'wait for it'],
  ['a rebuild that was interrupted', BUILT, UNDO],
  ['a join that may have added a learner', { ...JOINING, successor: 'b2' }, UNDO],
  ['an undo that has not put the settings back', { ...BUILT, state: 'undoing' }, UNDO],
  ['an undo that the stores do not know yet', { state: 'undoing', mayHaveServed: true, done: ['undo-restore'] }, UNDO],
])('a restore is refused over %s', async (_, journal, hint) => {
  expect(await hintFor(journal)).toContain(hint);
});

test.each<[string, Partial<OpenJournal>]>([
  ['a rebuild that has only waited', { done: ['stop-others'] }],
  ['a rebuild that lacks only its backup', { ...BUILT, done: ['restore', 'record'] }],
  ['a join that has only stopped its member', JOINING],
  ['an undo that waits for another host', { ...JOINING, state: 'undoing', done: ['undo-restore'] }],
])('a restore is allowed over %s', async (_, journal) => {
  expect(await hintFor(journal)).toBeUndefined();
});

test('without the old data, the way out is to finish the recovery', async () => {
  expect(await hintFor(BUILT, { hasOldData: false })).toContain('`etcd-warden recover --latest --from /store`');
});
