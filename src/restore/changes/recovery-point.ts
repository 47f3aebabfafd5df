/** A point in time to restore: what a restore needs to validate its changes, and how a drill chooses one. Pure. */
import { backupsFor, isEligible } from '../../catalog/choice.ts';
import type { Backup, Catalog, Trust } from '../../catalog/types.ts';
import { continuedRanges, findRestorePath, type RestorePath } from '../../changes/point-in-time.ts';
import { firstRevision } from '../../changes/recovery-window.ts';
import type { StoredSegment } from '../../changes/segments/segments.ts';
import { type ErrorCode, WardenError } from '../../errors.ts';

/** A point in time to restore: a backup, and the change log segments that lead from it to a later revision. */
export interface RecoveryPoint {
  readonly backup: Backup;
  readonly segments: readonly StoredSegment[];
  readonly revision: bigint;
  /** The signers whose changes are trusted. If undefined, signatures are not checked. */
  readonly trust: Trust | undefined;
  /** Later backups of the same generation, oldest first. They show whether the changes belong to it. */
  readonly later?: readonly Backup[];
  /** Segments that contain some of the same revisions, but are not needed. */
  readonly others?: readonly StoredSegment[];
}

interface AllGenerations {
  readonly backups: readonly Backup[];
  readonly segments: readonly StoredSegment[];
  readonly trust: RecoveryPoint['trust'];
}

/** @param known the backups and segments of all generations */
export function recoveryPointOf(
  {
    base: { backup },
    segments,
  }: RestorePath<{ readonly backup: Backup; readonly revision: bigint; readonly first: bigint }, StoredSegment>,
  revision: bigint,
  known: AllGenerations,
): RecoveryPoint {
  const { generationId } = backup;
  const newest = BigInt(backup.manifest.revision);
  return {
    backup,
    segments,
    revision,
    trust: known.trust,
    later: backupsFor('reference', known.backups).filter(
      (backup) => backup.generationId === generationId && BigInt(backup.manifest.revision) > newest,
    ),
    others: known.segments.filter(
      (each) =>
        each.generationId === generationId && each.last > newest && each.first <= revision && !segments.some(({ key }) => key === each.key),
    ),
  };
}

// Chooses a random point in time for a drill, so that drills eventually cover the entire recovery window. Pure.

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

/** A fault in the change log. The hint already says what can be restored, so no older backups are suggested. */
export class ChangesError extends WardenError {
  constructor(code: ErrorCode, message: string, hint: string, cause?: unknown) {
    super(code, message, { hint, cause });
  }
}
