import { describe, expect, test } from 'vitest';
import {
  clusterOf,
  compactRequest,
  defragRequest,
  DISARM,
  fullCluster,
  HOUR_MS,
  MIB,
  MINUTE_MS,
  POLICY,
  ROUTINE,
  TIDY,
} from '../../../test/support/maintenance/planner.ts';
import { NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { plan } from './plan.ts';
import { RULES, type ClusterState, type MemberState, type MaintenanceHistory, type Policy, type Rule, type RoundRequest } from './types.ts';

type Case = readonly [state: ClusterState, request?: RoundRequest, policy?: Policy];

const GAUGES = { snapshotStreams: 0, hashCalls: 0, defragInflight: false, raftSnapshotInflight: false, startedMs: NOW_MS - HOUR_MS };

function all(changes: Partial<MemberState>, more: Partial<ClusterState> = {}): ClusterState {
  return clusterOf(3, { ...more, each: () => changes });
}

function last(changes: Partial<MemberState>): ClusterState {
  return clusterOf(3, { each: (number) => (number === 3 ? changes : {}) });
}

function past(changes: Partial<MaintenanceHistory>): Partial<ClusterState> {
  return { past: { ...clusterOf(1).past, ...changes } };
}

const DEFRAG = { atMs: NOW_MS - HOUR_MS, tookMs: 1, beforeBytes: 1, afterBytes: 1, inUseBytes: 1 };

/** For each rule, a cluster in which the rule refuses a step. */
const CASES: Readonly<Record<Rule, Case>> = {
  'corrupt-alarm': [clusterOf(3, { alarms: [{ type: 'CORRUPT', memberId: '0' }] })],
  'members-disagree': [clusterOf(3, { disagreement: { members: ['m1'], reason: 'proved' } })],
  'lock-elsewhere': [clusterOf(3, { lock: { state: 'elsewhere', detail: undefined } })],
  'foreign-snapshot': [last({ gauges: { ...GAUGES, snapshotStreams: 2 } })],
  'foreign-hash': [last({ gauges: { ...GAUGES, hashCalls: 1 } })],
  'defrag-inflight': [last({ gauges: { ...GAUGES, defragInflight: true } })],
  'no-quorum': [all({ leader: '' })],
  'leader-unclear': [last({ leader: '3a' })],
  'member-down': [last({ reachable: false, readMs: undefined })],
  'not-saved': [
    fullCluster(3, {
      each: (number) => (number === 3 ? { reachable: false, stopped: true, readMs: undefined } : {}),
      compactRevision: 5000n,
    }),
  ],
  'member-slow': [last({ readMs: undefined })],
  'member-lagging': [last({ raftIndex: 9000n, raftAppliedIndex: 1n })],
  'revisions-differ': [
    fullCluster(3, { each: (number) => ({ dbSizeInUse: 2000 * MIB, revision: BigInt(5000 + number) }), revision: 5003n }),
  ],
  'learner-catching-up': [clusterOf(4, { each: (number) => ({ voter: number !== 4, reachable: number !== 4 }) })],
  'raft-snapshot': [last({ gauges: { ...GAUGES, raftSnapshotInflight: true } })],
  'restarted-lately': [all({ version: '3.6.4', gauges: { ...GAUGES, startedMs: NOW_MS } })],
  'version-hazard': [all({ version: '3.5.3' })],
  'version-unchecked': [all({ version: '3.4.23', gauges: undefined })],
  'quorum-at-risk': [last({ readMs: undefined })],
  'single-member': [clusterOf(2), defragRequest()],
  'leader-stays': [all({ readMs: 2000 }), defragRequest({ members: ['1a'] })],
  'freeze-too-long': [all({ rate: { bytesPerSecond: 1e6, learned: true } })],
  'disk-space': [all({ disk: { freeBytes: MIB, copies: [] } })],
  'disk-filled': [clusterOf(3, past({ ended: { atMs: NOW_MS - HOUR_MS, member: '2a', file: '/data/member/snap/db.tmp.1' } }))],
  'outside-window': [clusterOf(3, { window: { configured: true, open: false, nextMs: undefined } })],
  compacting: [all({ compacting: true })],
  cooldown: [clusterOf(3, past({ defrags: { '2a': DEFRAG } }))],
  'backing-off': [clusterOf(3, past({ failure: { atMs: NOW_MS - MINUTE_MS, count: 1, rule: 'timeout', reason: 'x' } }))],
  'nothing-to-gain': [all({ dbSize: 1640 * MIB, dbSizeInUse: 1630 * MIB })],
  'not-needed': [all(TIDY)],
  'kubernetes-compacts': [all(TIDY, { kubernetes: true })],
  'etcd-compacts': [all(TIDY)],
  'compaction-off': [all(TIDY), ROUTINE, { ...POLICY, compaction: 'off' }],
  'no-time-known': [all(TIDY), compactRequest({ ms: 1 })],
  'keeps-everything': [all(TIDY), compactRequest({ revisions: 5000 })],
  'compact-revision-unknown': [all(TIDY, { compactRevision: undefined })],
  'live-data': [fullCluster(3, { live: { keys: 9, bytes: 1900 * MIB, whole: true } })],
  'above-threshold': [fullCluster(3), DISARM],
  'disarm-too-soon': [
    fullCluster(3, { each: () => ({ dbSize: 1500 * MIB, dbSizeInUse: 1400 * MIB }), ...past({ disarmedMs: NOW_MS - 1 }) }),
  ],
  'not-armed': [clusterOf(3), DISARM],
  learner: [clusterOf(3, { each: (number) => ({ voter: number !== 3 }) }), defragRequest({ members: ['3a'] })],
  'unknown-member': [clusterOf(3), defragRequest({ members: ['beef'] })],
  done: [clusterOf(3, past({ defrags: { '2a': { ...DEFRAG, atMs: NOW_MS } } })), defragRequest({ members: ['2a'] })],
};

describe('every rule', () => {
  test('has a case below', () => {
    expect(Object.keys(CASES).sort()).toEqual(Object.keys(RULES).sort());
  });

  test.each(Object.keys(CASES) as (keyof typeof CASES)[])('%s refuses its case with a well-formed message', (rule) => {
    const [state, request = ROUTINE, policy = POLICY] = CASES[rule];
    const result = plan(state, policy, request);
    const refusal = result.refusals.find((each) => each.rule === rule);
    expect(refusal?.message).toMatch(/^[a-zA-Z0-9#]/);
    expect(refusal?.message).not.toMatch(/undefined|NaN|Infinity|\[object/);
    expect(refusal?.message).not.toMatch(/\.$/);
  });

  test('is the only obstacle in its case', () => {
    expect(plan(clusterOf(3), POLICY, ROUTINE).action?.kind).toBe('defrag');
    expect(plan(fullCluster(3, { each: () => TIDY }), POLICY, DISARM).action?.kind).toBe('disarm');
    expect(plan(all(TIDY), POLICY, compactRequest({ revisions: 10 })).action?.kind).toBe('compact');
  });
});
