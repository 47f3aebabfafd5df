import { expect, test } from 'vitest';
import { recordedOutput } from '../../../test/support/recorded-output.ts';
import type { Invocation } from '../command.ts';
import { sinceOption } from './change-log.ts';

const NOW = new Date('2026-11-22T10:00:00Z');

function since(text: string) {
  const output = recordedOutput();
  const ms = sinceOption({ options: { since: text }, context: { now: () => NOW }, output } as unknown as Invocation);
  return { time: new Date(ms!).toISOString(), errLines: output.errLines };
}

test('a --since in the future gets a note', () => {
  expect(since('2h')).toEqual({ time: '2026-11-22T08:00:00.000Z', errLines: [] });
  expect(since('2026-11-22T17:30+08:00')).toEqual({ time: '2026-11-22T09:30:00.000Z', errLines: [] });
  expect(since('2026-11-22T17:30')).toEqual({
    time: '2026-11-22T17:30:00.000Z',
    errLines: [expect.stringMatching(/in the future/)],
  });
});
