import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { MaintenanceHistory } from './planner/types.ts';
import { lastDoneOf, merged, EMPTY_HISTORY, historyOf, withoutEntriesAfter, withChange, type Change } from './record-entries.ts';
import { decodeRecord, encodeRecord, MAX_RECORD_BYTES } from './record-format.ts';

const T = Date.UTC(2026, 10, 22);
const defrag = (atMs: number) => ({ atMs, tookMs: 1500, beforeBytes: 3e8, afterBytes: 1e8, inUseBytes: 9e7 });

function pastAfter(changes: readonly Change[]): MaintenanceHistory {
  return changes.reduce(withChange, EMPTY_HISTORY);
}

const everything = pastAfter([
  { kind: 'compacted', atMs: T, revision: 2n ** 62n },
  { kind: 'defragmented', member: 'f00d', defrag: defrag(T + 1) },
  { kind: 'disarmed', atMs: T + 2 },
  { kind: 'failed', atMs: T + 3, rule: 'surprise', reason: 'm2 did not shrink' },
  { kind: 'ended', atMs: T + 4, member: 'f00d' },
]);

/** The times differ, so that one entry is the newest. */
const somePast = fc.uniqueArray(fc.integer({ min: 1, max: 1e6 }), { minLength: 4, maxLength: 4 }).chain(([a, b, c, d]) =>
  fc.subarray<Change>([
    { kind: 'compacted', atMs: a!, revision: BigInt(a!) },
    { kind: 'defragmented', member: 'a', defrag: defrag(b!) },
    { kind: 'defragmented', member: 'b', defrag: defrag(c!) },
    { kind: 'disarmed', atMs: d! },
  ]),
);

