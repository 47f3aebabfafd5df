import type { Backup, Catalog } from './types.ts';
import { contestedIdsOf } from './generations/successions.ts';
import { currentGeneration } from './generations/states.ts';
import { currentDisagreement } from './majority.ts';
import { isShortfall } from '../format/backup-warnings.ts';

/**
 * Builds the retention input for one store, without the policy and the time. Only backups with a readable manifest are
 * ever pruned. Callers must not prune while `catalog.unreachable` has entries.
 * @param needed the backups that the change log depends on, with the reason
 */
export function retentionView(catalog: Catalog, store: string, needed: readonly { readonly id: string; readonly reason: string }[] = []) {
  const backups = catalog.backups.flatMap((backup) => {
    const copy = backup.copies.find((each) => each.store === store);
    return copy?.manifest === 'present' ? [retentionBackup(backup, copy.verified)] : [];
  });
  const held = catalog.backups.flatMap((backup) => (backup.held === undefined ? [] : [{ id: backup.id, reason: `held: ${backup.held}` }]));
  const discontinuities = catalog.discontinuities
    .filter(({ accepted }) => !accepted)
    .map(({ id, asOfMs, generationId }) => ({ id, timeMs: asOfMs, generationId }));
  return {
    backups,
    pins: [...held, ...needed, ...recoveryPins(catalog, store), ...laggingPins(catalog, store), ...divergencePins(catalog)],
    generations: catalog.generations,
    discontinuities,
  };
}

function recoveryPins(catalog: Catalog, store: string): { readonly id: string; readonly reason: string }[] {
  const contested = contestedIdsOf(catalog);
  const undecided = catalog.backups.filter(({ manifest }) => contested.has(manifest.clusterId));
  // Backups that a superseded cluster took later must not push out its last one from before the recovery.
  const lastCounting = catalog.generations.flatMap(({ id: generationId, isReleased }) => {
    const own = catalog.backups.filter((backup) => backup.generationId === generationId);
    if (isReleased || own.every(({ supersededBy }) => supersededBy === undefined)) return [];
    return (
      own.findLast(
        ({ supersededBy, copies }) => supersededBy === undefined && copies.some((copy) => copy.store === store && copy.verified),
      ) ?? []
    );
  });
  return [
    ...undecided.map(({ id }) => ({ id, reason: 'a recovery is contested (see accept-cluster)' })),
    ...lastCounting.map(({ id }) => ({ id, reason: 'the last verified backup before a recovery' })),
  ];
}

/** The backups of a lagging survivor must not push out the one with the newest data. */
function laggingPins({ backups, generations }: Catalog, store: string): { readonly id: string; readonly reason: string }[] {
  const verified = backups.filter(({ copies }) => copies.some((copy) => copy.store === store && copy.verified));
  return generations.flatMap(({ id: generationId, isReleased }) => {
    const own = verified.filter((backup) => backup.generationId === generationId && backup.supersededBy === undefined);
    const newest = own.findLast(({ behind }) => behind === undefined);
    if (isReleased || newest === undefined || newest === own.at(-1)) return [];
    return { id: newest.id, reason: 'the last verified backup before those of a lagging member' };
  });
}

/** Any backup may be the last one with the correct data, or the evidence for it. */
function divergencePins(catalog: Catalog): { readonly id: string; readonly reason: string }[] {
  const reason = 'members have different data, and it is unclear which is correct';
  return isDataUnclear(catalog) ? catalog.backups.map(({ id }) => ({ id, reason })) : [];
}

export function isDataUnclear({ backups, generations }: Catalog): boolean {
  const generationId = currentGeneration(generations)?.id;
  const disagreement = currentDisagreement(backups.filter((backup) => backup.generationId === generationId));
  return disagreement !== undefined && disagreement.wrong === undefined;
}

/** Converts one copy to the form that src/retention uses. */
export function retentionBackup({ id, asOfMs, doubt, undated = false, generationId, suspect, manifest }: Backup, verified: boolean) {
  const shortfall = manifest.warnings.some(isShortfall) && { hasShortfall: true };
  const retry = manifest.afterPartial !== undefined && { afterPartial: manifest.afterPartial };
  return { id, timeMs: asOfMs, generationId, verified, suspect: suspect !== undefined, doubt, undated, ...shortfall, ...retry };
}
