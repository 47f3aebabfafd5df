import { expect, test } from 'vitest';
import { clusterOf, MIB } from '../../test/support/maintenance/planner.ts';
import { recentGrowthOf } from './resources.ts';
import type { Samples } from './types.ts';

const state = clusterOf(1, { each: () => ({ dbSize: 1200 * MIB, dbSizeInUse: 1200 * MIB }) });
const { id: member, quota } = state.members[0]!;

function samplesOf(...points: readonly (readonly [secondsAgo: number, mib: number])[]): Samples {
  const sizes = points.map(([ago, mib]) => ({
    timeMs: state.nowMs - ago * 1000,
    member,
    dbSize: mib * MIB,
    dbSizeInUse: mib * MIB,
    quota,
  }));
  return { clusterId: state.clusterId, marks: [], sizes };
}

test('the growth counts from the smallest recent sample, and its rate from the newest', () => {
  const growth = recentGrowthOf(samplesOf([3_600, 100], [600, 700], [50, 1100]), state);
  expect(growth).toMatchObject({ addedBytes: 500 * MIB, bytesPerSecond: 2 * MIB });
});

test('old samples, and those of another cluster, show no growth', () => {
  expect(recentGrowthOf(samplesOf([3_600, 100]), state)).toBeUndefined();
  expect(recentGrowthOf({ ...samplesOf([60, 100]), clusterId: 'ff' }, state)).toBeUndefined();
});
