import { expect, test } from 'vitest';
import { actionText, clusterOf, MIB, POLICY, ROUTINE, rulesOf } from '../../../test/support/maintenance/planner.ts';
import { EMPTY_PAST } from '../../../test/support/maintenance/plans.ts';
import { obstaclesOf } from '../obstacles.ts';
import { predictedPauseMs, rateOf } from './defrag-rate.ts';
import { plan } from './plan.ts';
import type { ClusterState } from './types.ts';

/** The predicted pause is 5.3 s. */
const nearQuota = (changes: Partial<ClusterState>, policy = POLICY) =>
  plan(clusterOf(1, { each: () => ({ dbSize: 1900 * MIB, dbSizeInUse: 1000 * MIB }), ...changes }), policy, ROUTINE);
const NO_LEASES = { leases: { shortestTtlMs: undefined } };

test('near its quota, a single member is defragmented if twice its measured pause fits into a third of the shortest lease', () => {
  expect(actionText(nearQuota(NO_LEASES))).toBe('defrag 1a leading');
  expect(actionText(nearQuota({ leases: { shortestTtlMs: 32_000 } }))).toBe('defrag 1a leading');
  // These are Patroni's defaults.
  expect(nearQuota({ leases: { shortestTtlMs: 30_000 } }).refusals[0]?.message).toMatch(
    /for about 5.3s \(up to 1\ds on a busy host\), and the limit for a client's lease of 30s is 10s/,
  );
});

test.each([
  [140, true, 'defrag 1a leading'],
  [300, true, undefined],
  [140, false, undefined],
  [40, false, 'defrag 1a leading'],
])("under Kubernetes, the pause must end within kube-vip's 3 s: %i MiB in use, measured: %s", (inUse, learned, action) => {
  const each = () => ({ dbSize: 1700 * MIB, dbSizeInUse: inUse * MIB, rate: { bytesPerSecond: 200e6, learned } });
  expect(actionText(plan(clusterOf(1, { each, kubernetes: true, ...NO_LEASES }), POLICY, ROUTINE))).toBe(action);
});

test('unreadable leases, Kubernetes and an explicit allowSingleMember: false refuse that pause', () => {
  const forbidden = { ...POLICY, binding: { ...POLICY.binding, allowSingleMember: true } };
  for (const refused of [nearQuota({}), nearQuota({ ...NO_LEASES, kubernetes: true }), nearQuota(NO_LEASES, forbidden)])
    expect(rulesOf(refused)).toContain('single-member');
});

test.each([1, 2])('far from the quota, a cluster of %i skips its defragmentation without an alert', (count) => {
  const result = plan(clusterOf(count), POLICY, ROUTINE);
  expect([result.action, result.complete, obstaclesOf(result)]).toEqual([undefined, true, []]);
});

test('the release of a large, nearly empty file counts toward the pause, but not toward the speed of copying', () => {
  const defrag = { atMs: 1, tookMs: 2_200, beforeBytes: 2048 * MIB, afterBytes: 10 * MIB, inUseBytes: 10 * MIB };
  const rate = rateOf({ ...EMPTY_PAST, defrags: { '1a': defrag } }, '1a');
  expect(rate.learned).toBe(false);
  expect(predictedPauseMs({ dbSize: 2048 * MIB, dbSizeInUse: 5 * MIB, rate })).toBe(2_181);
});
