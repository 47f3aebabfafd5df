import { expect, test } from 'vitest';
import { laterInMinuteNote } from './find.ts';

const backupAt = (time: string) => ({ id: 'ID', timeMs: Date.parse(`2026-11-22T${time}Z`) });

test('a backup from later in the requested minute gets a note with the time that excludes it', () =>
  expect(laterInMinuteNote('2026-11-22T11:00+01:00', backupAt('10:00:40'))).toMatch(/40 s after .* give 2026-11-22T10:00:00Z$/));

test.each([
  ['2026-11-22T10:00', '10:00:00.200'],
  ['2026-11-22T10:00', '09:59:00'],
  ['2026-11-22', '10:00:40'],
])('%s gets no note for a backup of %s', (reference, time) => expect(laterInMinuteNote(reference, backupAt(time))).toBeUndefined());
