/** Collects what a restore needs to validate the changes that it replays onto a backup. Pure. */
import type { Backup } from '../../catalog/types.ts';
import type { RestorePath } from '../../changes/point-in-time.ts';
import type { StoredSegment } from '../../changes/segments/stored-segments.ts';
import type { RecoveryPoint } from './types.ts';

interface AllLineages {
  readonly backups: readonly Backup[];
  readonly segments: readonly StoredSegment[];
  readonly trust: RecoveryPoint['trust'];
}

/** @param known the backups and segments of all lineages */
export function recoveryPointOf(
  {
    base: { backup },
    segments,
  }: RestorePath<{ readonly backup: Backup; readonly revision: bigint; readonly first: bigint }, StoredSegment>,
  revision: bigint,
  known: AllLineages,
): RecoveryPoint {
  const { lineage } = backup.manifest;
  const newest = BigInt(backup.manifest.revision);
  return {
    backup,
    segments,
    revision,
    trust: known.trust,
    later: known.backups.filter(
      ({ manifest, suspect }) => manifest.lineage === lineage && suspect === undefined && BigInt(manifest.revision) > newest,
    ),
    others: known.segments.filter(
      (each) => each.lineage === lineage && each.last > newest && each.first <= revision && !segments.some(({ key }) => key === each.key),
    ),
  };
}
