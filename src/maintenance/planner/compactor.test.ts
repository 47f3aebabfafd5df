import { describe, expect, test } from 'vitest';
import { clusterOf, HOUR_MS, MINUTE_MS, ROUTINE, POLICY, TIDY } from '../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST, NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { changesBeforeRound, withChange } from '../record-entries.ts';
import { plan } from './plan.ts';
import type { ClusterState, Keep } from './types.ts';

const revisionAt = (hour: number) => BigInt(Math.max(0, hour + 1) * 2_000);
const OWN = { atMs: NOW_MS - HOUR_MS, revision: 10n };

/** Runs a timer every hour for three weeks. @returns the hour of its first compaction */
function takeoverHour(at: (hour: number) => Partial<ClusterState>, { policy = POLICY, past = EMPTY_PAST, withoutDaemon = true } = {}) {
  for (let hour = 0; hour < 21 * 24; hour++) {
    const nowMs = NOW_MS + hour * HOUR_MS;
    const timeline = { nowMs, revision: revisionAt(hour), compactRevision: past.compaction?.revision ?? 0n, marks: past.marks ?? [] };
    const state = clusterOf(1, { each: () => TIDY, ...timeline, past, ...at(hour) });
    const planned = plan(state, policy, { kind: 'routine', since: nowMs });
    if (planned.action?.kind === 'compact') return hour;
    past = changesBeforeRound({ work: { kind: 'routine' }, withoutDaemon }, state, { plan: planned, policy }).reduce(withChange, past);
  }
  return undefined;
}

