import { expect, test } from 'vitest';
import { inventoryResult } from '../../../../test/support/daemon-fakes.ts';
import type { ErrorCode } from '../../../errors.ts';
import { inventoryIntervalMsOf, taskIntervalMsOf } from './intervals.ts';
import { NOTHING_STORED, withInventory } from './stored-backups.ts';

const MINUTE = 60_000;

test.each<[string, { isActiveDaemon: boolean; code?: ErrorCode; ageMs?: number; maxAgeMs?: number }, number]>([
  ['the active daemon runs the tasks every hour', { isActiveDaemon: true }, 60 * MINUTE],
  ['an unreachable store is retried after five minutes', { isActiveDaemon: true, code: 'store-unavailable' }, 5 * MINUTE],
  ['a missing disk is checked every minute', { isActiveDaemon: true, code: 'store-missing' }, MINUTE],
  ['a standby lists the stores four times per maxAge', { isActiveDaemon: false }, 30 * MINUTE],
  ['a standby without a recent backup lists them every minute', { isActiveDaemon: false, ageMs: 121 * MINUTE }, MINUTE],
  ['a standby waits at least ten seconds', { isActiveDaemon: false, maxAgeMs: 1_000 }, 10_000],
])('%s', (_name, { isActiveDaemon, code, ageMs = 0, maxAgeMs = 120 * MINUTE }, expectedMs) => {
  const stores = [{ store: 's3', newestVerifiedMs: 0, missing: 0, ...(code && { error: { code, message: 'no' } }) }];
  const stored = withInventory(NOTHING_STORED, inventoryResult(0, { stores }), false);
  expect(taskIntervalMsOf(stored, { isActiveDaemon, maxAgeMs, nowMs: ageMs })).toBe(expectedMs);
});

test('a daemon lists its stores less often once it has waited a day for accept-cluster', () => {
  const stored = { ...NOTHING_STORED, unaccepted: { lineage: 'l2', clusterId: 'b2' } };
  expect([23, 25].map((hours) => inventoryIntervalMsOf(stored, hours * 3_600_000))).toEqual([30_000, 300_000]);
});
