import { describe, expect, test } from 'vitest';
import {
  clusterOf,
  compactRequest,
  defragRequest,
  DISARM,
  fullCluster,
  HOUR_MS,
  actionText,
  MINUTE_MS,
  POLICY,
  reasonsOf,
  ROUTINE,
  rulesOf,
  TIDY,
  verdictOf,
} from '../../../test/support/maintenance/planner.ts';
import { NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { plan } from './plan.ts';
import type { ClusterState, MemberGauges, MemberState, RoundRequest } from './types.ts';

const GAUGES: MemberGauges = {
  snapshotStreams: 0,
  hashCalls: 0,
  defragInflight: false,
  raftSnapshotInflight: false,
  startedMs: NOW_MS - HOUR_MS,
};
/** One request of each kind. */
const REQUESTS: readonly RoundRequest[] = [
  ROUTINE,
  defragRequest({ yes: true }),
  defragRequest({ worthwhile: true }),
  compactRequest({ revisions: 10 }),
  DISARM,
];

/** Returns a cluster state with changes to member 2. */
function second(changes: Partial<MemberState>, more: Parameters<typeof clusterOf>[1] = {}): ClusterState {
  return clusterOf(3, { ...more, each: (number) => ({ ...more.each?.(number), ...(number === 2 ? changes : {}) }) });
}

describe('rules for the cluster', () => {
  test('let a healthy cluster pass, and are all listed', () => {
    const result = plan(clusterOf(3), POLICY, ROUTINE);
    expect(actionText(result)).toBe('defrag 2a');
    const rules =
      'corrupt-alarm members-disagree lock-elsewhere backing-off defrag-inflight foreign-snapshot foreign-hash no-quorum leader-unclear member-down member-slow member-lagging learner-catching-up raft-snapshot quorum-at-risk version-unchecked restarted-lately compacting'.split(
        ' ',
      );
    expect(result.gates.filter(({ verdict }) => verdict === 'passed').map(({ rule }) => rule)).toEqual(rules);
  });

  test('have the same order for every verdict', () => {
    const unreachable = second({ reachable: false, readMs: undefined, error: 'refused' }, { kubernetes: true });
    expect([...new Set(plan(unreachable, POLICY, ROUTINE).gates.map(({ rule }) => rule))].slice(0, 18)).toEqual(
      plan(clusterOf(3), POLICY, ROUTINE)
        .gates.map(({ rule }) => rule)
        .slice(0, 18),
    );
  });

  test.each(['1a', '0', 'ffff'])('refuse every request while CORRUPT is active for member ID %s', (memberId) => {
    for (const state of [clusterOf(3), fullCluster(3)]) {
      const alarmed = {
        ...state,
        alarms: [...state.alarms, { type: 'CORRUPT', memberId }, { type: 'NOSPACE', memberId: 'dead' }] as const,
      };
      for (const request of REQUESTS) {
        const result = plan(alarmed, { ...POLICY, allowHazardousVersions: true }, request);
        expect(result.action).toBeUndefined();
        expect(result.refusals[0]).toMatchObject({ rule: 'corrupt-alarm', hint: expect.stringContaining('replace') });
        expect(result.complete).toBe(false);
      }
    }
    // The refusal appears even if there is nothing to do.
    const tidy = { ...clusterOf(3, { each: () => TIDY }), alarms: [{ type: 'CORRUPT', memberId }] as const };
    expect(plan(tidy, POLICY, ROUTINE)).toMatchObject({ complete: false, refusals: [{ rule: 'corrupt-alarm' }, {}, {}, {}, {}] });
  });

  test('refuse every request while members disagree, and name the members', () => {
    for (const request of REQUESTS) {
      const result = plan(
        { ...fullCluster(3), disagreement: { members: ['2a', 'm3', 'gone'], reason: 'twice at revision 5' } },
        POLICY,
        request,
      );
      expect(result.action).toBeUndefined();
      expect(result.refusals[0]).toMatchObject({
        rule: 'members-disagree',
        message: expect.stringMatching(/^gone, m2, m3 have different data: twice/),
      });
    }
  });

  test('do not report members as consistent when no backup could be read', () => {
    const { gates } = plan({ ...fullCluster(3), disagreement: 'unknown' }, POLICY, REQUESTS[0]!);
    expect(gates.find(({ rule }) => rule === 'members-disagree')).toMatchObject({ verdict: 'unchecked' });
  });

  test('refuse every request while another process holds the lock or is the active daemon', () => {
    for (const detail of [undefined, 'wolf:12 is elected']) {
      for (const request of REQUESTS) {
        const result = plan({ ...fullCluster(3), lock: { state: 'elsewhere', detail } }, POLICY, request);
        expect(result.action).toBeUndefined();
        expect(result.refusals[0]).toMatchObject({
          rule: 'lock-elsewhere',
          message: detail ?? 'another process holds the cluster lock',
        });
      }
    }
  });

  test('allow work without the lock, and give the reason', () => {
    const result = plan({ ...fullCluster(3), lock: { state: 'without', detail: 'NOSPACE refuses leases' } }, POLICY, ROUTINE);
    expect(result.action).toBeDefined();
    expect(result.gates.find(({ rule }) => rule === 'lock-elsewhere')).toMatchObject({
      verdict: 'passed',
      message: 'NOSPACE refuses leases',
    });
    expect(verdictOf(plan({ ...clusterOf(3), lock: { state: 'unasked', detail: undefined } }, POLICY, ROUTINE), 'lock-elsewhere')).toBe(
      'unchecked',
    );
  });

  test('refuse a defragmentation while another client reads a snapshot, and only warn before a compaction', () => {
    const state = second({ gauges: { ...GAUGES, snapshotStreams: 1 } });
    expect(plan(state, POLICY, ROUTINE)).toMatchObject({
      action: undefined,
      refusals: expect.arrayContaining([expect.objectContaining({ rule: 'foreign-snapshot', member: 'm2' })]),
    });
    const compaction = plan(state, POLICY, compactRequest({ revisions: 10 }));
    expect(compaction.action).toBeDefined();
    expect(verdictOf(compaction, 'foreign-snapshot')).toBe('warned');
  });

  test('refuse a defragmentation while another client requests a hash, and only warn before a compaction', () => {
    const state = second({ gauges: { ...GAUGES, hashCalls: 1 } });
    for (const request of [ROUTINE, defragRequest({ yes: true })]) {
      const result = plan(state, POLICY, request);
      expect(result.action).toBeUndefined();
      expect(rulesOf(result)).toEqual(['foreign-hash']);
    }
    expect(verdictOf(plan(state, POLICY, compactRequest({ revisions: 10 })), 'foreign-hash')).toBe('warned');
  });

  test('are unchecked if the metrics cannot be read, and give the reason', () => {
    const result = plan(second({ gauges: undefined, gaugesError: 'connection refused' }), POLICY, ROUTINE);
    expect(actionText(result)).toBe('defrag 2a');
    for (const rule of ['foreign-snapshot', 'foreign-hash', 'defrag-inflight', 'raft-snapshot'] as const)
      expect(verdictOf(result, rule)).toBe('unchecked');
    expect(result.gates.find(({ rule }) => rule === 'foreign-snapshot')?.message).toBe('could not be checked on m2: connection refused');
    const old = plan(second({ gauges: { ...GAUGES, defragInflight: undefined } }), POLICY, ROUTINE);
    expect(old.gates.find(({ rule }) => rule === 'defrag-inflight')).toMatchObject({
      verdict: 'unchecked',
      message: expect.stringContaining('do not show it'),
    });
  });

  test('refuse every request during a defragmentation by another client', () => {
    for (const request of REQUESTS) {
      const result = plan(
        { ...second({ gauges: { ...GAUGES, defragInflight: true } }), alarms: [{ type: 'NOSPACE', memberId: '1a' }] },
        POLICY,
        request,
      );
      expect(result.action).toBeUndefined();
      expect(rulesOf(result)[0]).toBe('defrag-inflight');
    }
  });

  test('refuse every request, even --degraded, if an unresponsive member is being defragmented', () => {
    const defragmenting = second({
      reachable: false,
      readMs: undefined,
      error: 'no response',
      gauges: { ...GAUGES, defragInflight: true },
    });
    const result = plan(
      { ...defragmenting, alarms: [{ type: 'NOSPACE', memberId: '1a' }] },
      POLICY,
      defragRequest({ degraded: true, yes: true }),
    );
    expect(result.action).toBeUndefined();
    expect(rulesOf(result)[0]).toBe('defrag-inflight');
  });

  test.each([
    ['its metrics show a defragmentation', { ...GAUGES, defragInflight: true }],
    ['its metrics cannot be read', undefined],
  ])('advise waiting for a blocked member, not replacing it, if %s', (_, gauges) => {
    const blocked = second({ reachable: false, readMs: undefined, error: 'no response', silent: true, gauges });
    const { hint } = plan(blocked, POLICY, defragRequest({ yes: true })).refusals.find(({ rule }) => rule === 'member-down')!;
    expect(hint).toContain('wait');
    expect(hint).not.toContain('replace');
  });

  test('refuse every request without a leader, or if no voter responds', () => {
    const leaderless = clusterOf(3, { each: () => ({ leader: '' }) });
    const unreachable = clusterOf(3, { each: () => ({ reachable: false, readMs: undefined }) });
    for (const request of REQUESTS.slice(0, 4)) {
      expect(plan(leaderless, POLICY, request).refusals[0]).toMatchObject({ rule: 'no-quorum', message: 'no voter reports a leader' });
      expect(plan(unreachable, POLICY, request).refusals[0]).toMatchObject({ rule: 'no-quorum', message: 'no voter responds' });
    }
  });

  test('require that all voters report the same voter as the leader, in the same term', () => {
    for (const changes of [{ leader: '2a' }, { leader: '' }, { raftTerm: 6n }])
      expect(rulesOf(plan(second(changes), POLICY, ROUTINE))).toContain('leader-unclear');
    expect(plan(clusterOf(3, { each: () => ({ leader: 'beef' }) }), POLICY, ROUTINE).refusals[0]).toMatchObject({
      rule: 'leader-unclear',
      message: expect.stringContaining('beef'),
    });
    expect(plan(second({ leader: '' }), POLICY, ROUTINE).refusals[0]?.message).toContain('leader none, ');
    const learnerLeads = clusterOf(3, { each: (number) => ({ leader: '3a', voter: number !== 3 }) });
    expect(rulesOf(plan(learnerLeads, { ...POLICY, allowSingleMember: true }, ROUTINE))).toContain('leader-unclear');
  });

  test('require that every voter serves linearizable reads and is up to date', () => {
    expect(rulesOf(plan(second({ reachable: false, readMs: undefined }), POLICY, ROUTINE))).toEqual(['member-down', 'quorum-at-risk']);
    // The version of a member that is down is unknown, so no bug is reported for it.
    const requested = plan(second({ reachable: false, readMs: undefined, version: '' }), POLICY, defragRequest({ yes: true }));
    expect(rulesOf(requested)).toEqual(['member-down', 'quorum-at-risk']);
    expect(plan(second({ readMs: undefined }), POLICY, ROUTINE).refusals[0]).toMatchObject({
      rule: 'member-slow',
      message: expect.stringContaining('timed out'),
    });
    expect(plan(second({ readMs: undefined, error: 'it is blocked' }), POLICY, ROUTINE).refusals[0]).toMatchObject({
      rule: 'member-slow',
      message: expect.stringContaining('it is blocked'),
    });
    expect(
      plan(second({ raftAppliedIndex: 1000n }, { each: () => ({ raftIndex: 2001n, raftAppliedIndex: 2001n }) }), POLICY, ROUTINE)
        .refusals[0],
    ).toMatchObject({ rule: 'member-lagging', member: 'm2' });
    expect(rulesOf(plan(second({ raftAppliedIndex: -1n }), POLICY, ROUTINE))).toEqual(['member-lagging', 'quorum-at-risk']);
    expect(
      plan(second({ raftAppliedIndex: 1001n }, { each: () => ({ raftIndex: 2001n, raftAppliedIndex: 2001n }) }), POLICY, ROUTINE).action,
    ).toBeDefined();
  });

  test('allow a compaction with a member down or behind, with a warning', () => {
    for (const [changes, rule] of [
      [{ reachable: false, readMs: undefined }, 'member-down'],
      [{ readMs: undefined }, 'member-slow'],
      [{ raftAppliedIndex: 0n, raftIndex: 5000n }, 'member-lagging'],
    ] as const) {
      const result = plan(second(changes), POLICY, compactRequest({ revisions: 10 }));
      expect(actionText(result)).toBe('compact 4990');
      expect(verdictOf(result, rule)).toBe('warned');
    }
  });

  test('refuse a defragmentation while a learner is behind or unreachable', () => {
    const learner = (changes: Partial<MemberState>): ClusterState =>
      clusterOf(4, { each: (number) => (number === 4 ? { voter: false, readMs: undefined, ...changes } : {}) });
    expect(plan(learner({}), POLICY, ROUTINE).action).toBeDefined();
    for (const changes of [{ reachable: false }, { raftIndex: 5000n, raftAppliedIndex: -1n }])
      expect(rulesOf(plan(learner(changes), POLICY, ROUTINE))).toContain('learner-catching-up');
  });

  test('refuse a defragmentation while a member sends a raft snapshot, on every etcd version', () => {
    expect(plan(second({ gauges: { ...GAUGES, raftSnapshotInflight: true } }), POLICY, ROUTINE).refusals[0]).toMatchObject({
      rule: 'raft-snapshot',
      member: 'm2',
    });
  });

  test('require quorum without the member being defragmented', () => {
    const five = clusterOf(5, { each: (number) => (number > 3 ? { readMs: undefined } : {}) });
    expect(plan(five, POLICY, ROUTINE).refusals).toContainEqual(
      expect.objectContaining({ rule: 'quorum-at-risk', message: expect.stringContaining('2 of 5') }),
    );
    const unreachable = clusterOf(3, { each: () => ({ readMs: undefined }) });
    expect(plan(unreachable, POLICY, ROUTINE).refusals.find(({ rule }) => rule === 'quorum-at-risk')?.message).toContain('0 of 3');
  });

  test.each([1, 2])('refuse a defragmentation with %i voters, unless it is allowed or confirmed with --yes', (count) => {
    const state = clusterOf(count);
    for (const request of [defragRequest(), defragRequest({ worthwhile: true })])
      expect(rulesOf(plan(state, POLICY, request))).toEqual(['single-member']);
    for (const [policy, request, override] of [
      [{ ...POLICY, allowSingleMember: true }, ROUTINE, /; maintenance\.allowSingleMember allows this$/],
      [POLICY, defragRequest({ yes: true }), /; --yes allows this$/],
    ] as const) {
      const result = plan(state, policy, request);
      expect(actionText(result)).toBe(count === 1 ? 'defrag 1a leading' : 'defrag 2a');
      expect(verdictOf(result, 'single-member')).toBe('overridden');
      // A dry run plans as if an operator had confirmed. The check must not claim that this happened.
      expect(result.gates.find(({ rule }) => rule === 'single-member')?.message).toMatch(override);
    }
  });

  test('refuse a defragmentation if one of two voters is down, even if it is allowed', () => {
    const state = fullCluster(2, { each: (number) => (number === 2 ? { reachable: false, readMs: undefined } : { readMs: undefined }) });
    const compacted = { ...state, compactRevision: 4999n };
    expect(plan(compacted, { ...POLICY, allowSingleMember: true }, defragRequest({ yes: true, degraded: true })).action).toBeUndefined();
  });
});

describe('rules for etcd versions', () => {
  const release = (version: string, changes: Partial<MemberState> = {}): ClusterState =>
    clusterOf(3, { each: () => ({ version, ...changes }) });

  test.each(['3.4.3', '3.5.0', '3.5.5'])('refuse to defragment etcd %s, unless that is allowed', (version) => {
    const result = plan(release(version), POLICY, ROUTINE);
    expect(result.action).toBeUndefined();
    expect(rulesOf(result)).toEqual(['version-hazard']);
    expect(result.complete).toBe(false);
    const overridden = plan(release(version), { ...POLICY, allowHazardousVersions: true }, ROUTINE);
    expect(actionText(overridden)).toBe('defrag 2a');
    expect(overridden.gates).toContainEqual(expect.objectContaining({ rule: 'version-hazard', verdict: 'overridden', member: 'm2' }));
  });

  test('refuse only members that run the affected version', () => {
    const result = plan(second({ version: '3.5.4' }), POLICY, ROUTINE);
    expect(actionText(result)).toBe('defrag 3a');
    expect(reasonsOf(result)).toEqual([
      expect.objectContaining({ rule: 'version-hazard', member: 'm2', message: expect.stringContaining('#14685') }),
    ]);
  });

  test.each(['3.4.37', '3.5.22', '3.6.4'])('defragment etcd %s only if its metrics show that no raft snapshot is in flight', (version) => {
    expect(actionText(plan(release(version), POLICY, ROUTINE))).toBe('defrag 2a');
    for (const gauges of [undefined, { ...GAUGES, raftSnapshotInflight: undefined }, { ...GAUGES, startedMs: undefined }]) {
      const result = plan(release(version, { gauges }), POLICY, ROUTINE);
      expect(rulesOf(result)).toEqual(['version-unchecked']);
      const overridden = plan(release(version, { gauges }), { ...POLICY, allowHazardousVersions: true }, ROUTINE);
      expect(actionText(overridden)).toBe('defrag 2a');
      expect(verdictOf(overridden, 'version-unchecked')).toBe('overridden');
    }
    expect(plan(release(version, { gauges: undefined, gaugesError: 'closed' }), POLICY, ROUTINE).refusals[0]?.message).toContain('closed');
  });

  test('with #20271, refuse a defragmentation for some time after any restart, and report until when', () => {
    const gauges = { ...GAUGES, startedMs: NOW_MS - 4 * MINUTE_MS };
    const result = plan(second({ gauges }, { each: () => ({ version: '3.5.22' }) }), POLICY, ROUTINE);
    expect(result).toMatchObject({
      action: undefined,
      againMs: NOW_MS + 6 * MINUTE_MS,
      refusals: expect.arrayContaining([expect.objectContaining({ rule: 'restarted-lately', member: 'm2' })]),
    });
    const over = { ...GAUGES, startedMs: NOW_MS - 10 * MINUTE_MS };
    expect(plan(second({ gauges: over }, { each: () => ({ version: '3.5.22' }) }), POLICY, ROUTINE).action).toBeDefined();
    // The member's clock is ahead, so its start time appears to be in the future.
    expect(
      rulesOf(
        plan(second({ gauges: { ...GAUGES, startedMs: NOW_MS + HOUR_MS } }, { each: () => ({ version: '3.5.22' }) }), POLICY, ROUTINE),
      ),
    ).toEqual(['restarted-lately']);
    expect(plan(second({ gauges }, { each: () => ({ version: '3.5.23' }) }), POLICY, ROUTINE).action).toBeDefined();
    expect(
      plan(second({ gauges }, { each: () => ({ version: '3.5.22' }) }), { ...POLICY, restartQuietMs: MINUTE_MS }, ROUTINE).action,
    ).toBeDefined();
  });

  test('warn once about each other bug, with all affected members', () => {
    const warned = (request: RoundRequest): string[] =>
      plan(release('3.5.16'), POLICY, request).gates.flatMap(({ verdict, message }) => (verdict === 'warned' ? [message] : []));
    const defrag = warned(defragRequest());
    expect(defrag.join('\n')).toMatch(/m1, m2, m3: etcd 3\.5\.16 .*#18842[^]*#20967/);
    expect(defrag.join('\n')).not.toContain('#19406');
    const compaction = warned(compactRequest({ revisions: 10 }));
    expect(compaction.join('\n')).toContain('#19406');
    expect(compaction.join('\n')).not.toContain('#18842');
  });
});

describe('the backoff after failed rounds', () => {
  const failed = (count: number, minutesAgo: number, state = clusterOf(3)): ClusterState => ({
    ...state,
    past: { ...state.past, failure: { atMs: NOW_MS - minutesAgo * MINUTE_MS, count, rule: 'timeout', reason: 'it did not come back' } },
  });

  test('is five minutes, and doubles up to six hours', () => {
    for (const [count, minutes] of [
      [1, 5],
      [2, 10],
      [4, 40],
      [7, 320],
      [8, 360],
      [90, 360],
    ] as const) {
      expect(plan(failed(count, minutes - 1), POLICY, ROUTINE)).toMatchObject({
        action: undefined,
        refusals: expect.arrayContaining([expect.objectContaining({ rule: 'backing-off' })]),
        againMs: NOW_MS + MINUTE_MS,
      });
      expect(plan(failed(count, minutes), POLICY, ROUTINE).action).toBeDefined();
    }
  });

  test('does not apply to manual runs, and is at most 15 minutes under NOSPACE', () => {
    expect(plan(failed(9, 1), POLICY, defragRequest()).action).toBeDefined();
    expect(rulesOf(plan(failed(9, 14, fullCluster(3)), POLICY, ROUTINE))).toContain('backing-off');
    expect(plan(failed(9, 15, fullCluster(3)), POLICY, ROUTINE).action).toBeDefined();
  });

  test('expires even if the clock was set back', () => {
    expect(plan(failed(1, -60 * 24), POLICY, ROUTINE).action).toBeDefined();
  });

  test('is not reported if there is nothing to do', () => {
    const tidy = failed(3, 1, clusterOf(3, { each: () => TIDY }));
    expect(plan(tidy, POLICY, ROUTINE)).toMatchObject({ complete: true });
    expect(rulesOf(plan(tidy, POLICY, ROUTINE))).not.toContain('backing-off');
  });
});
