/**
 * A *discontinuity* is a backup whose history may differ from that of earlier backups in its generation, because none of
 * their records was left to compare. Retention keeps the newest verified backup before it, until an operator accepts it.
 */
import { compareManifests } from '../history/fingerprints.ts';
import type { Backup } from '../types.ts';
import { firstBackupsOf } from './announcements.ts';
import { type FactOf, factsOfKind, type GenerationFact } from './facts.ts';
import type { Discontinuity, Generation } from './types.ts';

type Listed = Pick<Backup, 'id' | 'generationId' | 'manifest'>;

/** @param backups oldest first */
export function discontinuitiesOf(
  backups: readonly (Listed & Pick<Backup, 'asOfMs'>)[],
  generations: readonly Generation[],
  facts: readonly GenerationFact[],
): Discontinuity[] {
  const positionOf = (generationId: string): number => generations.findIndex(({ id }) => id === generationId);
  function covers(acceptance: FactOf<'acceptance'>, { id, generationId }: Listed): boolean {
    // Accepting a later generation also accepts everything before it.
    if (acceptance.generationId !== generationId) return positionOf(acceptance.generationId) > positionOf(generationId);
    return acceptance.backup !== undefined && acceptance.backup >= id;
  }

  const acceptances = factsOfKind(facts, 'acceptance');
  return backups
    .filter(({ manifest }) => manifest.history?.relation === 'unknown')
    .map((backup) => {
      const { id, asOfMs, generationId } = backup;
      return { id, asOfMs, generationId, accepted: acceptances.some((acceptance) => covers(acceptance, backup)) };
    });
}

/**
 * Two concurrent first backups are unaware of each other, so each starts a generation. If their records show the same
 * history, the later generation joins the earlier one.
 */
export function withConcurrentStartsMerged<T extends Listed>(backups: readonly T[]): T[] {
  const joins = new Map<string, string>();
  const firsts = firstBackupsOf(backups);
  for (const [index, { generationId, manifest }] of firsts.entries()) {
    if (manifest.history?.relation !== 'first') continue;
    const hasSameHistory = (other: T): boolean =>
      other.manifest.history !== undefined && compareManifests(other.manifest, manifest).kind === 'same';
    const earlierId = firsts.slice(0, index).find(hasSameHistory)?.generationId;
    if (earlierId !== undefined) joins.set(generationId, joins.get(earlierId) ?? earlierId);
  }
  return backups.map((backup) => {
    const generationId = joins.get(backup.generationId);
    return generationId === undefined ? backup : { ...backup, generationId, manifest: { ...backup.manifest, lineage: generationId } };
  });
}
