import { expect, test } from 'vitest';
import type { MetricsSample } from '../metrics-sample.ts';
import { type SamplePair, uncheckedByMetrics } from './evaluate.ts';

const NOW_MS = 1_800_000_000_000;
const INTERVAL_MS = 15 * 60_000;

function member(change: Partial<MetricsSample> = {}): SamplePair {
  const before = { atMs: NOW_MS - INTERVAL_MS, startedSeconds: NOW_MS / 1000 - 86_400 };
  return { id: 'a1', name: 'm1', before, after: { ...before, atMs: NOW_MS, fsync: { count: 900, sum: 1, buckets: [] }, ...change } };
}

test('a whole interval between two doctor runs checks everything', () => {
  expect(uncheckedByMetrics([member(), member()], INTERVAL_MS)).toEqual([]);
});

test.each<readonly [string, readonly SamplePair[], number]>([
  ['the daemon has just started', [member()], 5_000],
  ['a member has restarted', [member(), member({ startedSeconds: NOW_MS / 1000 - 10 })], INTERVAL_MS],
  ['no metrics can be read', [], INTERVAL_MS],
])('a slow disk and frequent elections are not ruled out if %s', (_, pairs, observedMs) => {
  expect(uncheckedByMetrics(pairs, observedMs)).toEqual(expect.arrayContaining(['slow-disk', 'starved-member', 'leader-changes']));
});

test('a member that has hardly written since its start does not show that its disk is fast', () => {
  expect(uncheckedByMetrics([member({ fsync: { count: 12, sum: 1, buckets: [] } })], INTERVAL_MS)).toEqual(['slow-disk']);
});