test('a retention that etcd applies is respected, and given back after a mistaken takeover', () => {
  const visible = (hour: number) => ({ autoCompaction: { ms: 72 * HOUR_MS }, compactRevision: revisionAt(hour - 72) });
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

test('the bump of a restore does not suspend the compaction that etcd-warden did before', () => {
  const bumped = (hour: number) => ({ revision: 1_000_000_020n + revisionAt(hour), compactRevision: 1_000_000_020n });
  expect(takeoverHour(bumped, { past: { ...EMPTY_PAST, compaction: OWN } })).toBe(1);
  const foreign = { atMs: NOW_MS, revision: 15n, isRepeated: false };
  expect(takeoverHour(bumped, { past: { ...EMPTY_PAST, compaction: OWN, foreign } })).toBeGreaterThan(24);
});

describe.each([0n, 1_000_000_000_000n])('the bump of a cluster that etcd-warden has never compacted, with a log after %i', (logOffset) => {
  const BUMP = 1_000_000_020n;
  /** The raft log starts with the restore, and has one entry for each revision since. */
  function restored(hour: number, { bump = BUMP, compacted = 0n, hoursAgo = 0 } = {}): Partial<ClusterState> {
    const written = revisionAt(hour + hoursAgo);
    const members = clusterOf(1, { each: () => TIDY }).members.map((member) => ({ ...member, raftIndex: logOffset + written + 5n }));
    return { revision: bump + written, compactRevision: bump + compacted, members };
  }

  test.each([BUMP, 1_000_000n])('delays no compaction, at revision %i', (bump) => {
    const policy = { ...POLICY, binding: { ...POLICY.binding, keep: true } };
    expect(takeoverHour((hour) => restored(hour, { bump }), { policy })).toBe(1);
    expect(takeoverHour((hour) => ({ ...restored(hour, { bump }), autoCompaction: 'off' }))).toBe(1);
    expect(takeoverHour((hour) => restored(hour, { bump }))).toBe(96);
  });

  test('is no regular compactor if a second restore repeats it', () => {
    expect(takeoverHour((hour) => (hour < 10 ? restored(hour) : restored(hour - 10, { bump: 2n * BUMP })))).toBe(10 + 96);
  });

  test('does not hide a retention that cannot be seen, or a nightly job', () => {
    expect(takeoverHour((hour) => restored(hour, { compacted: revisionAt(hour - 72) }))).toBeUndefined();
    const nightly = (hour: number) => restored(hour, { hoursAgo: 200, compacted: revisionAt(32 + hour - (hour % 24)) });
    expect(takeoverHour((hour) => ({ ...nightly(hour), autoCompaction: 'off' }))).toBeUndefined();
  });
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

test('a daemon without backups dates revisions that its samples do not cover', () => {
  expect(takeoverHour(() => ({ autoCompaction: 'off' }), { withoutDaemon: false })).toBe(1);
  const policy = { ...POLICY, keep: { ms: 168 * HOUR_MS }, binding: { ...POLICY.binding, keep: true } };
  // A compaction waits until it removes a tenth of what it keeps.
  expect(takeoverHour(() => ({}), { policy, withoutDaemon: false })).toBe(168 + 16);
  expect(takeoverHour(() => ({ autoCompaction: { ms: 72 * HOUR_MS } }), { withoutDaemon: false })).toBe(162);
});

describe('an etcd that is set to a retention', () => {
  const TEN_MINUTES = { ms: 10 * MINUTE_MS };
  /** Clients have written 10 000 revisions a minute for 100 minutes. */
  const revisionAgo = (minutes: number) => BigInt((100 - minutes) * 10_000);
  const marks = Array.from({ length: 100 }, (_, at) => ({ timeMs: NOW_MS - (100 - at) * MINUTE_MS, revision: revisionAgo(100 - at) }));

  /** @returns the revision that etcd-warden compacts to */
  function targetWith(autoCompaction: Keep, changes: Partial<ClusterState>, gauges?: { startedMs: number }) {
    const state = clusterOf(3, { each: () => TIDY, revision: revisionAgo(0), marks, autoCompaction, ...changes });
    const members = state.members.map((one, at) => (at === 2 ? { ...one, gauges: gauges && { ...one.gauges!, ...gauges } } : one));
    const { action } = plan({ ...state, members }, POLICY, ROUTINE);
    return action?.kind === 'compact' ? BigInt(action.revision) : undefined;
  }

  test('keeps the job just before its next compaction, when its oldest revision is 2.1 retentions old', () => {
    expect(targetWith(TEN_MINUTES, { compactRevision: revisionAgo(21) })).toBeUndefined();
    expect(targetWith({ revisions: 1_000 }, { compactRevision: revisionAgo(5) - 1_000n })).toBeUndefined();
  });

  test('keeps the job if the cluster was idle until a moment ago', () => {
    const idle = marks.map(({ timeMs }, at) => ({ timeMs, revision: at < 85 ? 5_000n : revisionAgo(0) }));
    expect(targetWith(TEN_MINUTES, { compactRevision: 5_000n, marks: idle })).toBeUndefined();
  });

  test('keeps the job while a member has restarted lately', () => {
    expect(targetWith(TEN_MINUTES, { compactRevision: 0n }, { startedMs: NOW_MS - 20 * MINUTE_MS })).toBeUndefined();
    expect(targetWith(TEN_MINUTES, { compactRevision: 0n }, { startedMs: NOW_MS - 25 * MINUTE_MS })).toBe(revisionAgo(10));
  });

  test('loses the job if older revisions remain, and its retention stays in force', () => {
    expect(targetWith(TEN_MINUTES, { compactRevision: revisionAgo(24) })).toBe(revisionAgo(10));
    expect(targetWith({ revisions: 1_000 }, { compactRevision: revisionAgo(13) })).toBe(revisionAgo(0) - 1_000n);
  });

  test('gets the job back only when it compacts', () => {
    const past = { ...EMPTY_PAST, compaction: { atMs: NOW_MS - 5 * MINUTE_MS, revision: revisionAgo(15) } };
    expect(targetWith(TEN_MINUTES, { compactRevision: revisionAgo(15), past })).toBe(revisionAgo(10));
    expect(targetWith(TEN_MINUTES, { compactRevision: revisionAgo(14), past })).toBeUndefined();
  });
});
