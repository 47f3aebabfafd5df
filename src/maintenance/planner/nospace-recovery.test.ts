import { describe, expect, test } from 'vitest';
import {
  defragRequest,
  DISARM,
  clusterOf,
  fullCluster,
  HOUR_MS,
  actionText,
  MIB,
  MINUTE_MS,
  POLICY,
  ROUTINE,
  rulesOf,
  stepsOf,
  TIDY,
  verdictOf,
} from '../../../test/support/maintenance/planner.ts';
import { NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { obstaclesOf } from '../obstacles.ts';
import { plan } from './plan.ts';
import type { ClusterState, MemberState, MaintenanceHistory } from './types.ts';

const ALL = defragRequest({ yes: true });
const DEGRADED = defragRequest({ yes: true, degraded: true });
const NO_SPACE = (memberId: string): ClusterState['alarms'][number] => ({ type: 'NOSPACE', memberId });
const DOWN: Partial<MemberState> = {
  reachable: false,
  readMs: undefined,
  error: 'connection refused',
  dbSize: 0,
  dbSizeInUse: 0,
  leader: '',
  gauges: undefined,
};

/** Returns the state after the recovery's compaction. */
function compacted(state: ClusterState): ClusterState {
  return { ...state, compactRevision: state.revision };
}

function withPast(state: ClusterState, past: Partial<MaintenanceHistory>): ClusterState {
  return { ...state, past: { ...state.past, ...past } };
}

function withDown(state: ClusterState, down: number): ClusterState {
  return { ...state, members: state.members.map((member, index) => (index + 1 === down ? { ...member, ...DOWN } : member)) };
}

interface Trial {
  readonly afterBytes: number;
  readonly nowBytes?: number;
  readonly ageMs?: number;
  readonly tookMs?: number;
  readonly revision?: string;
  readonly compactRevision?: string;
}

/** Returns the state after an earlier defragmentation of `m2`. */
function afterTrial(state: ClusterState, trial: Trial): ClusterState {
  const { afterBytes, nowBytes = afterBytes, ageMs = 0, tookMs = 1000, revision = '5000' } = trial;
  const { compactRevision = String(state.compactRevision) } = trial;
  const members = state.members.map((member) => (member.id === '2a' ? { ...member, dbSize: nowBytes, dbSizeInUse: nowBytes } : member));
  const defrag = { atMs: NOW_MS - ageMs, tookMs, beforeBytes: 2050 * MIB, afterBytes, inUseBytes: 2050 * MIB, revision, compactRevision };
  return withPast({ ...state, members }, { defrags: { '2a': defrag } });
}

const COMPACTION_OFF = { ...POLICY, compaction: 'off', binding: { ...POLICY.binding, compaction: true } } as const;

describe('NOSPACE recovery', () => {
  const full = fullCluster(3, { revision: 50_000n, compactRevision: 100n });

  test('compacts, defragments every member, the leader last, and disarms', () => {
    const steps = ['compact 40000', 'defrag 2a', 'defrag 3a', 'move 1a>2a', 'defrag 1a', 'disarm 1a'];
    for (const request of [ROUTINE, ALL, defragRequest()]) {
      const result = plan(full, POLICY, request);
      expect(stepsOf(result)).toEqual(steps);
      expect(result).toMatchObject({ noSpace: true, complete: false });
    }
  });

  test('compacts even on Kubernetes', () => {
    expect(actionText(plan({ ...full, kubernetes: true }, POLICY, ROUTINE))).toBe('compact 40000');
  });

  test('only defragments and disarms if compaction is off', () => {
    const fragmented = fullCluster(3, { each: () => ({ dbSize: 2048 * MIB, dbSizeInUse: 500 * MIB }) });
    expect(stepsOf(plan(fragmented, COMPACTION_OFF, ROUTINE))).toEqual(['defrag 2a', 'defrag 3a', 'move 1a>2a', 'defrag 1a', 'disarm 1a']);
  });

  test('compacts down to emergencyKeep if that is set, even if compaction is off', () => {
    const policy = { ...COMPACTION_OFF, binding: { ...COMPACTION_OFF.binding, emergencyKeep: true } };
    expect(actionText(plan(full, policy, ROUTINE))).toBe('compact 40000');
  });

  test('keeps the shorter of ten minutes and ten thousand revisions', () => {
    const marks = [{ timeMs: NOW_MS - 11 * MINUTE_MS, revision: 45_000n }];
    expect(actionText(plan({ ...full, marks }, POLICY, ROUTINE))).toBe('compact 45000');
    expect(actionText(plan({ ...full, marks: [{ ...marks[0]!, revision: 30_000n }] }, POLICY, ROUTINE))).toBe('compact 40000');
    expect(actionText(plan(full, { ...POLICY, emergencyKeep: { revisions: 0, ms: 0 } }, ROUTINE))).toBe('compact 49999');
  });

  test('compacts once per round, and only if there is older history', () => {
    const once = withPast(full, { compaction: { atMs: NOW_MS, revision: 40_000n } });
    expect(actionText(plan(once, POLICY, ROUTINE))).toBe('defrag 2a');
    expect(actionText(plan(compacted(full), POLICY, ROUTINE))).toBe('defrag 2a');
    expect(actionText(plan({ ...full, revision: 9000n, compactRevision: undefined }, POLICY, ROUTINE))).toBe('defrag 2a');
    expect(actionText(plan(withPast(full, { compaction: { atMs: NOW_MS - 1, revision: 30_000n } }), POLICY, ROUTINE))).toBe(
      'compact 40000',
    );
  });

  test('does not defragment while any member is compacting', () => {
    const busy = compacted(fullCluster(3, { each: (number) => ({ compacting: number === 3 }) }));
    expect(actionText(plan(busy, POLICY, ROUTINE))).toBe('await 3a');
  });

  test('ignores window, cooldown and maxFreeze, because the cluster rejects writes', () => {
    const state = compacted(
      withPast(
        fullCluster(3, {
          each: () => ({ dbSize: 9000 * MIB, dbSizeInUse: 5000 * MIB, quota: { bytes: 9000 * MIB, source: 'status' } }),
          window: { configured: true, open: false, nextMs: undefined },
        }),
        {
          defrags: { '2a': { atMs: NOW_MS - 1, tookMs: 1, beforeBytes: 1, afterBytes: 1, inUseBytes: 1 } },
        },
      ),
    );
    expect(actionText(plan(state, POLICY, ROUTINE))).toBe('defrag 2a');
  });

  test('refuses etcd versions with dangerous bugs', () => {
    expect(rulesOf(plan(compacted(fullCluster(3, { each: () => ({ version: '3.5.4' }) })), POLICY, ROUTINE))).toEqual(['version-hazard']);
  });

  test('skips a member that is below its threshold', () => {
    const state = compacted(fullCluster(3, { each: (number) => (number === 2 ? TIDY : {}) }));
    expect(stepsOf(plan(state, POLICY, ROUTINE))).toEqual(['defrag 3a', 'move 1a>2a', 'defrag 1a', 'disarm 1a']);
  });

  test('uses the quota of each member', () => {
    const small = { dbSize: 15 * MIB, dbSizeInUse: 10 * MIB, quota: { bytes: 16 * MIB, source: 'metrics' } } as const;
    const state = compacted(fullCluster(3, { each: (number) => (number === 3 ? small : TIDY) }));
    // The gain is less than minGain, but it brings the member below its threshold.
    expect(stepsOf(plan(state, POLICY, ROUTINE))).toEqual(['defrag 3a', 'disarm 1a']);
  });

  test('defragments one member to find its real size, and the others only if that helped', () => {
    const stale = compacted(fullCluster(3, { each: () => ({ dbSize: 2050 * MIB, dbSizeInUse: 2050 * MIB }) }));
    const result = plan(stale, POLICY, ROUTINE);
    expect(actionText(result)).toBe('defrag 2a');
    expect(result.action).toMatchObject({
      why: expect.stringContaining('may have less in use than the 2.00 GiB that it reports') as string,
    });

    expect(actionText(plan(afterTrial(stale, { afterBytes: 100 * MIB }), POLICY, ROUTINE))).toBe('defrag 3a');
    for (const ageMs of [0, HOUR_MS]) {
      const failedTrial = plan(afterTrial(stale, { afterBytes: 2040 * MIB, ageMs }), POLICY, ROUTINE);
      expect(failedTrial).toMatchObject({ action: undefined, complete: false });
      expect(rulesOf(failedTrial)).toEqual(expect.arrayContaining(['above-threshold', 'nothing-to-gain']));
    }
  });

  test('repeats that trial only after the revisions or the file have changed, and in the daemon only after a backoff', () => {
    const stale = compacted(fullCluster(3, { each: () => ({ dbSize: 2050 * MIB, dbSizeInUse: 2050 * MIB }) }));
    const deleted = afterTrial(stale, { afterBytes: 2040 * MIB, ageMs: HOUR_MS, revision: '4000' });
    const grown = afterTrial(stale, { afterBytes: 1900 * MIB, ageMs: HOUR_MS, nowBytes: 2045 * MIB });
    // After a manual compaction, the bytes in use remain stale until the next commits.
    const compactedSince = afterTrial(stale, { afterBytes: 2040 * MIB, ageMs: HOUR_MS, compactRevision: '4000' });
    for (const state of [deleted, grown, compactedSince]) expect(actionText(plan(state, POLICY, ROUTINE))).toBe('defrag 2a');
    // The last trial took 10 s. If leases expire constantly, the member is blocked for at most a tenth of the time.
    const soon = afterTrial(stale, { afterBytes: 2040 * MIB, ageMs: 90_000, revision: '4000', tookMs: 10_000 });
    expect(plan(soon, POLICY, ROUTINE).action).toBeUndefined();
    expect(actionText(plan(soon, POLICY, ALL))).toBe('defrag 2a');
    // The trial runs once per round, even if the cluster changes.
    expect(plan(afterTrial(stale, { afterBytes: 2040 * MIB, revision: '4000' }), POLICY, ALL).action).toBeUndefined();
  });

  test('does not disarm while a member is at its threshold, and gives a hint', () => {
    const hopeless = { dbSize: 1650 * MIB, dbSizeInUse: 1640 * MIB };
    const state = compacted(fullCluster(3, { each: (number) => (number === 2 ? hopeless : TIDY) }));
    const result = plan(afterTrial(state, { afterBytes: 1650 * MIB, ageMs: HOUR_MS }), POLICY, ROUTINE);
    expect(result).toMatchObject({ action: undefined, complete: false, noSpace: true });
    expect(result.refusals[0]).toMatchObject({
      rule: 'above-threshold',
      member: 'm2',
      hint: expect.stringContaining('--quota-backend-bytes'),
    });
    expect(rulesOf(result)).toContain('nothing-to-gain');
  });

  test('does not disarm while a learner is too full, because it would raise NOSPACE again', () => {
    const state = compacted(fullCluster(4, { each: (number) => (number === 4 ? { voter: false, readMs: undefined } : TIDY) }));
    expect(plan(state, POLICY, ROUTINE)).toMatchObject({
      action: undefined,
      refusals: expect.arrayContaining([expect.objectContaining({ rule: 'above-threshold', member: 'm4' })]),
    });
  });

  test('defragments no member if that cannot clear NOSPACE', () => {
    const live = (bytes: number): ClusterState => ({ ...full, live: { keys: 5, bytes, whole: true } });
    for (const request of [ROUTINE, ALL]) {
      const result = plan(live(1700 * MIB), POLICY, request);
      expect(result).toMatchObject({ action: undefined, steps: [], cannotEndNospace: true, complete: false });
      expect(new Set(rulesOf(result))).toEqual(new Set(['live-data']));
      expect(stepsOf(plan(live(100 * MIB), POLICY, request)).at(-1)).toBe('disarm 1a');
    }
    const learner = compacted(fullCluster(4, { each: (number) => (number === 4 ? { voter: false, readMs: undefined } : {}) }));
    expect(plan(learner, POLICY, defragRequest())).toMatchObject({
      action: undefined,
      cannotEndNospace: true,
      refusals: expect.arrayContaining([expect.objectContaining({ rule: 'above-threshold', member: 'm4' })]),
    });
    // A compaction blocks no member, and the obstacle may clear in the meantime.
    const down = withDown(full, 3);
    expect(plan(down, POLICY, ALL)).toMatchObject({ action: { kind: 'compact' }, cannotEndNospace: true });
    expect(plan(compacted(down), POLICY, ALL).action).toBeUndefined();
  });

  test('reports whether history or live data fills the members', () => {
    const bound = { ...POLICY, binding: { ...POLICY.binding, emergencyKeep: true } };
    const hint = (bytes: number, state: ClusterState): string =>
      plan({ ...state, live: { keys: 5, bytes, whole: true } }, bound, ROUTINE).refusals[0]!.hint!;
    const young = {
      ...full,
      revision: 5000n,
      members: full.members.map((each) => ({ ...each, dbSizeInUse: 2040 * MIB, revision: 5000n })),
    };
    const triedAt = (compactRevision: bigint): ClusterState =>
      afterTrial({ ...young, compactRevision }, { afterBytes: 2040 * MIB, ageMs: HOUR_MS });
    expect(hint(10 * MIB, triedAt(4900n))).toMatch(
      /^most of the space is taken by history, not live keys: `etcd-warden defrag --all --yes --no-coordinate` compacts it/,
    );
    expect(hint(10 * MIB, triedAt(5000n))).toMatch(/^live keys take only 10\.0 MiB, so restart the members/);
    expect(hint(1700 * MIB, triedAt(4900n))).toMatch(/^delete unneeded keys/);
  });

  test('disarms once per hour in the daemon if little was freed, and immediately with --yes', () => {
    const state = (minutesAgo: number): ClusterState =>
      withPast(compacted(fullCluster(3, { each: () => ({ dbSize: 1500 * MIB, dbSizeInUse: 1400 * MIB }) })), {
        disarmedMs: NOW_MS - minutesAgo * MINUTE_MS,
      });
    for (const request of [ROUTINE, defragRequest({ yes: false })]) {
      expect(plan(state(59), POLICY, request)).toMatchObject({ action: undefined, complete: false, againMs: NOW_MS + MINUTE_MS });
      expect(rulesOf(plan(state(59), POLICY, request))).toContain('disarm-too-soon');
      expect(actionText(plan(state(60), POLICY, request))).toBe('disarm 1a');
    }
    for (const request of [ALL, DISARM]) {
      expect(actionText(plan(state(1), POLICY, request))).toBe('disarm 1a');
      expect(verdictOf(plan(state(1), POLICY, request), 'disarm-too-soon')).toBe('overridden');
    }
  });

  test('disarms again immediately if half of every quota is free, because keys were deleted', () => {
    const state = withPast(compacted(fullCluster(3, { each: () => ({ dbSize: 512 * MIB, dbSizeInUse: 500 * MIB }) })), {
      disarmedMs: NOW_MS - 2 * MINUTE_MS,
    });
    expect(actionText(plan(state, POLICY, ROUTINE))).toBe('disarm 1a');
    const one = { ...state, members: state.members.map((member) => (member.id === '3a' ? { ...member, dbSize: 1100 * MIB } : member)) };
    expect(rulesOf(plan(one, POLICY, ROUTINE))).toContain('disarm-too-soon');
  });

  test('ends by disarming each alarm by its member ID', () => {
    const state = { ...compacted(fullCluster(3, { each: () => TIDY })), alarms: [NO_SPACE('3a'), NO_SPACE('1a'), NO_SPACE('3a')] };
    expect(actionText(plan(state, POLICY, ROUTINE))).toBe('disarm 1a 3a');
    const recovered = withPast({ ...state, alarms: [] }, { disarmedMs: NOW_MS });
    expect(plan(recovered, POLICY, ALL)).toMatchObject({ action: undefined, complete: true });
    // The result also explains why members were skipped.
    expect(rulesOf(plan(recovered, POLICY, ALL))).toEqual(['done', 'not-needed']);
    expect(plan(recovered, POLICY, ROUTINE)).toMatchObject({ action: undefined, complete: true });
  });

  test('is followed by the remaining members if NOSPACE was raised during a requested defragmentation', () => {
    const requested = { ...ALL, startedWithoutNoSpace: true };
    const defrags = { '2a': { atMs: NOW_MS + 1, tookMs: 1, beforeBytes: 900 * MIB, afterBytes: 300 * MIB, inUseBytes: 300 * MIB } };
    const state = { ...compacted(fullCluster(3, { each: () => TIDY })), nowMs: NOW_MS + 2 };
    expect(stepsOf(plan(withPast(state, { defrags }), POLICY, requested))).toEqual(['disarm 1a', 'defrag 3a', 'move 1a>2a', 'defrag 1a']);
  });

  test.each([1, 2])('includes clusters with %i voters, because they reject writes anyway', (voters) => {
    const steps = voters === 1 ? ['defrag 1a leading'] : ['defrag 2a', 'move 1a>2a', 'defrag 1a'];
    const small = fullCluster(voters, { revision: 50_000n, compactRevision: 100n });
    for (const request of [ROUTINE, ALL]) expect(stepsOf(plan(small, POLICY, request))).toEqual(['compact 40000', ...steps, 'disarm 1a']);
  });

  test('obeys a configured maintenance.allowSingleMember: false, and names it', () => {
    const single = fullCluster(1, { revision: 50_000n, compactRevision: 100n });
    const bound = { ...POLICY, binding: { ...POLICY.binding, allowSingleMember: true } };
    expect(stepsOf(plan(single, bound, ROUTINE))).toEqual(['compact 40000']);
    const result = plan(compacted(single), bound, ROUTINE);
    expect(rulesOf(result)).toEqual(['single-member']);
    expect(result.refusals[0]?.message).toContain('maintenance.allowSingleMember is set to false');
    expect(stepsOf(plan(single, bound, ALL))).toEqual(['compact 40000', 'defrag 1a leading', 'disarm 1a']);
  });

  test('defragments without metrics, lock and election, but never a member that is seen to send a snapshot', () => {
    const lock = { state: 'without', detail: undefined } as const;
    const blind = compacted(fullCluster(3, { each: () => ({ gauges: undefined }), lock }));
    const result = plan(blind, POLICY, ROUTINE);
    expect(stepsOf(result)).toEqual(['defrag 2a', 'defrag 3a', 'move 1a>2a', 'defrag 1a', 'disarm 1a']);
    expect(verdictOf(result, 'foreign-snapshot')).toBe('unchecked');
    // `status` takes no lock, and must show what the daemon does.
    expect(stepsOf(plan({ ...blind, lock: { ...lock, state: 'unasked' } }, POLICY, ROUTINE))).toEqual(stepsOf(result));

    const gauges = { ...full.members[0]!.gauges!, snapshotStreams: 1 };
    const read = { ...blind, members: blind.members.map((member) => (member.id === '2a' ? { ...member, gauges } : member)) };
    const afterWait = plan(read, POLICY, { ...ROUTINE, since: NOW_MS - 3 * MINUTE_MS });
    expect(stepsOf(afterWait)).not.toContain('defrag 2a');
    expect(afterWait.refusals).toContainEqual(expect.objectContaining({ rule: 'foreign-snapshot', member: 'm2' }));
  });

  test('does not start for named members, or without --all', () => {
    expect(stepsOf(plan(full, POLICY, defragRequest({ members: ['2a'], yes: true })))).toEqual(['defrag 2a']);
    expect(stepsOf(plan(full, POLICY, defragRequest({ worthwhile: true })))).not.toContain('disarm 1a');
  });

  test('lists all rules of the round before the first step', () => {
    const gates = new Set(plan(full, POLICY, ROUTINE).gates.map(({ rule }) => rule));
    for (const rule of ['corrupt-alarm', 'quorum-at-risk', 'learner-catching-up', 'restarted-lately', 'compacting'] as const)
      expect(gates).toContain(rule);
  });
});

describe('history that fills the members', () => {
  const FULL = { dbSize: 2050 * MIB, dbSizeInUse: 2040 * MIB, revision: 5000n };
  const young = fullCluster(3, { each: () => FULL, compactRevision: 4900n });

  test('is removed completely if too much remains, and the plan reports how much', () => {
    const result = plan(young, POLICY, ROUTINE);
    expect(actionText(result)).toBe('compact 5000');
    expect(result.action).toMatchObject({ newest: true, why: expect.stringContaining('all history is removed: 100 revisions') as string });
    expect(stepsOf(result)).toEqual(['compact 5000', 'defrag 2a', 'defrag 3a', 'move 1a>2a', 'defrag 1a', 'disarm 1a']);
  });

  test('is compacted to emergencyKeep first, and then completely if necessary', () => {
    const old = { ...young, revision: 50_000n, members: young.members.map((member) => ({ ...member, revision: 50_000n })) };
    expect(actionText(plan(old, POLICY, ROUTINE))).toBe('compact 40000');
    const once = withPast({ ...old, compactRevision: 40_000n }, { compaction: { atMs: NOW_MS, revision: 40_000n } });
    expect(actionText(plan(once, POLICY, ROUTINE))).toBe('compact 50000');
    const enough = { ...once, members: once.members.map((member) => ({ ...member, dbSizeInUse: 100 * MIB })) };
    expect(actionText(plan(enough, POLICY, ROUTINE))).toBe('defrag 2a');
    // In the meantime, clients delete keys or leases expire.
    const fullyCompacted = withPast({ ...once, revision: 50_001n }, { compaction: { atMs: NOW_MS, revision: 50_000n, newest: true } });
    expect(actionText(plan(fullyCompacted, POLICY, ROUTINE))).toBe('defrag 2a');
  });

  test('is kept if emergencyKeep is configured, except in a manual run with --yes', () => {
    const bound = { ...POLICY, binding: { ...POLICY.binding, emergencyKeep: true } };
    const result = plan(afterTrial(young, { afterBytes: 2040 * MIB }), bound, ROUTINE);
    expect(result).toMatchObject({ action: undefined, complete: false });
    expect(result.refusals.find(({ rule }) => rule === 'keeps-everything')).toMatchObject({
      message: expect.stringMatching(/maintenance\.emergencyKeep \(10m\).*revisions 4900 to 5000 are kept/) as string,
      hint: expect.stringContaining('defrag --all --yes') as string,
    });
  });

  test('is kept if compaction is off, and the refusal names the command that removes it', () => {
    const result = plan(afterTrial(young, { afterBytes: 2040 * MIB }), COMPACTION_OFF, ROUTINE);
    expect(result).toMatchObject({ action: undefined, complete: false });
    expect(obstaclesOf(result).find(({ rule }) => rule === 'compaction-off')).toMatchObject({
      message: 'maintenance.compaction is off, so revisions 4900 to 5000 are kept',
      hint: expect.stringContaining('`etcd-warden defrag --all --yes --no-coordinate`') as string,
    });
  });

  test('is kept without NOSPACE, and if recovery was not requested', () => {
    for (const request of [ROUTINE, ALL]) expect(stepsOf(plan({ ...young, alarms: [] }, POLICY, request))).not.toContain('compact 5000');
    expect(stepsOf(plan(young, POLICY, defragRequest({ members: ['2a'], yes: true })))).toEqual(['defrag 2a']);
  });

  test('is kept if the latest revision is uncertain', () => {
    const apart = { ...young, members: young.members.map((member) => (member.id === '3a' ? { ...member, revision: 4990n } : member)) };
    const result = plan(apart, POLICY, ROUTINE);
    expect(rulesOf(result)).toEqual(['revisions-differ']);
    expect(result.refusals[0]?.message).toContain('m1 5000, m2 5000, m3 4990');
    expect(rulesOf(plan(withDown(young, 3), POLICY, ROUTINE))).toEqual(['member-down']);
    expect(actionText(plan(withDown(young, 3), POLICY, DEGRADED))).toBe('compact 5000');
  });

  test('is kept while a compaction is still running', () => {
    const busy = { ...young, members: young.members.map((member) => ({ ...member, compacting: member.id === '3a' })) };
    expect(actionText(plan(busy, POLICY, ROUTINE))).toBe('await 3a');
  });

  test('causes two warnings about older etcd versions', () => {
    const namedOf = (version: string): string[] => {
      const state = { ...young, members: young.members.map((member) => ({ ...member, version })) };
      return plan(state, POLICY, ROUTINE).gates.flatMap(({ message }) => /#17780|#19179/.exec(message)?.[0] ?? []);
    };
    expect(namedOf('3.4.23').sort()).toEqual(['#17780', '#19179']);
    expect(namedOf('3.5.14')).toEqual(['#19179']);
    expect(namedOf('3.5.18')).toEqual([]);
    const kept = fullCluster(3, { each: () => ({ version: '3.4.23' }), revision: 50_000n });
    expect(plan(kept, POLICY, ROUTINE).gates.some(({ message }) => message.includes('#17780'))).toBe(false);
  });
});

describe('snapshots that are read during NOSPACE recovery', () => {
  const reading = (streaming: readonly number[], nowMs = NOW_MS): ClusterState => {
    const gauges = { snapshotStreams: 0, hashCalls: 0, defragInflight: false, raftSnapshotInflight: false, startedMs: NOW_MS - HOUR_MS };
    const each = (number: number): Partial<MemberState> => ({ gauges: { ...gauges, snapshotStreams: streaming.includes(number) ? 1 : 0 } });
    return fullCluster(3, { each, revision: 50_000n, compactRevision: 100n, nowMs });
  };

  test('delay the compaction by two minutes at most', () => {
    const result = plan(reading([2], NOW_MS + 30_000), POLICY, ROUTINE);
    expect(result.action).toEqual({ kind: 'await-snapshot', members: ['2a'], atMostMs: 90_000 });
    expect(stepsOf(result).slice(0, 2)).toEqual(['await snapshot 2a', 'compact 40000']);
    expect(actionText(plan(reading([2], NOW_MS + 2 * MINUTE_MS), POLICY, ROUTINE))).toBe('compact 40000');
  });

  test('then only exclude their member from the defragmentation', () => {
    const late = compacted(reading([2], NOW_MS + 2 * MINUTE_MS));
    const result = plan(late, POLICY, ROUTINE);
    expect(stepsOf(result)).toEqual(['defrag 3a', 'move 1a>3a', 'defrag 1a']);
    expect(result.refusals).toMatchObject([{ rule: 'foreign-snapshot', member: 'm2' }]);
    // If no member is too full, the round does not wait.
    expect(actionText(plan(fullCluster(3, { each: () => ({ ...reading([1]).members[0]!, ...TIDY }) }), POLICY, ROUTINE))).toMatch(
      /^disarm/,
    );
  });
});

describe('members with an unknown quota', () => {
  const unknown = (dbSize: number, dbSizeInUse: number): ClusterState =>
    fullCluster(3, { each: () => ({ dbSize, dbSizeInUse, revision: 5000n, quota: { bytes: 2048 * MIB, source: 'default' } }) });

  test('count as full at their current size, even far below the default', () => {
    expect(stepsOf(plan(unknown(512 * MIB, 500 * MIB), POLICY, ROUTINE))[0]).toBe('compact 5000');
    expect(actionText(plan(compacted(unknown(512 * MIB, 100 * MIB)), POLICY, ROUTINE))).toBe('defrag 2a');
    // Another process has freed the space, and only the alarm is left.
    const failedTrial = afterTrial(compacted(unknown(100 * MIB, 99 * MIB)), { afterBytes: 99 * MIB });
    expect(
      actionText(
        plan(
          {
            ...failedTrial,
            past: { ...failedTrial.past, defrags: { '2a': { ...failedTrial.past.defrags['2a']!, beforeBytes: 100 * MIB } } },
          },
          POLICY,
          ROUTINE,
        ),
      ),
    ).toBe('disarm 1a');
  });

  test('count as recovered after a defragmentation, even far above the default', () => {
    const big = compacted(unknown(8000 * MIB, 3000 * MIB));
    expect(actionText(plan(big, POLICY, ROUTINE))).toBe('defrag 2a');
    const past = { atMs: NOW_MS, tookMs: 1000, beforeBytes: 8000 * MIB, afterBytes: 3000 * MIB, inUseBytes: 3000 * MIB, revision: '5000' };
    const members = big.members.map((member) => ({ ...member, dbSize: 3000 * MIB }));
    const done = withPast({ ...big, members }, { defrags: { '1a': past, '2a': past, '3a': past } });
    expect(actionText(plan(done, POLICY, ROUTINE))).toBe('disarm 1a');
  });
});

describe('members without data', () => {
  const ABSENT: Partial<MemberState> = { ...DOWN, error: 'it was added, but has never been started', neverStarted: true };

  test('a learner that never started delays no round, and an unreachable learner does not delay NOSPACE recovery', () => {
    const steps = ['defrag 2a', 'defrag 3a', 'move 1a>2a', 'defrag 1a', 'disarm 1a'];
    const learner = (changes: Partial<MemberState>) => (number: number) => (number === 4 ? { ...changes, voter: false } : {});
    expect(stepsOf(plan(compacted(fullCluster(4, { each: learner(ABSENT) })), POLICY, ROUTINE))).toEqual(steps);
    expect(stepsOf(plan(compacted(fullCluster(4, { each: learner(DOWN) })), POLICY, ROUTINE))).toEqual(steps);
    expect(actionText(plan(clusterOf(4, { each: learner(ABSENT) }), POLICY, ROUTINE))).toBe('defrag 2a');
    expect(rulesOf(plan(clusterOf(4, { each: learner(DOWN) }), POLICY, ROUTINE))).toEqual(['learner-catching-up']);
  });

  test('a learner that is too full is reported with a hint, because etcd does not defragment learners', () => {
    const state = compacted(fullCluster(4, { each: (number) => (number === 4 ? { voter: false, readMs: undefined } : TIDY) }));
    expect(plan(state, POLICY, ROUTINE).refusals.find(({ member }) => member === 'm4')?.hint).toContain('member remove m4');
  });

  test('a voter that never started counts toward quorum, but cannot be too full', () => {
    const four = (changes: Partial<MemberState>): ClusterState =>
      compacted(fullCluster(4, { each: (number) => (number === 4 ? ABSENT : changes) }));
    expect(plan(four({}), POLICY, ROUTINE).refusals[0]).toMatchObject({
      rule: 'member-down',
      member: 'm4',
      hint: expect.stringContaining('member remove m4') as string,
    });
    expect(actionText(plan(four(TIDY), POLICY, ROUTINE))).toBe('disarm 1a');
  });
});

describe('NOSPACE recovery on versions affected by etcd #20271', () => {
  test('does not wait after a restart or for metrics, because an up-to-date voter receives no raft snapshot', () => {
    const started = { snapshotStreams: 0, hashCalls: 0, defragInflight: false, raftSnapshotInflight: false, startedMs: NOW_MS - 1 };
    for (const gauges of [started, undefined]) {
      const state = compacted(fullCluster(3, { each: () => ({ version: '3.4.23', gauges }) }));
      const result = plan(state, POLICY, ROUTINE);
      expect(actionText(result)).toBe('defrag 2a');
      expect(verdictOf(result, gauges === undefined ? 'version-unchecked' : 'restarted-lately')).toBe('passed');
      const behind = { ...state, members: state.members.map((each) => (each.id === '3a' ? { ...each, readMs: undefined } : each)) };
      expect(plan(behind, POLICY, ROUTINE).action).toBeUndefined();
    }
    const sent = compacted(fullCluster(3, { each: () => ({ version: '3.4.23', gauges: { ...started, raftSnapshotInflight: true } }) }));
    expect(rulesOf(plan(sent, POLICY, ROUTINE))).toEqual(['raft-snapshot']);
  });

  test('ignores the bug in a single-member cluster', () => {
    const alone = clusterOf(1, { each: () => ({ version: '3.4.23', gauges: undefined }) });
    expect(actionText(plan(alone, { ...POLICY, allowSingleMember: true }, ROUTINE))).toBe('defrag 1a leading');
  });
});

describe('NOSPACE recovery with a member down', () => {
  const full = withDown(fullCluster(3, { revision: 50_000n, compactRevision: 100n }), 3);

  test('compacts, then stops with two ways to continue', () => {
    for (const request of [ROUTINE, ALL]) {
      expect(stepsOf(plan(full, POLICY, request))).toEqual(['compact 40000']);
      const result = plan(compacted(full), POLICY, request);
      expect(result).toMatchObject({ action: undefined, complete: false, noSpace: true });
      expect(result.refusals[0]).toMatchObject({
        rule: 'member-down',
        member: 'm3',
        hint: expect.stringMatching(/member replace.*defrag --all --yes --degraded/),
      });
    }
  });

  test('--degraded defragments the other members one at a time, and disarms although one size is unknown', () => {
    const result = plan(full, POLICY, DEGRADED);
    expect(stepsOf(result)).toEqual(['compact 40000', 'defrag 2a', 'move 1a>2a', 'defrag 1a', 'disarm 1a']);
    const next = plan(compacted(full), POLICY, DEGRADED);
    expect(verdictOf(next, 'quorum-at-risk')).toBe('overridden');
    expect(verdictOf(next, 'member-down')).toBe('overridden');
    const last = plan(
      { ...compacted(full), members: full.members.map((member) => ({ ...member, ...(member.reachable ? TIDY : {}) })) },
      POLICY,
      DEGRADED,
    );
    expect(actionText(last)).toBe('disarm 1a');
    // The last known size of the member is out of date.
    const stale = {
      ...compacted(full),
      members: full.members.map((member) => ({ ...member, ...(member.reachable ? TIDY : { dbSize: 9000 * MIB }) })),
    };
    expect(actionText(plan(stale, POLICY, DEGRADED))).toBe('disarm 1a');
    expect(last.gates.find(({ rule }) => rule === 'member-down')).toMatchObject({
      verdict: 'overridden',
      message: expect.stringContaining('may raise NOSPACE again'),
    });
  });

  test('ignores --degraded without --yes, for named members, and without NOSPACE', () => {
    expect(rulesOf(plan(compacted(full), POLICY, defragRequest({ degraded: true })))).toEqual(['member-down']);
    expect(rulesOf(plan(compacted(full), POLICY, defragRequest({ degraded: true, yes: true, members: ['2a'] })))).toContain('member-down');
    const withSpace = withDown(clusterOf(3), 3);
    expect(plan(withSpace, POLICY, DEGRADED).action).toBeUndefined();
    expect(plan(withSpace, POLICY, DEGRADED).refusals[0]).toMatchObject({
      rule: 'member-down',
      hint: 'start m3, or replace it: `etcd-warden member replace m3`',
    });
  });

  test('stops with --degraded if an unresponsive member may be defragmenting', () => {
    const silent = (gauges: MemberState['gauges']): ClusterState => {
      const state = compacted(full);
      return { ...state, members: state.members.map((member) => (member.reachable ? member : { ...member, silent: true, gauges })) };
    };
    const known = { snapshotStreams: 0, hashCalls: 0, defragInflight: false, raftSnapshotInflight: false, startedMs: NOW_MS - HOUR_MS };
    const result = plan(silent(undefined), POLICY, DEGRADED);
    expect(result.action).toBeUndefined();
    expect(result.refusals[0]).toMatchObject({
      rule: 'member-down',
      member: 'm3',
      message: expect.stringContaining('may be blocked') as string,
    });
    expect(plan(silent({ ...known, defragInflight: undefined }), POLICY, DEGRADED).action).toBeUndefined();
    expect(plan(silent(known), POLICY, DEGRADED).action?.kind).toBe('defrag');
  });

  test('stops with --degraded if a member is slow', () => {
    const slow = {
      ...compacted(full),
      members: full.members.map((member, index) => (index === 1 ? { ...member, readMs: undefined } : member)),
    };
    expect(rulesOf(plan(slow, POLICY, DEGRADED))).toContain('member-slow');
  });

  test('treats a member without a known error as down', () => {
    const silent = {
      ...compacted(full),
      members: full.members.map((member) => (member.reachable ? member : { ...member, error: undefined })),
    };
    expect(plan(silent, POLICY, ROUTINE).refusals[0]?.message).toContain('reason unknown');
  });
});

describe("the daemon's NOSPACE recovery without a member that is down", () => {
  const STOPPED = { ...DOWN, stopped: true };
  const SAVED: ClusterState['backup'] = { atMs: NOW_MS - MINUTE_MS, revision: 4990n, noSpace: true };
  const without = (changes: Partial<ClusterState> = {}, down: Partial<MemberState> = STOPPED): ClusterState =>
    compacted(fullCluster(3, { each: (number) => (number === 3 ? down : {}), backup: SAVED, ...changes }));

  test('defragments one member at a time, the leader last, if a verified backup was taken after the alarm', () => {
    const result = plan(without(), POLICY, ROUTINE);
    expect(stepsOf(result)).toEqual(['defrag 2a', 'move 1a>2a', 'defrag 1a', 'disarm 1a']);
    expect(verdictOf(result, 'member-down')).toBe('overridden');
    expect(verdictOf(result, 'quorum-at-risk')).toBe('overridden');
  });

  test('waits for that backup, unless the last backup contains all writes', () => {
    const disarmedMs = NOW_MS - 30_000;
    for (const state of [
      without({ backup: undefined }),
      without({ backup: { ...SAVED, noSpace: false } }),
      withPast(without(), { disarmedMs }),
    ]) {
      expect(plan(state, POLICY, ROUTINE).action).toBeUndefined();
      expect(rulesOf(plan(state, POLICY, ROUTINE))).toEqual(['not-saved']);
    }
    expect(actionText(plan(without({ backup: { ...SAVED, noSpace: false, revision: 5000n } }), POLICY, ROUTINE))).toBe('defrag 2a');
    // Nor does the daemon remove all history before that backup.
    const young = without({ backup: undefined, compactRevision: 4900n });
    const full = { ...young, compactRevision: 4900n, members: young.members.map((each) => ({ ...each, dbSizeInUse: each.dbSize })) };
    expect(plan(full, POLICY, ROUTINE)).toMatchObject({ action: undefined, refusals: [{ rule: 'not-saved' }] });
    const why = {
      message: expect.stringContaining('because backups are off'),
      hint: expect.stringMatching(/take a snapshot yourself.*--degraded/),
    };
    expect(plan({ ...full, backupsOff: true }, POLICY, ROUTINE)).toMatchObject({
      action: undefined,
      refusals: [{ rule: 'not-saved', ...why }],
    });
  });

  test('does not run unless every missing voter is certainly down', () => {
    for (const down of [{ ...DOWN, silent: true }, DOWN, { ...STOPPED, neverStarted: true }]) {
      expect(rulesOf(plan(without({}, down), POLICY, ROUTINE))).toContain('member-down');
      const two = compacted(fullCluster(5, { each: (number) => ({ 4: STOPPED, 5: down })[number] ?? {}, backup: SAVED }));
      expect(plan(two, POLICY, ROUTINE).action).toBeUndefined();
    }
  });

  test('runs without two of five voters, under the same conditions', () => {
    const two = compacted(fullCluster(5, { each: (number) => (number > 3 ? STOPPED : {}), backup: SAVED }));
    expect(stepsOf(plan(two, POLICY, ROUTINE))).toEqual(['defrag 2a', 'defrag 3a', 'move 1a>2a', 'defrag 1a', 'disarm 1a']);
    expect(plan({ ...two, backup: undefined }, POLICY, ROUTINE)).toMatchObject({
      action: undefined,
      refusals: [{ rule: 'not-saved', message: expect.stringContaining('m4, m5 are down') }],
    });
    expect(plan(withPast(two, { ended: { atMs: NOW_MS - MINUTE_MS, member: '5a' } }), POLICY, ROUTINE).action).toBeUndefined();
    const three = compacted(fullCluster(5, { each: (number) => (number > 2 ? STOPPED : {}), backup: SAVED }));
    expect(plan(three, POLICY, ROUTINE).action).toBeUndefined();
  });

  test('does not run if the member exited during its defragmentation, not even manually with --degraded', () => {
    const ended = { atMs: NOW_MS - 2 * MINUTE_MS, member: '3a' };
    for (const request of [ROUTINE, DEGRADED]) {
      const result = plan(withPast(without(), { ended }), POLICY, request);
      expect(result).toMatchObject({ action: undefined, refusals: [{ rule: 'member-down', member: 'm3' }] });
      expect(result.refusals[0]?.hint).toMatch(/full disk.*start m3/);
      // A different member is down: only an operator may try the member again that has come back.
      const other = plan(withPast(without(), { ended: { ...ended, member: '2a' } }), POLICY, request);
      expect(other.action?.kind ?? other.refusals[0]?.rule).toBe(request === ROUTINE ? 'disk-filled' : 'defrag');
      // The member has been defragmented since.
      const later = { atMs: NOW_MS - MINUTE_MS, tookMs: 1, beforeBytes: 1, afterBytes: 1, inUseBytes: 1 };
      expect(plan(withPast(without(), { ended, defrags: { '3a': later } }), POLICY, request).action?.kind).toBe('defrag');
    }
  });

  test('does not run if the other members are at different revisions, or if the cluster would pause for too long', () => {
    const apart = without();
    const members = apart.members.map((member) => (member.id === '2a' ? { ...member, revision: 4000n } : member));
    expect(rulesOf(plan({ ...apart, members }, POLICY, ROUTINE))).toEqual(['revisions-differ']);
    const slow = { ...apart, members: apart.members.map((member) => ({ ...member, rate: { bytesPerSecond: 1e6, learned: true } })) };
    const result = plan(slow, POLICY, ROUTINE);
    expect(result.refusals).toMatchObject([{ rule: 'freeze-too-long', hint: expect.stringContaining('--degraded') as string }]);
    expect(result.action).toBeUndefined();
  });

  test('defragments the member immediately when it returns above its quota', () => {
    const returned = clusterOf(3, {
      each: (number) => (number === 3 ? { dbSize: 2050 * MIB, dbSizeInUse: 1000 * MIB } : TIDY),
      past: {
        ...clusterOf(1).past,
        defrags: { '3a': { atMs: NOW_MS - MINUTE_MS, tookMs: 1, beforeBytes: 1, afterBytes: 1, inUseBytes: 1 } },
      },
      window: { configured: true, open: false, nextMs: undefined },
    });
    const policy = { ...POLICY, minGain: 4000 * MIB, maxFreezeMs: 1 };
    expect(actionText(plan(returned, policy, ROUTINE))).toBe('defrag 3a');
    // Below its quota it waits like any other member.
    const below = { ...returned, members: returned.members.map((each) => (each.id === '3a' ? { ...each, dbSize: 2000 * MIB } : each)) };
    expect(plan(below, policy, ROUTINE).action).toBeUndefined();
  });
});

describe('alarms of removed members', () => {
  test('are disarmed by their IDs in a separate step, which needs only a leader', () => {
    const state = withDown(fullCluster(3, { alarms: [NO_SPACE('dead'), NO_SPACE('beef'), NO_SPACE('1a')] }), 3);
    for (const request of [ROUTINE, ALL, DISARM]) expect(actionText(plan(state, POLICY, request))).toBe('disarm beef dead orphans');
    const result = plan(
      withPast({ ...clusterOf(3, { each: () => TIDY }), alarms: [NO_SPACE('dead')] }, { disarmedMs: NOW_MS - 1 }),
      POLICY,
      ROUTINE,
    );
    expect(stepsOf(result)).toEqual(['disarm dead orphans']);
    expect(result.noSpace).toBe(false);
  });

  test('are not disarmed without a leader', () => {
    const result = plan({ ...clusterOf(3, { each: () => ({ leader: '' }) }), alarms: [NO_SPACE('dead')] }, POLICY, DISARM);
    expect(result).toMatchObject({ action: undefined, complete: false });
  });

  test.each(['0', '', '0000'])('do not include an alarm with the ID %j', (memberId) => {
    const result = plan({ ...compacted(fullCluster(3, { each: () => TIDY })), alarms: [NO_SPACE(memberId)] }, POLICY, ROUTINE);
    expect(result).toMatchObject({ action: undefined, complete: false });
    expect(result.refusals[0]).toMatchObject({ rule: 'not-armed', hint: expect.stringContaining('etcdctl') });
    const besides = { ...compacted(fullCluster(3, { each: () => TIDY })), alarms: [NO_SPACE(memberId), NO_SPACE('2a')] };
    expect(actionText(plan(besides, POLICY, ROUTINE))).toBe('disarm 2a');
  });

  test('do not include a member that responds without being listed', () => {
    const state = { ...compacted(fullCluster(3, { each: () => TIDY })), alarms: [NO_SPACE('4a')] };
    const unlisted = clusterOf(4, { each: () => ({ ...TIDY, voter: false }) }).members[3]!;
    expect(actionText(plan({ ...state, members: [...state.members, unlisted] }, POLICY, ROUTINE))).toBe('disarm 4a');
  });
});

describe('manual disarming', () => {
  test('works if every member is below its threshold', () => {
    const state = fullCluster(3, { each: () => TIDY });
    expect(plan(state, POLICY, DISARM)).toMatchObject({ action: { kind: 'disarm', members: ['1a'], orphans: false }, complete: false });
    expect(rulesOf(plan(fullCluster(3, { each: (number) => (number === 3 ? {} : TIDY) }), POLICY, DISARM))).toEqual(['above-threshold']);
  });

  test('is refused with a member down, because its size is unknown', () => {
    expect(rulesOf(plan(withDown(fullCluster(3, { each: () => TIDY }), 2), POLICY, DISARM))).toEqual(['member-down']);
  });

  test('ignores the size of a member without a quota', () => {
    const state = fullCluster(3, { each: () => ({ quota: { bytes: undefined, source: 'status' } }) });
    expect(actionText(plan(state, POLICY, DISARM))).toBe('disarm 1a');
  });

  test('succeeds if no alarm is active', () => {
    const corrupt = { ...clusterOf(3), alarms: [{ type: 'CORRUPT', memberId: '1a' }] as const };
    expect(plan(corrupt, POLICY, DISARM)).toMatchObject({ complete: false, refusals: [{ rule: 'not-armed' }, { rule: 'corrupt-alarm' }] });
    expect(plan(clusterOf(3), POLICY, DISARM)).toMatchObject({ action: undefined, complete: true, refusals: [{ rule: 'not-armed' }] });
    expect(plan(withPast(clusterOf(3), { disarmedMs: NOW_MS }), POLICY, DISARM)).toMatchObject({
      action: undefined,
      complete: true,
      refusals: [{ rule: 'done' }],
    });
    expect(plan(withPast(clusterOf(3), { disarmedMs: NOW_MS - HOUR_MS }), POLICY, DISARM).refusals[0]?.rule).toBe('not-armed');
  });
});
