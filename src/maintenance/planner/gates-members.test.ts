import { expect, test } from 'vitest';
import { actionText, clusterOf, MIB, POLICY, ROUTINE } from '../../../test/support/maintenance/planner.ts';
import { NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { withoutPartitioned } from './gates-members.ts';
import { plan } from './plan.ts';
import type { ClusterState, MemberState } from './types.ts';

const LEADERLESS = { leader: '', readMs: undefined };
const DOWN = { reachable: false, ...LEADERLESS };
const using = (mib: number) => ({ dbSize: mib * MIB, dbSizeInUse: mib * MIB, quota: { bytes: 1000 * MIB, source: 'status' } }) as const;

function planFor(members: Partial<MemberState>[], partitionedMs = 0, changes: Partial<ClusterState> = {}) {
  const state = clusterOf(3, { ...changes, each: (number) => members[number - 1]! });
  return plan({ ...state, members: withoutPartitioned(state.members, () => partitionedMs) }, POLICY, ROUTINE);
}

test('a voter without a leader does not prevent a cut, and its own size causes none', () => {
  expect(actionText(planFor([using(900), using(900), { ...using(500), ...LEADERLESS }]))).toMatch(/^compact/);
  expect(actionText(planFor([using(500), using(500), { ...using(900), ...LEADERLESS }]))).toBeUndefined();
});

test('one voter that serves a linearizable read proves the quorum, however few respond', () => {
  expect(actionText(planFor([using(900), DOWN, { ...using(900), ...LEADERLESS }]))).toMatch(/^compact/);
});

test('a former leader whose disk hangs is disregarded too, although it still claims to lead', () => {
  const stuck = { ...using(900), leader: '3a', raftTerm: 4n, readMs: undefined };
  expect(actionText(planFor([using(900), using(900), stuck]))).toMatch(/^compact/);
});

test('during an election, no voter is disregarded', () => {
  const { action, refusals } = planFor([{ ...using(900), readMs: undefined }, LEADERLESS, LEADERLESS]);
  expect([action, refusals[0]?.rule]).toEqual([undefined, 'leader-unclear']);
});

test('no other voter is paused for a routine defragmentation, and the advice is about the network', () => {
  const fragmented = { ...using(900), dbSizeInUse: 100 * MIB };
  const { action, refusals } = planFor([fragmented, fragmented, LEADERLESS], 3_600_000);
  expect(action).toBeUndefined();
  expect(refusals[0]).toMatchObject({
    rule: 'member-down',
    message: expect.stringContaining('m3 is cut off from its peers'),
    hint: expect.stringContaining('restore the network'),
  });
});

test('NOSPACE recovery continues without that voter after 30 s, and only with a backup', () => {
  const full = { ...using(1000), dbSizeInUse: 100 * MIB };
  const members = [full, full, { ...using(1000), ...LEADERLESS }];
  const alarmed = { alarms: [{ type: 'NOSPACE', memberId: '1a' }], revision: 5_000n, compactRevision: 5_000n } as const;
  const saved = { ...alarmed, backup: { atMs: NOW_MS, revision: 5_000n, noSpace: true } };
  expect(planFor(members, 29_000, saved).refusals[0]?.rule).toBe('leader-unclear');
  expect(planFor(members, 30_000, alarmed).refusals[0]?.rule).toBe('not-saved');
  expect(actionText(planFor(members, 30_000, saved))).toBe('defrag 2a');
});
