/** Collects what a restore needs to validate the changes that it replays onto a backup. Pure. */
import { backupsFor } from '../../catalog/choice/selectors.ts';
import type { Backup } from '../../catalog/types.ts';
import type { RestorePath } from '../../changes/point-in-time.ts';
import type { StoredSegment } from '../../changes/segments/stored-segments.ts';
import type { RecoveryPoint } from './types.ts';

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
