import { expect, test } from 'vitest';
import { clusterOf, fullCluster, MIB, POLICY } from '../../../test/support/maintenance/planner.ts';
import { NOW_MS } from '../../../test/support/maintenance/plans.ts';
import { loadConfig } from '../../config/load/load.ts';
import { policyOf } from '../maintain.ts';
import { EMPTY_HISTORY } from '../record-entries.ts';
import { alertedMembers } from './defragmentation.ts';
import type { ClusterState, Policy } from './types.ts';

/** The smallest database for which the alert fires. */
const BARELY = { dbSize: 200 * MIB + 3, dbSizeInUse: 100 * MIB + 1 };
const rules = (state: ClusterState, policy: Policy = POLICY): Record<string, string[]> =>
  Object.fromEntries(alertedMembers(state, policy).map(({ member, refusals }) => [member, refusals.map(({ rule }) => rule)]));

test('the default thresholds select every member for which the alert fires, including the leader', () => {
  const { maintenance } = loadConfig({ flags: { endpoints: '10.0.0.1:2379' }, env: {}, uses: [] }).config.clusters['default']!;
  expect(rules(clusterOf(3, { each: () => BARELY }), policyOf(maintenance, false))).toEqual({ m1: [], m2: [], m3: [] });
});

test('the alert does not fire with 100 MiB or half of the database in use, and is not explained under NOSPACE', () => {
  expect(rules(clusterOf(1, { each: () => ({ dbSize: 900 * MIB, dbSizeInUse: 100 * MIB }) }))).toEqual({});
  expect(rules(clusterOf(1, { each: () => ({ dbSize: 900 * MIB, dbSizeInUse: 450 * MIB }) }))).toEqual({});
  expect(rules(fullCluster(3))).toEqual({});
});

test('each member is listed with the rules that keep its alert firing', () => {
  const defrag = { atMs: NOW_MS - 60_000, tookMs: 1, beforeBytes: 1, afterBytes: 1, inUseBytes: 1 };
  const past = { ...EMPTY_HISTORY, defrags: { '2a': defrag } };
  const state = clusterOf(4, { past, each: (number) => ({ ...BARELY, voter: number < 4 }) });
  expect(rules(state)).toEqual({ m1: [], m2: ['cooldown'], m3: [], m4: ['learner'] });
  const single = clusterOf(1, { each: () => BARELY });
  expect(alertedMembers(single, POLICY)[0]?.refusals).toEqual([
    { rule: 'not-needed', message: expect.stringMatching(/allowSingleMember is false\)$/) },
  ]);
  expect(rules(single, { ...POLICY, minFree: 200 * MIB })).toEqual({ m1: ['not-needed'] });
});
