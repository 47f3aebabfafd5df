import { expect, test } from 'vitest';
import { daysOf } from '../../../test/support/page-models.ts';
import { describe as sentencesOf, timeline } from './timeline.ts';

const none = { backups: 0, faulty: 0, proved: 0, drill: undefined };
const one = { backups: 1, faulty: 0, proved: 1, drill: undefined };

test.each([
  ['a backup on every day', () => one, 'All of the last 90 days have a backup.'],
  [
    'days without a backup, which a weekly schedule has, as no gap',
    (age: number) => (age % 7 === 0 ? one : none),
    '13 of the last 90 days have a backup.',
  ],
  [
    'the days of a gap, although they have backups',
    (age: number) => (age < 2 ? { ...one, hasGap: true as const } : one),
    'All of the last 90 days have a backup. With a gap: 18 May, 19 May.',
  ],
  [
    'drills and damage',
    (age: number) => ({
      ...one,
      faulty: age === 3 ? 1 : 0,
      drill: age === 4 ? ('failed' as const) : age === 9 ? ('ok' as const) : undefined,
    }),
    'All of the last 90 days have a backup. Partial or damaged: 16 May. Successful restore drills: 10 May. Failed restore drills: 15 May.',
  ],
  [
    'unknown days',
    (age: number) => (age > 5 && age < 87 ? { ...none, isUnknown: true as const } : age === 2 ? none : one),
    '8 of the last 90 days have a backup. 81 days are unknown: the record of runs does not cover them, or was not read yet.',
  ],
  ['nothing', () => none, 'No backup is known from the last 90 days.'],
])('the caption describes %s', (_, part, sentences) => {
  expect(sentencesOf(daysOf(part))).toBe(sentences);
});

test('adjacent days that look the same are merged into one group with one title', () => {
  const { markup } = timeline(
    daysOf((age) => (age === 1 ? none : one)),
    'days',
  )!;
  expect([...markup.matchAll(/<title>([^<]*)</g)].map(([, title]) => title)).toEqual([
    '19 Feb to 17 May: 88 backups, 88 confirmed',
    '18 May: no backup',
    '19 May: 1 backup, 1 confirmed',
  ]);
});

test('without days there is no timeline', () => {
  expect(timeline([], 'days')).toBeUndefined();
});
