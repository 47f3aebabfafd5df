import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { clusterOf, fullCluster, MIB, POLICY, ROUTINE, TIDY } from '../../../test/support/maintenance/planner.ts';
import { policies, requests, states } from '../../../test/support/maintenance/planner-arbitraries.ts';
import { type ManualWork, plan, recoveryAdviceOf, refusalsOf } from './plan.ts';
import type { ClusterState, MemberState } from './types.ts';

const STOPPED: Partial<MemberState> = {
  reachable: false,
  stopped: true,
  readMs: undefined,
  leader: '',
  gauges: undefined,
  error: 'refused',
};
const RECOVERY: ManualWork = { kind: 'defrag', members: 'all', worthwhile: false, degraded: false, yes: true };

describe('the command that clears NOSPACE', () => {
  const adviceFor = (state: ClusterState): string => {
    const advice = recoveryAdviceOf(state, POLICY);
    return advice.kind === 'command' ? advice.args.join(' ') : advice.kind === 'decision' ? advice.decision : advice.kind;
  };

  test('still frees space if a replaced member has left its alarm beside those of the others', () => {
    const withOrphan = (state: ClusterState): ClusterState => ({
      ...state,
      alarms: [...state.alarms, { type: 'NOSPACE', memberId: 'dead' }],
    });
    expect(adviceFor(withOrphan(fullCluster(3)))).toBe('defrag --all --yes --no-coordinate');
    const one = fullCluster(3, { each: (number) => (number === 3 ? STOPPED : {}) });
    expect(adviceFor(withOrphan(one))).toBe('defrag --all --yes --degraded --no-coordinate');
    expect(adviceFor(withOrphan(clusterOf(3)))).toBe('disarm --yes --no-coordinate');
  });

  test('also works while a daemon is running, and has --degraded only if a member is down', () => {
    expect(adviceFor(clusterOf(3))).toBe('not-armed');
    expect(adviceFor(fullCluster(3))).toBe('defrag --all --yes --no-coordinate');
    const one = fullCluster(3, { each: (number) => (number === 3 ? STOPPED : {}) });
    expect(adviceFor(one)).toBe('defrag --all --yes --degraded --no-coordinate');
    expect(refusalsOf(RECOVERY, one, POLICY)).toMatchObject([{ rule: 'member-down', member: 'm3' }]);
    expect(adviceFor(fullCluster(3, { alarms: [{ type: 'NOSPACE', memberId: 'dead' }] }))).toBe('disarm --yes --no-coordinate');
  });

  test('only disarms if the space is already free on every member', () => {
    const disarmOnly = 'enough space is free';
    for (const count of [1, 3])
      expect(recoveryAdviceOf(fullCluster(count, { each: () => TIDY }), POLICY)).toMatchObject({
        args: ['disarm', '--yes', '--no-coordinate'],
        disarmOnly,
      });
    const oneDown = fullCluster(3, { each: (number) => (number === 3 ? STOPPED : TIDY) });
    expect(recoveryAdviceOf(oneDown, POLICY)).toMatchObject({
      args: expect.arrayContaining(['--degraded']) as string[],
      degraded: false,
      disarmOnly,
    });
    const oneFull = fullCluster(3, { each: (number) => (number === 3 ? {} : TIDY) });
    expect(recoveryAdviceOf(oneFull, POLICY)).toEqual({
      kind: 'command',
      args: ['defrag', '--all', '--yes', '--no-coordinate'],
      degraded: false,
    });
  });

  test('is not printed if samples show that live keys fill the quota, but the daemon still tries it', () => {
    const live = { keys: 900_000, bytes: 64 * MIB, whole: false };
    const full = fullCluster(3, { live: { ...live, estimatedBytes: 1900 * MIB } });
    expect(adviceFor(full)).toBe('space');
    expect(recoveryAdviceOf(full, POLICY)).toMatchObject({
      refusals: [{ rule: 'live-data', message: expect.stringContaining('about 1.86 GiB') as string }],
    });
    expect(plan(full, POLICY, ROUTINE).action).toBeDefined();
    expect(adviceFor(fullCluster(3, { live: { ...live, estimatedBytes: 100 * MIB } }))).toBe('defrag --all --yes --no-coordinate');
  });

  test('does not exist while an operator must decide something', () => {
    expect(adviceFor(fullCluster(3, { live: { keys: 9, bytes: 1900 * MIB, whole: true } }))).toBe('space');
    expect(adviceFor(fullCluster(3, { each: (number) => (number > 1 ? STOPPED : { leader: '', readMs: undefined }) }))).toBe('members');
    expect(adviceFor(fullCluster(3, { disagreement: { members: ['m1'], reason: 'proved' } }))).toBe('data');
    expect(adviceFor(fullCluster(3, { each: () => ({ version: '3.5.3' }) }))).toBe('release');
    expect(adviceFor(fullCluster(3, { each: (number) => ({ ...TIDY, leader: number === 3 ? '3a' : '1a' }) }))).toBe('wait');
  });
});

test('no hint suggests a maintenance command that would also be refused', () => {
  let named = 0;
  fc.assert(
    fc.property(states, policies, requests, (state, policy, request) => {
      for (const { hint = '' } of [...plan(state, policy, request).refusals, ...plan(state, policy, ROUTINE).refusals])
        for (const [, line = ''] of hint.matchAll(/`etcd-warden (defrag[^`]*)`/g)) {
          const args = line.split(' ');
          const work: ManualWork = { ...RECOVERY, worthwhile: !args.includes('--all'), degraded: args.includes('--degraded') };
          expect([hint, refusalsOf(work, state, policy)]).toEqual([hint, []]);
          named += 1;
        }
    }),
    { seed: 20_261_222, numRuns: 400 },
  );
  expect(named).toBeGreaterThan(20);
});
