/** Chooses a random point in time for a drill, so that drills eventually cover the entire recovery window. Pure. */
import { isEligible } from '../catalog/choice.ts';
import type { Catalog } from '../catalog/types.ts';
import { continuedRanges, findRestorePath } from '../changes/point-in-time.ts';
import { firstRevision } from '../changes/recovery-window.ts';
import type { StoredSegment } from '../changes/segments/segments.ts';
import { type RecoveryPoint, recoveryPointOf } from '../restore/changes/recovery-point.ts';

/**
 * @param random a number in [0, 1)
 * @returns undefined if no changes follow a backup of the newest history
 */
export function randomRecoveryPoint(
  { backups, trust }: Pick<Catalog, 'backups' | 'trust'>,
  segments: readonly StoredSegment[],
  random: number,
): RecoveryPoint | undefined {
  const eligible = backups.filter(isEligible);
  const generationId = eligible.at(-1)?.generationId;
  const bases = eligible
    .filter((backup) => backup.generationId === generationId)
    .map((backup) => ({ backup, revision: BigInt(backup.manifest.revision), first: firstRevision(backup.manifest) }));
  const own = segments.filter((segment) => segment.generationId === generationId);
  // Exclude the revisions of the backups themselves.
  const ranges = continuedRanges(bases, own).map(({ first, last }) => ({ first: first + 1n, length: last - first }));
  const all = ranges.reduce((sum, { length }) => sum + length, 0n);
  // This is precise enough, because a window has far fewer than 2^53 revisions.
  let at = BigInt(Math.floor(random * Number(all)));
  for (const { first, length } of ranges) {
    if (at < length) {
      const revision = first + at;
      const restorePath = findRestorePath(revision, bases, own);
      return restorePath === undefined || restorePath.segments.length === 0
        ? undefined
        : recoveryPointOf(restorePath, revision, { backups, segments, trust });
    }
    at -= length;
  }
  return undefined;
}
