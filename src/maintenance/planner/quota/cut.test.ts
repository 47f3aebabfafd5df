import { describe, expect, test } from 'vitest';
import { QUOTA, simulate } from '../../../../test/support/maintenance/growing-cluster.ts';
import { actionText, clusterOf, HOUR_MS, MIB, POLICY, ROUTINE, rulesOf, stepsOf } from '../../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST, memberState, NOW_MS } from '../../../../test/support/maintenance/plans.ts';
import { plan } from '../plan.ts';
import type { ClusterState, MemberState } from '../types.ts';
import { GrowthTracker } from './growth.ts';
import { noticesOf } from './notices.ts';
import { pressureOf } from './pressure.ts';

const STREAMING = { gauges: { ...memberState('m1').gauges!, snapshotStreams: 1 } };
const CUT = { atMs: NOW_MS - HOUR_MS, revision: 100n, step: 0, headRevision: 200n, isEarly: true, earlyMs: NOW_MS - HOUR_MS };

/** The quota is 1000 MiB, and the history is that of revisions 100 to 1000. */
function using(mib: number, changes: Partial<ClusterState> = {}, each: (number: number) => Partial<MemberState> = () => ({})) {
  const sizes = { dbSize: mib * MIB, dbSizeInUse: mib * MIB, quota: { bytes: 1000 * MIB, source: 'status' } } as const;
  return clusterOf(3, { revision: 1000n, compactRevision: 100n, ...changes, each: (number) => ({ ...sizes, ...each(number) }) });
}
const next = (state: ClusterState, policy = POLICY) => actionText(plan(state, policy, { kind: 'cut', since: NOW_MS }));
const live = (mib: number) => ({ keys: 100, bytes: mib * MIB, whole: true });

