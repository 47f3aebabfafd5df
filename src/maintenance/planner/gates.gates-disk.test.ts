import { describe, expect, test } from 'vitest';
import {
  clusterOf,
  defragRequest,
  fullCluster,
  HOUR_MS,
  MIB,
  POLICY,
  ROUTINE,
  rulesOf,
} from '../../../test/support/maintenance/planner.ts';
import { NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { plan, recoveryAdviceOf } from './plan.ts';
import type { ClusterState } from './types.ts';

const diskWith = (freeMib: number, copies: string[] = []) => ({ disk: { freeBytes: freeMib * MIB, copies } });

describe('a disk that can be seen', () => {
  test('refuses even a confirmed defragmentation, and names a leftover copy', () => {
    const { action, refusals } = plan(clusterOf(3, { each: () => diskWith(5, ['db.tmp.42']) }), POLICY, defragRequest());
    expect(action).toBeUndefined();
    expect(refusals[0]).toMatchObject({ rule: 'disk-space', hint: expect.stringContaining('member/snap/db.tmp.42') });
  });

  test('needs room only for what is left after the compaction', () => {
    const each = () => ({ dbSizeInUse: 2040 * MIB, ...diskWith(300) });
    const withLive = (mib: number): ClusterState => fullCluster(3, { each, live: { keys: 9, bytes: mib * MIB, whole: true } });
    expect(recoveryAdviceOf(withLive(100), POLICY)).toMatchObject({ kind: 'command' });
    expect(recoveryAdviceOf(withLive(400), POLICY)).toMatchObject({ decision: 'disk' });
  });
});

describe('after a defragmentation has filled a disk that cannot be seen', () => {
  const ended = { atMs: NOW_MS - HOUR_MS, member: '2a', file: '/data/member/snap/db.tmp.1' };
  const past = { ...clusterOf(3).past, ended };
  const isPaused = (state: ClusterState): boolean => rulesOf(plan(state, POLICY, ROUTINE)).includes('disk-filled');

  test('the daemon defragments no member, and the advice is not the same command again', () => {
    expect(plan(fullCluster(3, { past }), POLICY, ROUTINE).steps.filter(({ action }) => action.kind === 'defrag')).toEqual([]);
    expect(recoveryAdviceOf(fullCluster(3, { past }), POLICY)).toMatchObject({ decision: 'disk' });
    expect(plan(clusterOf(3, { past }), POLICY, defragRequest()).action).toMatchObject({ kind: 'defrag' });
  });

  test('the pause ends when room is seen, the member is defragmented, or the member has left', () => {
    const defrags = { '2a': { atMs: NOW_MS - 1, tookMs: 1, beforeBytes: 1, afterBytes: 1, inUseBytes: 1 } };
    expect(isPaused(clusterOf(3, { past }))).toBe(true);
    expect(isPaused(clusterOf(3, { past, each: () => diskWith(10_000) }))).toBe(false);
    expect(isPaused(clusterOf(3, { past: { ...past, defrags } }))).toBe(false);
    expect(isPaused(clusterOf(3, { past: { ...past, ended: { ...ended, member: 'ff' } } }))).toBe(false);
  });
});
