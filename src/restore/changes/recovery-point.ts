/** A point in time to restore, with what a restore needs to validate its changes. Pure. */
import { backupsFor } from '../../catalog/choice.ts';
import type { Backup, Trust } from '../../catalog/types.ts';
import type { RestorePath } from '../../changes/point-in-time.ts';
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

/** A fault in the change log. The hint already says what can be restored, so no older backups are suggested. */
export class ChangesError extends WardenError {
  constructor(code: ErrorCode, message: string, hint: string, cause?: unknown) {
    super(code, message, { hint, cause });
  }
}
