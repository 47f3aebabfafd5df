import { expect, test } from 'vitest';
import { clusterOf, HOUR_MS, POLICY, TIDY } from '../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST, NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { withChange } from '../record/entries.ts';
import { changesBeforeRound } from '../record/observations.ts';
import { plan } from './plan.ts';
import type { ClusterState } from './types.ts';

const revisionAt = (hour: number) => BigInt(Math.max(0, hour + 1) * 2_000);
const OWN = { atMs: NOW_MS - HOUR_MS, revision: 10n };

/** Runs a timer every hour for three weeks. @returns the hour of its first compaction */
function takeoverHour(at: (hour: number) => Partial<ClusterState>, { policy = POLICY, past = EMPTY_PAST } = {}) {
  for (let hour = 0; hour < 21 * 24; hour++) {
    const nowMs = NOW_MS + hour * HOUR_MS;
    const timeline = { nowMs, revision: revisionAt(hour), compactRevision: past.compaction?.revision ?? 0n, marks: past.marks ?? [] };
    const state = clusterOf(1, { each: () => TIDY, ...timeline, past, ...at(hour) });
    const planned = plan(state, policy, { kind: 'routine', since: nowMs });
    if (planned.action?.kind === 'compact') return hour;
    past = changesBeforeRound({ work: { kind: 'routine' }, withoutDaemon: true }, state, { plan: planned, policy }).reduce(
      withChange,
      past,
    );
  }
  return undefined;
}

test('a retention that etcd is set to is respected, and given back after a mistaken takeover', () => {
  const visible = () => ({ autoCompaction: { ms: 72 * HOUR_MS } });
  expect(takeoverHour(visible)).toBeUndefined();
  expect(takeoverHour(visible, { past: { ...EMPTY_PAST, compaction: OWN } })).toBeUndefined();
  expect(takeoverHour(visible, { policy: { ...POLICY, binding: { ...POLICY.binding, keep: true } } })).toBe(1);
});

test('a retention of 72 hours that cannot be seen is respected, because the compacted revision moves', () => {
  expect(takeoverHour((hour) => ({ compactRevision: revisionAt(hour - 72) }))).toBeUndefined();
});

test('a nightly job that keeps a week is respected', () => {
  const nightly = (hour: number) => ({ revision: revisionAt(hour + 168), compactRevision: revisionAt(hour - (hour % 24)) });
  expect(takeoverHour((hour) => ({ ...nightly(hour), autoCompaction: 'off' }))).toBeUndefined();
});

test('a cluster that nothing compacts is taken over: at once if its settings show that, and otherwise after four days', () => {
  expect(takeoverHour(() => ({ autoCompaction: 'off' }))).toBe(1);
  expect(takeoverHour(() => ({}))).toBe(96);
});

test('days without writes do not count as observation', () => {
  expect(takeoverHour((hour) => ({ revision: 5n + revisionAt(hour - 200) }))).toBe(296);
});

test('a compactor that has stopped is replaced after eight days', () => {
  expect(takeoverHour((hour) => ({ compactRevision: revisionAt(Math.min(hour, 10) - 5) }))).toBe(10 + 8 * 24);
});

test('a compaction for the quota or on request is no takeover, but a routine one of an earlier release is', () => {
  expect(takeoverHour(() => ({}), { past: { ...EMPTY_PAST, compaction: { ...OWN, oneOff: true } } })).toBe(96);
  expect(takeoverHour(() => ({}), { past: { ...EMPTY_PAST, compaction: OWN } })).toBe(1);
});

test("an operator's single compaction suspends ours for a day", () => {
  expect(takeoverHour(() => ({ compactRevision: 20n }), { past: { ...EMPTY_PAST, compaction: OWN } })).toBe(25);
});
