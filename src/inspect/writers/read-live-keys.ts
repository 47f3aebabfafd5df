import { type LiveScanResult, type LiveLimits, readLiveData } from '../../etcd/kv/live-data.ts';
import type { LiveRangeBounds } from '../../etcd/kv/live-range.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { PREFIX_DEPTH, prefixOf } from '../summary.ts';
import { LiveKeyTally } from './live-key-tally.ts';
import type { Levels } from './origin.ts';

export interface ReadLiveKeysOptions {
  readonly levels: Levels;
  /** The limits apply to all ranges together. */
  readonly limits: LiveLimits;
  readonly ranges: readonly LiveRangeBounds[];
}

/**
 * Tallies the live keys of one member.
 * @throws WardenError `permission-denied`, or the reason why the member does not respond
 */
export async function tallyLiveKeys(
  access: ClusterAccess,
  endpoint: string,
  { levels, limits, ranges }: ReadLiveKeysOptions,
  signal: AbortSignal,
): Promise<{ readonly tally: LiveKeyTally; readonly amount: LiveScanResult }> {
  const deadlineMs = performance.now() + limits.maxMs;
  const all = new LiveKeyTally(levels);
  let amount: LiveScanResult = { keys: 0, bytes: 0, whole: true, missed: 0 };
  for (const bounds of ranges) {
    let own = all;
    const reading = {
      prefixOf: (key: Buffer) => prefixOf(key, Math.min(PREFIX_DEPTH, levels.depth), levels.separator),
      begin: () => {
        own = new LiveKeyTally(levels);
        return (...found: Parameters<LiveKeyTally['take']>) => own.take(...found);
      },
      limits: { ...limits, maxMs: Math.max(0, deadlineMs - performance.now()) },
      bounds,
    };
    const { keys, bytes, whole, missed } = await readLiveData(access, endpoint, reading, signal);
    all.addAll(own);
    amount = { keys: amount.keys + keys, bytes: amount.bytes + bytes, whole: amount.whole && whole, missed: amount.missed + missed };
  }
  return { tally: all, amount };
}
