import { type LiveAmount, type LiveLimits, readLiveData } from '../etcd/live-data.ts';
import type { LiveRangeBounds } from '../etcd/live-range.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import { PREFIX_DEPTH, prefixOf } from '../inspect/summary.ts';
import { LivingTally } from './living.ts';
import type { Levels } from './origin.ts';

export interface ReadLiving {
  readonly levels: Levels;
  /** The limits apply to all ranges together. */
  readonly limits: LiveLimits;
  readonly ranges: readonly LiveRangeBounds[];
}

/**
 * Tallies the live keys of one member.
 * @throws WardenError `permission-denied`, or the reason why the member does not respond
 */
export async function readLiving(
  access: ClusterAccess,
  endpoint: string,
  { levels, limits, ranges }: ReadLiving,
  signal: AbortSignal,
): Promise<{ readonly tally: LivingTally; readonly amount: LiveAmount }> {
  const endMs = performance.now() + limits.mostMs;
  const all = new LivingTally(levels);
  let amount: LiveAmount = { keys: 0, bytes: 0, whole: true, missed: 0 };
  for (const bounds of ranges) {
    let own = all;
    const reading = {
      prefixOf: (key: Buffer) => prefixOf(key, Math.min(PREFIX_DEPTH, levels.depth), levels.separator),
      begin: () => {
        own = new LivingTally(levels);
        return (...found: Parameters<LivingTally['take']>) => own.take(...found);
      },
      limits: { ...limits, mostMs: Math.max(0, endMs - performance.now()) },
      bounds,
    };
    const { keys, bytes, whole, missed } = await readLiveData(access, endpoint, reading, signal);
    all.addAll(own);
    amount = { keys: amount.keys + keys, bytes: amount.bytes + bytes, whole: amount.whole && whole, missed: amount.missed + missed };
  }
  return { tally: all, amount };
}