describe('the maintenance record', () => {
  test('round-trips, including 64-bit revisions', () => {
    expect(decodeRecord(encodeRecord(everything))).toEqual({ past: everything, clusterId: undefined });
    expect(decodeRecord(encodeRecord(everything, 'f00d'))).toEqual({ past: everything, clusterId: 'f00d' });
    expect(decodeRecord(encodeRecord(EMPTY_HISTORY))).toEqual({ past: EMPTY_HISTORY, clusterId: undefined });
  });

  test('keeps the newest of each entry, in any merge order', () => {
    fc.assert(
      fc.property(somePast, somePast, (x, y) => {
        const [a, b] = [pastAfter(x), pastAfter(y)];
        const both = merged(a, b);
        expect(merged(both, a)).toEqual(both);
        expect(merged(both, b)).toEqual(both);
        expect(both.disarmedMs).toBe(
          Math.max(a.disarmedMs ?? -1, b.disarmedMs ?? -1) >= 0 ? Math.max(a.disarmedMs ?? 0, b.disarmedMs ?? 0) : undefined,
        );
        for (const member of ['a', 'b']) {
          const times = [a, b].flatMap(({ defrags }) => defrags[member]?.atMs ?? []);
          expect(both.defrags[member]?.atMs).toBe(times.length === 0 ? undefined : Math.max(...times));
        }
      }),
      { seed: 5, numRuns: 100 },
    );
  });

  test('contains the revisions of a defragmentation, which earlier versions did not write', () => {
    const defrags = { a: { ...defrag(T), revision: '5000', compactRevision: '4900' }, b: defrag(T) };
    const past = { ...EMPTY_HISTORY, defrags, compaction: { atMs: T, revision: 5000n, newest: true as const } };
    expect(decodeRecord(encodeRecord(past))).toMatchObject({ past });
  });

  test('contains the rates of several defragmentations, each once', () => {
    const changes = [1, 2, 3].map((nth): Change => ({
      kind: 'defragmented',
      member: 'a',
      defrag: { ...defrag(T + nth), inUseBytes: nth * 9e7 },
    }));
    const past = pastAfter(changes);
    expect(past.defrags['a']!.rates).toHaveLength(3);
    expect(withChange(past, changes[2]!)).toEqual(past);
    expect(decodeRecord(encodeRecord(past))).toEqual({ past, clusterId: undefined });
    for (const rates of ['1', [1, 'x'], [0], [-1]]) {
      const text = JSON.stringify({ schema: 1, defrags: { a: { ...defrag(T), rates } } });
      expect(decodeRecord(text)).toMatchObject({ reason: expect.stringContaining('defrags.a.rates') as string });
    }
  });

  test('reports when each kind of step was last done, on any member', () => {
    const more = pastAfter([{ kind: 'defragmented', member: 'beef', defrag: defrag(T - 9) }]);
    expect(lastDoneOf(merged(everything, more))).toEqual({ compact: T, defrag: T + 1, disarm: T + 2 });
    expect(lastDoneOf(EMPTY_HISTORY)).toEqual({});
  });

  test('counts consecutive failures until a round succeeds', () => {
    const failed = (atMs: number): Change => ({ kind: 'failed', atMs, rule: 'surprise', reason: 'why' });
    const twice = pastAfter([failed(T), failed(T + 1)]);
    expect(historyOf(twice).failure).toEqual({ atMs: T + 1, count: 2, rule: 'surprise', reason: 'why' });
    const over = withChange(twice, { kind: 'recovered', atMs: T + 2 });
    expect(historyOf(over).failure).toBeUndefined();
    // Another copy of the record may still have the failures.
    expect(historyOf(merged(twice, over)).failure).toBeUndefined();
    expect(historyOf(withChange(over, failed(T + 3))).failure?.count).toBe(1);
    expect(withChange(EMPTY_HISTORY, { kind: 'recovered', atMs: T })).toBe(EMPTY_HISTORY);
  });

  test('drops entries from the future, because a wrong clock would otherwise extend a cooldown for years', () => {
    expect(withoutEntriesAfter(everything, T + 4)).toEqual(everything);
    expect(withoutEntriesAfter(everything, T - 1)).toEqual(EMPTY_HISTORY);
    const some = withoutEntriesAfter(everything, T + 1);
    expect(some).toMatchObject({ disarmedMs: undefined, failure: undefined });
    expect(Object.keys(some.defrags)).toEqual(['f00d']);
  });

  test('stays small with many members and long reasons', () => {
    let past = withChange(everything, { kind: 'failed', atMs: T + 9, rule: 'surprise', reason: 'x'.repeat(100_000) });
    for (let member = 0; member < 500; member++)
      past = withChange(past, {
        kind: 'defragmented',
        member: `ffffffffffff${(0x1000 + member).toString(16)}`,
        defrag: defrag(T + member),
      });
    expect(encodeRecord(past).length).toBeLessThan(MAX_RECORD_BYTES);
    expect(Object.keys(past.defrags)).toHaveLength(32);
    expect(past.defrags[`ffffffffffff${(0x1000 + 499).toString(16)}`]).toBeDefined();
  });

  test.each([
    ['invalid JSON', '{"schema":1'],
    ['a different document', '[1,2]'],
    ['no schema', '{}'],
    ['schema 0', '{"schema":0,"defrags":{}}'],
    ['no defrags', '{"schema":1}'],
    ['a damaged time', '{"schema":1,"defrags":{},"disarmedMs":-1}'],
    ['an invalid revision', '{"schema":1,"defrags":{},"compaction":{"atMs":1,"revision":"1e9"}}'],
    ['a compaction without a time', '{"schema":1,"defrags":{},"compaction":{"revision":"1"}}'],
    ['an invalid compaction', '{"schema":1,"defrags":{},"compaction":1}'],
    ['an invalid member ID', '{"schema":1,"defrags":{"m1":{}}}'],
    ['a defragmentation without sizes', '{"schema":1,"defrags":{"a":{"atMs":1,"tookMs":1,"beforeBytes":1,"afterBytes":1}}}'],
    ['a defragmentation without any size', '{"schema":1,"defrags":{"a":{"atMs":1,"tookMs":1}}}'],
    ['a failure without a reason', '{"schema":1,"defrags":{},"failure":{"atMs":1,"count":1,"rule":"x"}}'],
    ['an invalid failure', '{"schema":1,"defrags":{},"failure":"x"}'],
    ['too many bytes', `{"schema":1,"defrags":{},"x":"${'y'.repeat(MAX_RECORD_BYTES)}"}`],
  ])('is rejected if it has %s', (_, text) => {
    expect(decodeRecord(text)).toEqual({ reason: expect.stringMatching(/expected|its schema|JSON|longer/) as string, newer: false });
  });

  test('from a later version is recognized, because it must not be overwritten', () => {
    expect(decodeRecord('{"schema":2,"defrags":[]}')).toMatchObject({ newer: true });
  });
});
