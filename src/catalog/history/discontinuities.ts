/**
 * A *discontinuity* is a backup whose history may differ from that of earlier backups in its lineage, because none of their
 * records was left to compare. Retention keeps the newest verified backup before a discontinuity until an operator accepts the
 * discontinuity.
 */
import type { Acceptance } from '../../format/types.ts';
import { compareManifests } from './fingerprints.ts';
import type { Backup, Generation, Discontinuity } from '../types.ts';

/** @param backups oldest first */
export function discontinuitiesOf(
  backups: readonly Pick<Backup, 'id' | 'asOfMs' | 'manifest'>[],
  generations: readonly Generation[],
  acceptances: readonly Acceptance[],
): Discontinuity[] {
  const position = new Map(generations.map(({ lineage }, index) => [lineage, index]));
  const accepted = acceptances.filter(({ kind }) => kind === 'accept');
  return backups
    .filter(({ manifest }) => manifest.history?.relation === 'unknown')
    .map(({ id, asOfMs, manifest: { lineage } }) => ({
      id,
      asOfMs,
      lineage,
      // Accepting a later generation also accepts everything before it.
      accepted: accepted.some((each) =>
        each.lineage === lineage
          ? each.backup !== undefined && each.backup >= id
          : (position.get(each.lineage) ?? -1) > position.get(lineage)!,
      ),
    }));
}

/**
 * Two concurrent first backups are unaware of each other, so each starts a lineage. If their records show the same
 * history, this function maps the later lineage to the earlier one.
 */
export function sameLineages(backups: readonly Pick<Backup, 'manifest'>[]): ReadonlyMap<string, string> {
  const names = new Map<string, string>();
  const firsts = [...Map.groupBy(backups, ({ manifest }) => manifest.lineage).values()].map(([first]) => first!.manifest);
  for (const [index, manifest] of firsts.entries()) {
    if (manifest.history?.relation !== 'first') continue;
    const earlier = firsts.slice(0, index).find((one) => one.history !== undefined && compareManifests(one, manifest) === 'same');
    if (earlier !== undefined) names.set(manifest.lineage, names.get(earlier.lineage) ?? earlier.lineage);
  }
  return names;
}
