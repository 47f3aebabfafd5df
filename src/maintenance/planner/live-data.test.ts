import { expect, test } from 'vitest';
import { clusterOf } from '../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST } from '../../../test/support/maintenance/plans.ts';
import { withChange } from '../record-entries.ts';
import { decodeRecord, encodeRecord } from '../record-format.ts';
import { predictedPauseMs, rateOf } from './defrag-rate.ts';
import { withRecordSizes } from './live-data.ts';
import type { ClusterState, MaintenanceHistory } from './types.ts';

const SIZES = { dbSize: 200e6, dbSizeInUse: 200e6 };
const smallKeys = { keys: 120, bytes: 48_000, storedBytes: 48_000, whole: true };

test.each<[string, number | undefined, Partial<ClusterState>, number | undefined]>([
  ['many keys', 1e6, {}, 200],
  ['many revisions', 10, { revision: 500_000n }, 400],
  ['transactions that write many keys', 120, { live: smallKeys }, 400],
  ['Kubernetes, which writes one key in each revision', 120, { live: smallKeys, kubernetes: true }, 39_063],
  ['neither metrics nor a compacted revision', undefined, { compactRevision: undefined }, undefined],
])('the size of records is estimated for %s', (_, keys, changes, bytesPerRecord) => {
  const state = clusterOf(1, { each: () => ({ ...SIZES, keys }), compactRevision: 0n, ...changes });
  expect(withRecordSizes(state).members[0]!.bytesPerRecord).toBe(bytesPerRecord);
});

const pauseMsAfter = (past: MaintenanceHistory, bytesPerRecord: number) =>
  predictedPauseMs({ ...SIZES, bytesPerRecord, rate: rateOf(past, '1a') });

function afterDefrag(past: MaintenanceHistory, atMs: number, tookMs: number, bytesPerRecord: number): MaintenanceHistory {
  const defrag = { atMs, tookMs, beforeBytes: 200e6, afterBytes: 200e6, inUseBytes: 200e6, bytesPerRecord };
  const decoded = decodeRecord(encodeRecord(withChange(past, { kind: 'defragmented', member: '1a', defrag })));
  if (!('past' in decoded)) throw new Error(decoded.reason);
  return decoded.past;
}

test('until a pause is measured, a million records add a second', () => {
  expect(pauseMsAfter(EMPTY_PAST, 200)).toBe(2_012);
});

test('a measured pause includes its records, and grows if they have become smaller', () => {
  const past = afterDefrag(EMPTY_PAST, 1, 4_012, 200);
  expect([pauseMsAfter(past, 200), pauseMsAfter(past, 100), pauseMsAfter(past, 1e6)]).toEqual([4_012, 6_012, 4_012]);
});

test('earlier pauses with large records do not outvote one with small records', () => {
  const large = afterDefrag(afterDefrag(EMPTY_PAST, 1, 2_012, 1e9), 2, 2_012, 1e9);
  expect(pauseMsAfter(afterDefrag(large, 3, 4_012, 200), 200)).toBe(4_012);
});
