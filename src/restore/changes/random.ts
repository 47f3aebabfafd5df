/** Chooses a random point in time for a drill, so that drills eventually cover the entire recovery window. Pure. */
import type { Catalog } from '../../catalog/types.ts';
import { continuedRows, findWay } from '../../changes/moment.ts';
import type { StoredSegment } from '../../changes/stored.ts';
import { firstRevision } from '../../changes/window.ts';
import { isFit } from '../choose-backup.ts';
import type { Moment } from './types.ts';
import { momentOf } from './moment-of.ts';

/**
 * @param random a number in [0, 1)
 * @returns undefined if no changes follow a backup of the newest history
 */
export function randomMoment(
  { backups, trust }: Pick<Catalog, 'backups' | 'trust'>,
  segments: readonly StoredSegment[],
  random: number,
): Moment | undefined {
  const fit = backups.filter(isFit);
  const lineage = fit.at(-1)?.manifest.lineage;
  const bases = fit
    .filter(({ manifest }) => manifest.lineage === lineage)
    .map((backup) => ({ backup, revision: BigInt(backup.manifest.revision), first: firstRevision(backup.manifest) }));
  const own = segments.filter((segment) => segment.lineage === lineage);
  // Exclude the revisions of the backups themselves.
  const rows = continuedRows(bases, own).map(({ first, last }) => ({ first: first + 1n, length: last - first }));
  const all = rows.reduce((sum, { length }) => sum + length, 0n);
  // This is precise enough, because a window has far fewer than 2^53 revisions.
  let at = BigInt(Math.floor(random * Number(all)));
  for (const { first, length } of rows) {
    if (at < length) {
      const revision = first + at;
      const way = findWay(revision, bases, own);
      return way === undefined || way.segments.length === 0 ? undefined : momentOf(way, revision, { backups, segments, trust });
    }
    at -= length;
  }
  return undefined;
}
