import { describe, expect, test } from 'vitest';
import { actionText, clusterOf, HOUR_MS, MIB, POLICY, ROUTINE, rulesOf, stepsOf } from '../../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST, memberState, NOW_MS } from '../../../../test/support/maintenance/plans.ts';
import { plan } from '../plan.ts';
import type { ClusterState, MemberState } from '../types.ts';
import { GrowthTracker } from './growth.ts';
import { noticesOf } from './notices.ts';

const STREAMING = { gauges: { ...memberState('m1').gauges!, snapshotStreams: 1 } };
const CUT = { atMs: NOW_MS - HOUR_MS, revision: 100n, step: 0, headRevision: 200n, earlyMs: NOW_MS - HOUR_MS };

/** The quota is 1000 MiB, and the history is that of revisions 100 to 1000. */
function using(mib: number, changes: Partial<ClusterState> = {}, each: (number: number) => Partial<MemberState> = () => ({})) {
  const sizes = { dbSize: mib * MIB, dbSizeInUse: mib * MIB, quota: { bytes: 1000 * MIB, source: 'status' } } as const;
  return clusterOf(3, { revision: 1000n, compactRevision: 100n, ...changes, each: (number) => ({ ...sizes, ...each(number) }) });
}
const next = (state: ClusterState, policy = POLICY) => actionText(plan(state, policy, { kind: 'trim', since: NOW_MS }));
const live = (mib: number) => ({ keys: 100, bytes: mib * MIB, whole: true });

describe('near the quota', () => {
  test('history is cut without an earlier observation or a minimum of revisions, and no member is paused', () => {
    expect(next(using(799))).toBeUndefined();
    expect(stepsOf(plan(using(900), POLICY, ROUTINE))).toEqual(['compact 300']);
  });

  test('the backoff after a failed round does not delay a cut', () => {
    const failure = { atMs: NOW_MS - 1, count: 5, rule: 'timeout', reason: 'x' };
    expect(actionText(plan(using(900, { past: { ...EMPTY_PAST, failure } }), POLICY, ROUTINE))).toBe('compact 300');
  });

  test('history that its owner no longer wants goes first, and is not reported', () => {
    const { action } = plan(using(900, { autoCompaction: { revisions: 850 } }), POLICY, ROUTINE);
    expect(action).toMatchObject({ revision: '150', cut: { isEarly: false } });
  });

  test('compaction: off and an explicit emergencyKeep bind, and the run says so', () => {
    const keeping = (revisions: number) => ({
      ...POLICY,
      emergencyKeep: { revisions, ms: HOUR_MS },
      binding: { ...POLICY.binding, emergencyKeep: true },
    });
    const state = using(990);
    expect(next(state, keeping(800))).toBe('compact 200');
    for (const policy of [keeping(900), { ...POLICY, compaction: 'off' } as const]) {
      expect(next(state, policy)).toBeUndefined();
      expect(noticesOf(state, state, policy)).toMatchObject([{ code: 'history-kept' }]);
    }
  });

  test('revisions that the change log lacks are kept until NOSPACE is imminent', () => {
    expect(next(using(900, { recorded: 120n }))).toBe('compact 120');
    expect(next(using(900, { recorded: 100n }))).toBeUndefined();
    expect(next(using(980, { recorded: 100n }))).toBe('compact 358');
  });

  test('the pages that a snapshot holds cause no cut, but the other members still do', () => {
    expect(next(using(700, {}, (number) => (number === 1 ? { ...STREAMING, dbSizeInUse: 900 * MIB } : {})))).toBe('await snapshot 1a');
    expect(next(using(900, {}, (number) => (number === 1 ? STREAMING : {})))).toBe('compact 300');
  });

  test('a member that has outgrown the assumed quota has a larger one', () => {
    expect(next(using(3000, {}, () => ({ quota: { bytes: 2048 * MIB, source: 'default' } })))).toBeUndefined();
  });

  test('beside much live data, history may take half of the remaining room', () => {
    expect(next(using(890, { live: live(800) }))).toBeUndefined();
    expect(next(using(900, { live: live(800) }))).toBe('compact 213');
  });

  test('an estimate of the live data protects the history, but not until NOSPACE', () => {
    const estimated = { live: { ...live(64), whole: false, estimatedBytes: 990 * MIB } };
    expect(next(using(900, estimated))).toBeUndefined();
    expect(next(using(980, estimated))).toMatch(/^compact/);
  });

  test('bytes that an earlier cut could not free are not taken for history again, unless keys were deleted', () => {
    const past = { ...EMPTY_PAST, cut: { ...CUT, floor: { atMs: CUT.atMs, bytes: 850 * MIB, keys: 100 } } };
    expect(next(using(860, { past, live: live(400) }))).toBeUndefined();
    expect(next(using(860, { past, live: { ...live(40), keys: 10 } }))).toMatch(/^compact/);
  });

  test('free pages that history will reuse are defragmented only above 95 %, and then despite the cooldown', () => {
    const defrag = { atMs: NOW_MS - HOUR_MS, tookMs: 1, beforeBytes: 1, afterBytes: 1, inUseBytes: 1 };
    const past = { ...EMPTY_PAST, cut: CUT, defrags: { '2a': defrag } };
    const withFile = (mib: number) =>
      plan(
        using(700, { past }, () => ({ dbSize: mib * MIB })),
        POLICY,
        ROUTINE,
      );
    expect(rulesOf(withFile(940))).toEqual(['not-needed']);
    expect(actionText(withFile(960))).toBe('defrag 2a');
  });

  test('the space of history that had expired anyway is given back', () => {
    const past = { ...EMPTY_PAST, cut: { ...CUT, earlyMs: undefined } };
    const state = using(700, { past }, () => ({ dbSize: 900 * MIB }));
    expect(actionText(plan(state, POLICY, ROUTINE))).toBe('defrag 2a');
  });
});

test('at the same growth, large values are cut earlier, because each commit copies several of them', () => {
  const isDueAfter = (writes: bigint) => {
    const tracker = new GrowthTracker();
    tracker.observe({ inUseBytes: 39 * MIB, quotaBytes: 64 * MIB, revision: 100n }, 0);
    tracker.observe({ inUseBytes: 42 * MIB, quotaBytes: 64 * MIB, revision: 100n + writes }, 6_000);
    return tracker.isRoundDue;
  };
  expect([isDueAfter(3_000n), isDueAfter(3n)]).toEqual([false, true]);
});
