/** Finds since when a store has received none of the backups that were meant for it. Pure. */
import { backupsFor } from '../../catalog/choice.ts';
import type { Backup } from '../../catalog/types.ts';

/** Each time is that of the last backup that may have reached the store, or else of the first that did not. */
export interface Rejections {
  /** The hosts that took the backups have recorded the failures. This holds even if this host cannot list the store. */
  readonly recordedSinceMs?: number | undefined;
  /** The store was listed, and lacks the backups. */
  readonly listedSinceMs?: number | undefined;
}

/** @returns undefined if the newest backup may have reached the store */
export function rejectionsOf(backups: readonly Backup[], store: string, isListed: boolean): Rejections | undefined {
  const own = backupsFor('own', backups);
  const isLacking = ({ incompleteOn = [] }: Backup): boolean => incompleteOn.includes(store);
  const hasFailed = ({ manifest: { failedStores = [] } }: Backup): boolean => failedStores.includes(store);
  // A store that failed may have received a copy since.
  const recordedSinceMs = startOfRun(own, (backup) => hasFailed(backup) && (!isListed || isLacking(backup)));
  const listedSinceMs = isListed ? startOfRun(own, isLacking) : undefined;
  return recordedSinceMs === undefined && listedSinceMs === undefined ? undefined : { recordedSinceMs, listedSinceMs };
}

function startOfRun(backups: readonly Backup[], isRejected: (backup: Backup) => boolean): number | undefined {
  const newest = backups.at(-1);
  if (newest === undefined || !isRejected(newest)) return undefined;
  const lastAccepted = backups.findLast((backup) => !isRejected(backup));
  return (lastAccepted ?? backups[0])?.timeMs;
}
