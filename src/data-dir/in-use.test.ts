import { expect, test } from 'vitest';
import { parseLocks } from './in-use.ts';

test('locks are parsed with their holders, and waiters are skipped', () => {
  const text = [
    '1: FLOCK  ADVISORY  WRITE 4711 fd:01:1835012 0 EOF',
    '1: -> FLOCK  ADVISORY  WRITE 4712 fd:01:1835012 0 EOF',
    '2: OFDLCK ADVISORY  WRITE -1 00:2f:77 0 EOF',
    '',
  ].join('\n');
  expect(parseLocks(text)).toEqual([
    { pid: '4711', file: 'fd:01:1835012' },
    { pid: '-1', file: '00:2f:77' },
  ]);
});