test('the example in cut.ts: a second step corrects the first, and a burst lowers the limit', () => {
  const { plans, refusedSeconds } = simulate({
    live: 0.2,
    history: 0.5,
    liveRevisions: 600,
    revisions: 5_000,
    load: (second) => ({ history: second <= 120 ? 0.001 : 0.01 }),
    valueBytes: Math.ceil(QUOTA / 10_000),
    seconds: 138,
  });
  const percentOf = (bytes: number): number => Math.round((1000 * bytes) / QUOTA) / 10;
  const timeline = plans.map(({ second, state, action }) => {
    const { member, inUseBytes, expectedBytes, limitBytes, targetBytes } = pressureOf(state.members, state)!;
    const [file, inUse, expected, limit, target] = [member.dbSize, inUseBytes, expectedBytes, limitBytes, targetBytes].map(percentOf);
    return { second, file, inUse, expected, limit, target, action: actionText({ action }) };
  });

  // Sizes are in percent of the quota.
  expect(timeline).toEqual([
    { second: 55, file: 75.5, inUse: 75.5, expected: 3.2, limit: 80, target: 72.5, action: undefined },
    { second: 104, file: 80.4, inUse: 80.4, expected: 3.4, limit: 80, target: 72.5, action: 'compact 896' },
    { second: 105, file: 80.5, inUse: 77.5, expected: 3.4, limit: 80, target: 72.5, action: 'compact 1411' },
    { second: 106, file: 80.5, inUse: 72.5, expected: 3.4, limit: 80, target: 72.5, action: undefined },
    { second: 127, file: 80.9, inUse: 80.9, expected: 22.2, limit: 72.2, target: 65.7, action: 'compact 3001' },
    { second: 128, file: 81.9, inUse: 66, expected: 22.2, limit: 72.2, target: 65.7, action: undefined },
    { second: 135, file: 81.9, inUse: 73, expected: 27.5, limit: 66.9, target: 61, action: 'compact 4226' },
    { second: 136, file: 81.9, inUse: 61.7, expected: 27.5, limit: 66.9, target: 61, action: undefined },
  ]);
  expect(refusedSeconds).toBe(0);
});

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
    expect(next(using(700, {}, (number) => (number === 1 ? { ...STREAMING, dbSizeInUse: 900 * MIB } : {})))).toBeUndefined();
    expect(next(using(900, {}, (number) => (number === 1 ? STREAMING : {})))).toBe('compact 300');
  });

  test.each<[string, Partial<MemberState>]>([
    ['sends a raft snapshot', { gauges: { ...STREAMING.gauges, snapshotStreams: 0, raftSnapshotInflight: true } }],
    ['applies slowly', { raftAppliedIndex: 0n, raftIndex: 5_000n }],
    ['fails a linearizable read', { readMs: undefined }],
    ['still compacts', { compacting: true }],
  ])('the size of a member that %s causes no cut, but its quota counts', (_, trouble) => {
    const troubled = (changes: Partial<MemberState>) => (number: number) =>
      number === 2 ? { ...trouble, dbSizeInUse: 900 * MIB, ...changes } : { raftIndex: 5_000n, raftAppliedIndex: 5_000n };
    expect(next(using(700, {}, troubled({})))).toBeUndefined();
    expect(next(using(700, {}, troubled({ quota: { bytes: 800 * MIB, source: 'status' } })))).toMatch(/^compact/);
  });

  test('if every member serves a snapshot, the cut waits for as long as there is time', () => {
    const growing = (mibPerSecond: number) => ({ growth: { bytesPerSecond: mibPerSecond * MIB, horizonMs: 0, addedBytes: 0 } });
    const actionAt = (mibPerSecond: number) =>
      plan(
        using(900, growing(mibPerSecond), () => STREAMING),
        POLICY,
        ROUTINE,
      ).action;
    expect(actionAt(10)).toMatchObject({ kind: 'await-snapshot', atMostMs: 7_000 });
    expect(actionAt(50)).toMatchObject({ kind: 'compact' });
  });

  describe('with 300 MiB of history, of which the daemon has seen 200 being written after revision 900', () => {
    const written = [
      { revision: '900', bytes: 0 },
      { revision: '1000', bytes: 200 * MIB },
    ];
    const withKeys = (keys: number, changes: Partial<ClusterState> = {}, isGrowing = false) =>
      using(800, {
        live: { ...live(500), keys, isGrowing },
        growth: { bytesPerSecond: 2 * MIB, horizonMs: 0, addedBytes: 0, written },
        ...changes,
      });

    test('a cheap step tries the earlier revisions first', () => {
      expect(next(withKeys(100))).toBe('compact 416');
    });

    test('without time for another step, only the measured bytes count, and what clients write during the step', () => {
      expect(next(withKeys(1_200_000))).toBe('compact 955');
    });

    test('a slow step that was measured counts, however few keys there are', () => {
      expect(next(withKeys(100, { past: { ...EMPTY_PAST, cut: { ...CUT, tookMs: 36_000 } } }))).toBe('compact 955');
    });

    test('the cut goes no deeper for lack of time if clients mostly add keys', () => {
      expect(next(withKeys(1_200_000, {}, true))).toBe('compact 905');
    });

    test('a step in vain ends the cut, unless time is running out', () => {
      const past = { ...EMPTY_PAST, cut: { ...CUT, atMs: NOW_MS, headRevision: 1000n, wasInVain: true as const } };
      expect(next(withKeys(100, { past }))).toBeUndefined();
      expect(next(withKeys(1_200_000, { past }))).toMatch(/^compact/);
    });
  });

  test('a member that hangs in a defragmentation delays a cut only until NOSPACE is imminent', () => {
    const hung = { reachable: false, silent: true, readMs: undefined, gauges: { ...memberState('m1').gauges!, defragInflight: true } };
    const withHung = (mib: number) => next(using(mib, {}, (number) => (number === 3 ? hung : {})));
    expect([withHung(900), withHung(980)]).toEqual([undefined, expect.stringMatching(/^compact/)]);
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

  test('that estimate holds until NOSPACE if the number of keys grows too', () => {
    expect(next(using(990, { live: { ...live(64), whole: false, estimatedBytes: 960 * MIB, isGrowing: true } }))).toBeUndefined();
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
    const past = { ...EMPTY_PAST, cut: { ...CUT, isEarly: false, earlyMs: undefined } };
    const state = using(700, { past }, () => ({ dbSize: 900 * MIB }));
    expect(actionText(plan(state, POLICY, ROUTINE))).toBe('defrag 2a');
  });
});

test('at the same growth, large values are cut earlier, because each commit copies several of them', () => {
  const isDueAfter = (writes: bigint) => {
    const tracker = new GrowthTracker();
    tracker.observe({ inUseBytes: 39 * MIB, fileBytes: 39 * MIB, quotaBytes: 64 * MIB, revision: 100n }, 0);
    tracker.observe({ inUseBytes: 42 * MIB, fileBytes: 42 * MIB, quotaBytes: 64 * MIB, revision: 100n + writes }, 6_000);
    return tracker.isRoundDue;
  };
  expect([isDueAfter(3_000n), isDueAfter(3n)]).toEqual([false, true]);
});

test('the pages that a backup holds on one member cost no history, as a burst of that size would', () => {
  function nextAfterJump(cause: 'burst' | 'other-member'): string | undefined {
    const tracker = new GrowthTracker();
    const probe = (mib: number, revision: bigint, atMs: number): void =>
      tracker.observe({ inUseBytes: mib * MIB, fileBytes: 840 * MIB, quotaBytes: 1000 * MIB, revision }, atMs);
    const sizesOf = (mib: number) => ({ dbSize: 840 * MIB, dbSizeInUse: mib * MIB });
    probe(690, 998n, 0);
    if (cause === 'other-member') tracker.switchMember(sizesOf(690), sizesOf(840));
    probe(840, 1000n, 2_000);
    const facts = { growth: tracker.growth, live: { ...live(405), keys: 850_000 } };
    return next(using(690, facts, (number) => (number === 1 ? { ...STREAMING, ...sizesOf(840) } : {})));
  }
  expect(nextAfterJump('burst')).toBe('compact 999');
  expect(nextAfterJump('other-member')).toBeUndefined();
});
