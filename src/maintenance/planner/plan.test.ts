import { describe, expect, test } from 'vitest';
import {
  clusterOf,
  defragRequest,
  HOUR_MS,
  actionText,
  MIB,
  MINUTE_MS,
  POLICY,
  reasonsOf,
  ROUTINE,
  rulesOf,
  stepsOf,
  TIDY,
  verdictOf,
} from '../../../test/support/maintenance/planner.ts';
import { memberState, NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { plan } from './plan.ts';
import type { ClusterState, MemberState, PastDefrag, Policy } from './types.ts';

const CLOSED = { configured: true, open: false, nextMs: NOW_MS + 3 * HOUR_MS };
const OPEN = { configured: true, open: true, nextMs: NOW_MS + 24 * HOUR_MS };
const NEAR_QUOTA = { dbSize: 1700 * MIB, dbSizeInUse: 1600 * MIB };

function done(atMs: number): PastDefrag {
  return { atMs, tookMs: 1000, beforeBytes: 900 * MIB, afterBytes: 300 * MIB, inUseBytes: 300 * MIB };
}

function withDefrags(state: ClusterState, defrags: Record<string, number>): ClusterState {
  return { ...state, past: { ...state.past, defrags: Object.fromEntries(Object.entries(defrags).map(([id, atMs]) => [id, done(atMs)])) } };
}

describe('routine defragmentation', () => {
  test('does nothing to an unfragmented cluster, and gives a reason for each member', () => {
    const result = plan(clusterOf(3, { each: () => TIDY }), POLICY, ROUTINE);
    expect(result).toMatchObject({ action: undefined, complete: true, noSpace: false, steps: [], againMs: undefined });
    expect(reasonsOf(result).map(({ rule, member }) => [rule, member])).toEqual([
      ['not-needed', 'm1'],
      ['not-needed', 'm2'],
      ['not-needed', 'm3'],
    ]);
  });

  test('includes a member with too much free space, by share and by size', () => {
    const of = (dbSize: number, dbSizeInUse: number): string | undefined =>
      actionText(
        plan(
          clusterOf(3, { each: (number) => (number === 3 ? { dbSize: dbSize * MIB, dbSizeInUse: dbSizeInUse * MIB } : TIDY) }),
          POLICY,
          ROUTINE,
        ),
      );
    expect(of(1000, 550)).toBe('defrag 3a');
    expect(of(1000, 551)).toBeUndefined();
    expect(of(200, 100)).toBe('defrag 3a');
    expect(of(199, 100)).toBeUndefined();
    expect(of(0, 0)).toBeUndefined();
  });

  test('includes a member near its quota, if there is space to gain', () => {
    const of = (changes: Partial<MemberState>): ReturnType<typeof plan> =>
      plan(clusterOf(3, { each: (number) => (number === 3 ? changes : TIDY) }), POLICY, ROUTINE);
    const sizes = { dbSize: 500 * MIB, dbSizeInUse: 460 * MIB };
    expect(actionText(of({ ...sizes, quota: { bytes: 625 * MIB, source: 'metrics' } }))).toBe('defrag 3a');
    expect(actionText(of({ ...sizes, quota: { bytes: 626 * MIB, source: 'metrics' } }))).toBeUndefined();
    expect(actionText(of({ ...sizes, quota: { bytes: undefined, source: 'status' } }))).toBeUndefined();
    const full = of({ dbSize: 420 * MIB, dbSizeInUse: 389 * MIB, quota: { bytes: 500 * MIB, source: 'metrics' } });
    expect(full).toMatchObject({ action: undefined, complete: true });
    expect(full.refusals).toContainEqual(
      expect.objectContaining({ rule: 'nothing-to-gain', member: 'm3', hint: expect.stringContaining('raise the quota') }),
    );
  });

  test('does not evaluate the size of a member that is down', () => {
    const state = clusterOf(3, {
      each: (number) => ({ ...TIDY, ...(number === 2 ? { reachable: false, readMs: undefined, dbSize: 0, dbSizeInUse: 0 } : {}) }),
    });
    for (const request of [ROUTINE, defragRequest({ worthwhile: true })]) {
      const result = plan(state, POLICY, request);
      expect(result).toMatchObject({ action: undefined, complete: true });
      expect(reasonsOf(result).map(({ member }) => member)).toEqual(['m1', 'm3']);
    }
  });

  test('needs minGain only near the quota', () => {
    const policy: Policy = { ...POLICY, minFree: 1, minGain: 100 * MIB };
    const planFor = (file: number, inUse: number) =>
      plan(clusterOf(3, { each: () => ({ dbSize: file * MIB, dbSizeInUse: inUse * MIB }) }), policy, ROUTINE);
    expect(actionText(planFor(150, 60))).toBe('defrag 2a');
    expect(planFor(1700, 1601).action).toBeUndefined();
    expect(reasonsOf(planFor(1700, 1601))).toContainEqual(expect.objectContaining({ rule: 'nothing-to-gain' }));
    expect(actionText(planFor(1700, 1600))).toBe('defrag 2a');
  });

  test('starts with the most fragmented follower, and ends with the leader after a leadership transfer', () => {
    const state = clusterOf(3, { each: (number) => ({ dbSize: (number === 1 ? 1500 : 300 + 300 * number) * MIB }) });
    expect(stepsOf(plan(state, POLICY, ROUTINE))).toEqual(['defrag 3a', 'defrag 2a', 'move 1a>2a', 'defrag 1a']);
  });

  test('sorts members with similar gains by their IDs', () => {
    const state = clusterOf(5, { each: (number) => ({ dbSize: 900 * MIB + number * 4096 }) });
    const order = ['defrag 2a', 'defrag 3a', 'defrag 4a', 'defrag 5a', 'move 1a>2a', 'defrag 1a'];
    expect(stepsOf(plan(state, POLICY, ROUTINE))).toEqual(order);
    expect(stepsOf(plan({ ...state, members: [...state.members].reverse() }, POLICY, ROUTINE))).toEqual(order);
  });

  test('predicts the pause and the gain of a member', () => {
    const { action, steps } = plan(clusterOf(3), POLICY, ROUTINE);
    expect(action).toEqual({
      kind: 'defrag',
      member: '2a',
      why: 'm2 has 600 MiB free in its 900 MiB database',
      predictedMs: 1585,
      gainBytes: 600 * MIB,
      leads: false,
    });
    expect(steps[0]).toEqual({ action, predictedMs: 1585 });
    expect(steps[2]).toMatchObject({ action: { kind: 'move-leader' }, predictedMs: undefined });
  });

  test("waits for a member's cooldown, and reports when it expires", () => {
    const state = withDefrags(clusterOf(3), { '1a': NOW_MS - HOUR_MS, '2a': NOW_MS - 2 * HOUR_MS, '3a': NOW_MS - 7 * HOUR_MS });
    const result = plan(state, POLICY, ROUTINE);
    expect(stepsOf(result)).toEqual(['defrag 3a']);
    expect(result.againMs).toBe(NOW_MS + 4 * HOUR_MS);
    const all = plan(
      withDefrags(clusterOf(3), { '1a': NOW_MS - HOUR_MS, '2a': NOW_MS - HOUR_MS, '3a': NOW_MS - HOUR_MS }),
      POLICY,
      ROUTINE,
    );
    expect(all).toMatchObject({ action: undefined, complete: true });
    expect(rulesOf(all)).toEqual(['cooldown']);
  });

  test('never repeats a member in one round, even if the clock is set back', () => {
    const policy = { ...POLICY, cooldownMs: 0 };
    expect(actionText(plan(withDefrags(clusterOf(3), { '2a': NOW_MS }), policy, { ...ROUTINE, since: NOW_MS - 1 }))).toBe('defrag 3a');
    const request = { ...defragRequest(), since: NOW_MS + 24 * HOUR_MS };
    const state = withDefrags(clusterOf(3), { '1a': NOW_MS - 1000, '2a': NOW_MS - 2000, '3a': NOW_MS - 25 * HOUR_MS });
    expect(stepsOf(plan(state, policy, request))).toEqual(['defrag 3a']);
  });

  test('waits while any member is compacting, even a learner', () => {
    const state = clusterOf(4, { each: (number) => (number === 4 ? { voter: false, compacting: true } : {}) });
    const result = plan(state, POLICY, ROUTINE);
    expect(actionText(result)).toBe('await 4a');
    expect(result.refusals[0]).toMatchObject({ rule: 'compacting' });
    expect(stepsOf(result).slice(0, 2)).toEqual(['await 4a', 'defrag 2a']);
    expect(plan(clusterOf(3, { each: () => ({ ...TIDY, compacting: true }) }), POLICY, ROUTINE).action).toBeUndefined();
  });

  test('names a learner that it leaves out: always with --all, and otherwise near its quota', () => {
    const withLearner = (mib: number) =>
      clusterOf(4, { each: (number) => (number === 4 ? { voter: false, dbSize: mib * MIB, dbSizeInUse: MIB } : TIDY) });
    expect(rulesOf(plan(withLearner(10), POLICY, defragRequest()))).toContain('learner');
    expect(rulesOf(plan(withLearner(10), POLICY, ROUTINE))).not.toContain('learner');
    expect(rulesOf(plan(withLearner(1800), POLICY, ROUTINE))).toContain('learner');
  });

  test('never includes a learner', () => {
    const state = clusterOf(4, { each: (number) => ({ voter: number !== 2, readMs: number === 2 ? undefined : 3 }) });
    expect(stepsOf(plan(state, POLICY, ROUTINE))).toEqual(['defrag 3a', 'defrag 4a', 'move 1a>3a', 'defrag 1a']);
  });
});

describe('a predicted pause', () => {
  const long = { dbSize: 9000 * MIB, dbSizeInUse: 4000 * MIB, quota: { bytes: undefined, source: 'status' } } as const;

  test('above maxFreeze waits for the window, even near the quota', () => {
    const near = { ...long, quota: { bytes: 9100 * MIB, source: 'status' } } as const;
    for (const sizes of [long, near]) {
      const result = plan(clusterOf(3, { each: () => sizes, window: CLOSED }), POLICY, ROUTINE);
      expect(result).toMatchObject({ action: undefined, complete: false, againMs: CLOSED.nextMs });
      expect(rulesOf(result)[0]).toBe('freeze-too-long');
      expect(actionText(plan(clusterOf(3, { each: () => sizes, window: OPEN }), POLICY, ROUTINE))).toBe('defrag 2a');
      expect(verdictOf(plan(clusterOf(3, { each: () => sizes, window: OPEN }), POLICY, ROUTINE), 'freeze-too-long')).toBe('overridden');
    }
  });

  test('may be exactly maxFreeze', () => {
    const state = clusterOf(3, { each: () => ({ dbSizeInUse: 200 * MIB, rate: { bytesPerSecond: 10 * MIB, learned: true } }) });
    expect(actionText(plan(state, { ...POLICY, maxFreezeMs: 20_012 }, ROUTINE))).toBe('defrag 2a');
    expect(actionText(plan(state, { ...POLICY, maxFreezeMs: 20_011 }, ROUTINE))).toBeUndefined();
  });

  test('above maxFreeze is refused without a window, with a hint', () => {
    const state = clusterOf(3, { each: () => long, window: { configured: false, open: false, nextMs: undefined } });
    const result = plan(state, POLICY, ROUTINE);
    expect(result).toMatchObject({ action: undefined, complete: false, againMs: undefined });
    expect(result.refusals[0]).toMatchObject({ rule: 'freeze-too-long', hint: expect.stringContaining('maintenance.window') });
    expect(rulesOf(plan(state, POLICY, defragRequest()))).toEqual(['freeze-too-long']);
    expect(actionText(plan(state, POLICY, defragRequest({ yes: true })))).toBe('defrag 2a');
  });

  test("depends on the member's speed, and the message shows whether that is an estimate", () => {
    const state = clusterOf(3, { each: (number) => ({ rate: { bytesPerSecond: number === 3 ? 200e6 : 10e6, learned: number === 2 } }) });
    const result = plan(state, POLICY, ROUTINE);
    expect(actionText(result)).toBe('defrag 3a');
    expect(result.refusals[0]).toMatchObject({ rule: 'freeze-too-long', message: expect.stringContaining('at a typical speed') });
    expect(result.refusals[1]).toMatchObject({ rule: 'freeze-too-long', message: expect.stringContaining('at its measured speed') });
  });

  test('waits for the window in routine rounds, but not with --yes or near the quota', () => {
    const result = plan(clusterOf(3, { window: CLOSED }), POLICY, ROUTINE);
    expect(result).toMatchObject({ action: undefined, complete: false, againMs: CLOSED.nextMs });
    expect(rulesOf(result)).toEqual(['outside-window']);
    expect(actionText(plan(clusterOf(3, { window: OPEN }), POLICY, ROUTINE))).toBe('defrag 2a');
    expect(rulesOf(plan(clusterOf(3, { window: CLOSED }), POLICY, defragRequest()))).toEqual(['outside-window']);
    expect(actionText(plan(clusterOf(3, { window: CLOSED }), POLICY, defragRequest({ yes: true })))).toBe('defrag 2a');
    expect(actionText(plan(clusterOf(3, { window: CLOSED, each: () => NEAR_QUOTA }), POLICY, ROUTINE))).toBe('defrag 2a');
  });
});

describe('the leader', () => {
  const onlyLeader = (each: (number: number) => Partial<MemberState>): ClusterState =>
    clusterOf(3, { each: (number) => ({ ...(number === 1 ? {} : TIDY), ...each(number) }) });

  test('transfers leadership even if no other member needs defragmentation', () => {
    expect(
      stepsOf(
        plan(
          onlyLeader(() => ({})),
          POLICY,
          ROUTINE,
        ),
      ),
    ).toEqual(['move 1a>2a', 'defrag 1a']);
  });

  test('transfers leadership to the most up-to-date voter', () => {
    expect(
      actionText(
        plan(
          onlyLeader((number) => ({ raftAppliedIndex: 990n + BigInt(number) })),
          POLICY,
          ROUTINE,
        ),
      ),
    ).toBe('move 1a>3a');
    expect(
      actionText(
        plan(
          onlyLeader((number) => ({ raftAppliedIndex: 990n - BigInt(number) })),
          POLICY,
          ROUTINE,
        ),
      ),
    ).toBe('move 1a>2a');
  });

  test('prefers a successor that needs no defragmentation itself', () => {
    // m2 crosses a threshold, but it was defragmented an hour ago.
    const state = withDefrags(clusterOf(3, { each: (number) => (number === 3 ? TIDY : {}) }), { '2a': NOW_MS - HOUR_MS });
    expect(actionText(plan(state, POLICY, ROUTINE))).toBe('move 1a>3a');
    const none = withDefrags(clusterOf(3), { '2a': NOW_MS - HOUR_MS, '3a': NOW_MS - HOUR_MS });
    expect(actionText(plan(none, POLICY, ROUTINE))).toBe('move 1a>2a');
  });

  test('is not defragmented if no other voter is fast enough to take over', () => {
    const result = plan(
      onlyLeader((number) => ({ readMs: number === 1 ? 2 : 1001 })),
      POLICY,
      ROUTINE,
    );
    expect(result).toMatchObject({ action: undefined, complete: false });
    expect(reasonsOf(result)[0]).toMatchObject({ rule: 'leader-stays', member: 'm1' });
    expect(verdictOf(result, 'leader-stays')).toBe('refused');
  });

  test('transfers leadership again if it regains leadership before its defragmentation', () => {
    const state = clusterOf(3, { each: () => ({ leader: '3a' }) });
    expect(stepsOf(plan(state, POLICY, ROUTINE))).toEqual(['defrag 1a', 'defrag 2a', 'move 3a>1a', 'defrag 3a']);
  });

  test('also transfers leadership in a cluster of two voters', () => {
    expect(stepsOf(plan(clusterOf(2), { ...POLICY, allowSingleMember: true }, ROUTINE))).toEqual(['defrag 2a', 'move 1a>2a', 'defrag 1a']);
  });
});

describe('manual defragmentation', () => {
  test('with --all includes every voter, regardless of thresholds and cooldown', () => {
    const state = withDefrags(clusterOf(3, { each: () => TIDY }), { '2a': NOW_MS - MINUTE_MS });
    expect(stepsOf(plan(state, POLICY, defragRequest()))).toEqual(['defrag 2a', 'defrag 3a', 'move 1a>2a', 'defrag 1a']);
    const over = plan(withDefrags(state, { '1a': NOW_MS, '2a': NOW_MS, '3a': NOW_MS + 1 }), POLICY, defragRequest());
    expect(over).toMatchObject({ action: undefined, complete: true, refusals: [{ rule: 'done' }] });
  });

  test('with --member includes only the named members, the leader after a leadership transfer', () => {
    expect(stepsOf(plan(clusterOf(3), POLICY, defragRequest({ members: ['3a'] })))).toEqual(['defrag 3a']);
    expect(stepsOf(plan(clusterOf(3), POLICY, defragRequest({ members: ['1a'] })))).toEqual(['move 1a>2a', 'defrag 1a']);
  });

  test('refuses an unknown member or a learner before the first step', () => {
    const state = clusterOf(4, { each: (number) => ({ voter: number !== 4 }) });
    const result = plan(state, POLICY, defragRequest({ members: ['beef', '4a', '2a', 'beef'] }));
    expect(result).toMatchObject({ action: undefined, complete: false });
    expect(result.refusals.map(({ rule }) => rule)).toEqual(['learner', 'unknown-member']);
    expect(result.refusals[1]?.hint).toBe('the members are m1, m2, m3, m4');
  });

  test('without --all and --member obeys thresholds and cooldown', () => {
    const request = defragRequest({ worthwhile: true });
    expect(stepsOf(plan(clusterOf(3, { each: (number) => (number === 2 ? {} : TIDY) }), POLICY, request))).toEqual(['defrag 2a']);
    const cool = plan(
      withDefrags(clusterOf(3, { each: (number) => (number === 2 ? {} : TIDY) }), { '2a': NOW_MS - HOUR_MS }),
      POLICY,
      request,
    );
    expect(cool).toMatchObject({ action: undefined, complete: true });
    expect(rulesOf(cool)).toEqual(['not-needed', 'cooldown']);
    expect(plan(clusterOf(3, { each: () => TIDY }), POLICY, request)).toMatchObject({ action: undefined, complete: true });
  });
});

describe('the steps of a plan', () => {
  test('are finite for any cluster', () => {
    const members = Array.from({ length: 41 }, (_, index) => memberState(`m${index + 1}`));
    expect(plan({ ...clusterOf(1), members }, POLICY, defragRequest()).steps).toHaveLength(40);
  });

  test('are finite even if the clock was set back during the round', () => {
    expect(stepsOf(plan(clusterOf(3), POLICY, { ...defragRequest(), since: NOW_MS + HOUR_MS }))).toEqual([
      'defrag 2a',
      'defrag 3a',
      'move 1a>2a',
      'defrag 1a',
    ]);
  });
});
