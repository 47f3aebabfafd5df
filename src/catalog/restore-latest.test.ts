import { expect, test } from 'vitest';
import { catalogWith } from '../../test/support/backups/timelines.ts';
import { otherRestoreChoiceOf } from './restore-latest.ts';
import type { Backup } from './types.ts';

const catalog = catalogWith([1, 2].map((hour) => ({ hour, revision: hour * 10 })));
const [older, newer] = catalog.backups as [Backup, Backup];

function choiceFor(marks: Partial<Backup>, others = [older]) {
  const newest = { ...newer, ...marks };
  return otherRestoreChoiceOf({ ...catalog, backups: [...others, newest] }, newest);
}

test('there is nothing to say if a restore takes the same backup', () => {
  expect(choiceFor({})).toBeUndefined();
});

test.each([
  ['superseded', { supersededBy: 'b' }],
  ['suspect', { suspect: 'an alarm' }],
  ['lower than', { behind: older.id }],
  ['no store has a complete copy', { state: 'damaged', copies: [] }],
] as const)('the backup that a restore takes instead is named, with the reason: %s', (reason, marks) => {
  expect(choiceFor(marks)).toEqual({ id: older.id, message: expect.stringContaining(reason) });
});

test('a restore refuses after a data loss, and without a backup that counts', () => {
  expect(choiceFor({ emptiedAfter: older.id })).toEqual({ id: undefined, message: expect.stringMatching(`refuse.*emptied.*${older.id}`) });
  expect(choiceFor({ suspect: 'an alarm' }, [])).toEqual({ id: undefined, message: expect.stringMatching('refuse.*suspect') });
});
