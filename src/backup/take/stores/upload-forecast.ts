/** Predicts which uploads the deadline of a backup would cancel. */
import type { SnapshotRun } from '../backup-run.ts';
import { MIN_GRACE_PERIOD_MS } from './publish.ts';

/**
 * Returns the stores whose `maxRate` is too low. Without an earlier backup, no compression is assumed, because a copy
 * after the backup costs less than a cancelled upload.
 */
export function findThrottledStores({ destinations, assignment, context }: SnapshotRun, plainBytes: number, deadlineMs: number): string[] {
  const last = assignment.parent?.manifest;
  const compressionRatio = last === undefined ? 1 : last.stored.bytes / last.plain.bytes;
  const secondsLeft = Math.max(MIN_GRACE_PERIOD_MS, deadlineMs - Date.now()) / 1000;
  const neededRate = (plainBytes * compressionRatio) / secondsLeft;
  const isThrottled = (name: string): boolean => {
    const store = context.config.stores[name];
    const maxRate = store !== undefined && 'maxRate' in store ? store.maxRate : 0;
    return maxRate > 0 && maxRate < neededRate;
  };
  return destinations.ready.map(({ name }) => name).filter(isThrottled);
}
