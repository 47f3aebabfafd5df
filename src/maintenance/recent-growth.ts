/** Derives the growth of the last minutes from the daemon's samples, so that every probe on its host can warn of it. */
import { minimum } from '../util/arrays.ts';
import { fullestOf } from './planner/quota/pressure.ts';
import type { ClusterState, Growth } from './planner/types.ts';
import type { Samples } from './types.ts';

/** Two of the daemon's regular samples. */
const WINDOW_MS = 20 * 60_000;
/** A few large writes within one second are not a rate. */
const MIN_SPAN_MS = 5_000;

/** Returns undefined without a recent sample of the fullest member. */
export function recentGrowthOf(samples: Samples, { clusterId, members, nowMs }: ClusterState): Growth | undefined {
  const fullest = fullestOf(members.filter(({ reachable }) => reachable));
  if (fullest === undefined || samples.clusterId !== clusterId) return undefined;
  const { member, inUseBytes } = fullest;
  const recent = samples.sizes
    .filter((size) => size.member === member.id || size.member === member.name)
    .filter(({ timeMs }) => nowMs - timeMs >= MIN_SPAN_MS && nowMs - timeMs <= WINDOW_MS);
  const newest = recent.at(-1);
  if (newest === undefined) return undefined;
  const growthSince = (bytes: number): number => Math.max(0, inUseBytes - bytes);
  return {
    addedBytes: growthSince(minimum(recent.map(({ dbSizeInUse }) => dbSizeInUse))),
    bytesPerSecond: (growthSince(newest.dbSizeInUse) * 1000) / (nowMs - newest.timeMs),
    horizonMs: 0,
  };
}
