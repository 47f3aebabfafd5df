/** Collects what a restore needs to validate the changes that it replays onto a backup. Pure. */
import type { Backup } from '../../catalog/types.ts';
import type { Way } from '../../changes/moment.ts';
import type { StoredSegment } from '../../changes/stored.ts';
import type { Moment } from './types.ts';

interface Known {
  readonly backups: readonly Backup[];
  readonly segments: readonly StoredSegment[];
  readonly trust: Moment['trust'];
}

/** @param known the backups and segments of all lineages */
export function momentOf(
  { base: { backup }, segments }: Way<{ readonly backup: Backup; readonly revision: bigint; readonly first: bigint }, StoredSegment>,
  revision: bigint,
  known: Known,
): Moment {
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
