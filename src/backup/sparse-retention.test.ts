import { expect, test } from 'vitest';
import { loadConfig } from '../config/load/load.ts';
import { optionsOf, RECOMMENDED } from '../retention/recommended.ts';
import { sparseRetentionNotesOf } from './sparse-retention.ts';

function notesFor(options: object): string[] {
  const given = Object.fromEntries(Object.entries(options).map(([name, value]) => [name, String(value)]));
  const { config } = loadConfig({ flags: { endpoints: ['etcd.invalid:2379'], to: '/srv/backups', ...given }, env: {} });
  return sparseRetentionNotesOf(config, new Date('2026-11-22T12:00:00Z'));
}

test.each([
  [{ keepDaily: 7 }, '(keepDaily 7) keeps only 1 of the 24 backups of a day'],
  [{ keepLast: 3 }, '3 of the 24 backups of a day'],
  [{ keepHourly: 48, schedule: '*/5 * * * *' }, '24 of the 288 backups of a day'],
  [{ keepMonthly: 12, schedule: '0 2 * * *' }, '1 of the 7 backups of a week'],
])('%j discards most backups, and a sentence says what it keeps', (options, sentence) => {
  expect(notesFor(options)).toEqual([expect.stringContaining(sentence)]);
});

test.each([
  {},
  { keepHourly: 24 },
  { keepDaily: 7, schedule: '0 2 * * *' },
  { keepLast: 1, schedule: 'off' },
  ...['* * * * *', '0 * * * *', '0 */12 * * *', '0 2 * * *', '0 2 * * 0'].map((schedule) => ({ ...optionsOf(RECOMMENDED), schedule })),
])('%j needs no remark', (options) => {
  expect(notesFor(options)).toEqual([]);
});
