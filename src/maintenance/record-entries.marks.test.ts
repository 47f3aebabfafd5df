import { expect, test } from 'vitest';
import { compactTo } from './planner/compaction-target.ts';
import type { RevisionMark } from './planner/types.ts';
import { EMPTY_HISTORY, MAX_MARKS, merged, mergedMarks, withChange, withoutEntriesAfter } from './record-entries.ts';
import { decodeRecord, encodeRecord } from './record-format.ts';

const MINUTE = 60_000;
const mark = (minutes: number, revision = minutes): RevisionMark => ({ timeMs: minutes * MINUTE, revision: BigInt(revision) });

test('after months of rounds, a compaction keeps what was asked for, and at most a third more', () => {
  const now = 120 * 1440;
  let marks: readonly RevisionMark[] | undefined;
  for (let minutes = 10; minutes <= now; minutes += 10) marks = mergedMarks(marks, [mark(minutes)]);
  expect(marks).toHaveLength(MAX_MARKS);
  const state = { nowMs: now * MINUTE, revision: BigInt(now), compactRevision: 0n, marks: marks!, alarms: [] };
  for (const keep of [10, 60, 1440, 7 * 1440, 60 * 1440]) {
    const kept = now - Number(compactTo({ ms: keep * MINUTE }, state).revision);
    expect(kept).toBeGreaterThanOrEqual(keep);
    expect(kept).toBeLessThanOrEqual((keep * 4) / 3);
  }
});

test('marks from before a rollback, and from a clock that is ahead, are dropped', () => {
  const marks = mergedMarks([mark(1, 100), mark(2, 500)], [mark(3, 200), mark(99, 300)]);
  expect(withoutEntriesAfter({ ...EMPTY_HISTORY, marks }, 5 * MINUTE).marks).toEqual([mark(1, 100), mark(3, 200)]);
});

test('a round that could not read the record does not erase its marks, and 64-bit revisions are stored exactly', () => {
  const [old, late] = [mark(1), { timeMs: 2 * MINUTE, revision: 2n ** 62n + 1n }];
  const past = merged(withChange(EMPTY_HISTORY, { kind: 'observed', mark: late }), { ...EMPTY_HISTORY, marks: [old] });
  expect(decodeRecord(encodeRecord(past))).toMatchObject({ past: { marks: [old, late] } });
});
