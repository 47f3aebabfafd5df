import type { Backup, Trust } from '../../catalog/types.ts';
import type { StoredSegment } from '../../changes/segments/stored-segments.ts';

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
