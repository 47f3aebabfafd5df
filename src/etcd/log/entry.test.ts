import { expect, test } from 'vitest';
import { unwrap } from './envelope.ts';

test.each([
  ['Jun 10 08:00:00', '2026-06-10T09:00:00Z', '2026-06-10T08:00:00Z'],
  ['Dec 31 23:59:00', '2027-01-01T00:01:00Z', '2026-12-31T23:59:00Z'],
  // The host is east of UTC, and its year has already begun.
  ['Jan 01 04:00:00', '2026-12-31T20:00:00Z', '2027-01-01T04:00:00Z'],
  ['Jan 05 04:00:00', '2026-12-31T20:00:00Z', '2026-01-05T04:00:00Z'],
])('a journal line of %s that is read at %s gets the date %s', (stamp, now, expected) => {
  expect(unwrap(`${stamp} node1 etcd[812]: ready`, Date.parse(now)).timeMs).toBe(Date.parse(expected));
});
