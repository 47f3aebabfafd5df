import { describe, expect, test } from 'vitest';
import { isCompactionRunning, gaugesOf, needsAnotherReading } from './member-probe.ts';
import type { MetricsReading } from './metrics-parser.ts';

const QUIET: MetricsReading = {
  memberId: 'a1',
  quotaBytes: 0,
  openReads: 1,
  snapshotCalls: 0,
  hashCalls: 0,
  defragmentCalls: 0,
  defragInflight: 0,
  snapshotsApplied: 0,
  snapshotsSent: undefined,
  snapshotsReceived: undefined,
  startedSeconds: 1_700_000_000.25,
  compactionsBegun: 3,
  compactionsEnded: 3,
  compactRevision: 10,
};

function streams(...changes: readonly Partial<MetricsReading>[]): number | undefined {
  return gaugesOf(changes.map((change) => ({ ...QUIET, ...change }))).snapshotStreams;
}

describe('a snapshot stream', () => {
  test('shows in the number of running calls', () => {
    expect(streams({})).toBe(0);
    expect(streams({ snapshotCalls: 2, openReads: 1 })).toBe(2);
    expect(streams({ snapshotCalls: 0, openReads: 3 })).toBe(0);
  });

  test('otherwise shows in the read transactions, if every reading has an extra one', () => {
    const uncounted = { snapshotCalls: undefined };
    expect(streams({ ...uncounted, openReads: 3 }, { ...uncounted, openReads: 2 })).toBe(1);
    expect(streams({ ...uncounted, openReads: 3 }, { ...uncounted, openReads: 1 })).toBe(0);
    // During a commit, etcd's own transaction is closed for a moment.
    expect(streams({ ...uncounted, openReads: 0 })).toBe(0);
  });

  test('is unknown if both metrics are missing', () => {
    expect(streams({ snapshotCalls: undefined, openReads: undefined })).toBeUndefined();
  });

  test('needs more readings only if the first ones show an open transaction', () => {
    const open = { ...QUIET, snapshotCalls: undefined, openReads: 2 };
    expect(needsAnotherReading([open])).toBe(true);
    expect(needsAnotherReading([open, open])).toBe(true);
    expect(needsAnotherReading([open, { ...open, openReads: 1 }])).toBe(false);
    expect(needsAnotherReading([{ ...open, openReads: undefined }])).toBe(false);
    expect(needsAnotherReading([{ ...open, snapshotCalls: 0 }])).toBe(false);
  });
});

test('a defragmentation shows in its gauge, or in a waiting call', () => {
  const inflight = (change: Partial<MetricsReading>): boolean | undefined => gaugesOf([{ ...QUIET, ...change }]).defragInflight;
  expect(inflight({})).toBe(false);
  expect(inflight({ defragInflight: 1 })).toBe(true);
  expect(inflight({ defragmentCalls: 1 })).toBe(true);
  expect(inflight({ defragInflight: undefined, defragmentCalls: 0 })).toBe(false);
  expect(inflight({ defragInflight: undefined, defragmentCalls: undefined })).toBeUndefined();
});

test('running hash calls are counted, or unknown', () => {
  expect(gaugesOf([QUIET]).hashCalls).toBe(0);
  expect(gaugesOf([QUIET, { ...QUIET, hashCalls: 2 }]).hashCalls).toBe(2);
  expect(gaugesOf([{ ...QUIET, hashCalls: undefined }]).hashCalls).toBeUndefined();
});

test('a raft snapshot that is being sent, received or applied shows in the metrics', () => {
  const inflight = (change: Partial<MetricsReading>): boolean | undefined => gaugesOf([{ ...QUIET, ...change }]).raftSnapshotInflight;
  expect(inflight({})).toBe(false);
  for (const name of ['snapshotsApplied', 'snapshotsSent', 'snapshotsReceived'] as const) expect(inflight({ [name]: 1 })).toBe(true);
  expect(inflight({ snapshotsApplied: undefined })).toBeUndefined();
});

test("a member's start time is converted to ms", () => {
  expect(gaugesOf([QUIET]).startedMs).toBe(1_700_000_000_250);
  expect(gaugesOf([{ ...QUIET, startedSeconds: undefined }]).startedMs).toBeUndefined();
});

test('a compaction is running while more have started than finished', () => {
  expect(isCompactionRunning(QUIET)).toBe(false);
  expect(isCompactionRunning({ ...QUIET, compactionsBegun: 4 })).toBe(true);
  expect(isCompactionRunning({ ...QUIET, compactionsEnded: undefined })).toBeUndefined();
  expect(isCompactionRunning({ ...QUIET, compactionsBegun: undefined })).toBeUndefined();
});

test('at least one reading is required', () => {
  expect(() => gaugesOf([])).toThrow(RangeError);
});
