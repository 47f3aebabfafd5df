/** Presents the catalog to the retention rules, and derives which copies each store should have. */
import { isShortfall } from '../format/backup-warnings.ts';
import { longestKeptMs, policyOn, wantedBackups } from '../retention/apply.ts';
import type { ClusterPolicy, RetryFacts } from '../retention/types.ts';
import { countsFor, isRestorableFrom } from './choice.ts';
import { isIntendedFor, isRetiredOn, sourcesOf } from './copies.ts';
import { currentGeneration } from './generations/states.ts';
import { contestedIdsOf } from './generations/successions.ts';
import { currentDisagreement } from './majority.ts';
import { lastOfTheirKind } from './safeguards.ts';
import type { Backup, Catalog } from './types.ts';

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
  return { id, timeMs: asOfMs, generationId, verified, suspect: suspect !== undefined, doubt, undated, ...retryFactsOf(manifest) };
}

export function retryFactsOf({ warnings, afterPartial }: Backup['manifest']): RetryFacts {
  return { ...(warnings.some(isShortfall) && { hasShortfall: true }), ...(afterPartial !== undefined && { afterPartial }) };
}

// Tells the copies that a store lacks from those that its retention rules do not keep. It needs no saved state.

/**
 * Returns the IDs of the backups that the store's rules select from those that it has or can get.
 * @param unintended also count the backups that were not meant for this store
 */
export function wantedOn(catalog: Catalog, store: string, policy: ClusterPolicy, { unintended = false } = {}): ReadonlySet<string> {
  const own = policyOn(policy, store);
  const obtainable = catalog.backups.filter(
    (backup) => hasManifest(backup, store) || ((unintended || isIntendedFor(backup, store)) && sourcesOf(backup).length > 0),
  );
  // A hold on an old backup in the bucket must not bring it back to the small disk.
  const isKeptLonger = (backup: Backup): boolean =>
    !hasManifest(backup, store) && sourcesOf(backup).some((other) => longestKeptMs(policyOn(policy, other)) > longestKeptMs(own));
  return wantedBackups({
    ...retentionView(catalog, store),
    backups: obtainable.map((backup) => retentionBackup(backup, countsFor('restorable', backup))),
    pins: [
      ...obtainable.filter((backup) => backup.held !== undefined && !isKeptLonger(backup)).map(({ id }) => ({ id, reason: 'held' })),
      ...lastOfTheirKind({ ...catalog, backups: obtainable }, ({ copies }) => copies.filter(({ manifest }) => manifest === 'present')),
    ],
    policy: own,
  });
}

/** Sets `pruned`, and corrects the state and the copies of these backups. */
export function withPrunedCopies(catalog: Catalog, policy: ClusterPolicy): Catalog {
  const stores = new Set(catalog.backups.flatMap(({ incompleteOn = [] }) => incompleteOn));
  for (const { store } of catalog.unreachable) stores.delete(store);
  if (stores.size === 0) return catalog;
  const known = new Map(
    Array.from(stores, (store) => {
      const newest = catalog.backups.findLastIndex((backup) => isRestorableFrom(store, backup));
      return [store, { newest, wanted: wantedOn(catalog, store, policy) }];
    }),
  );
  const backups = catalog.backups.map((backup, index): Backup => {
    const { id, copies, incompleteOn = [], manifestsDiffer } = backup;
    const pruned = incompleteOn.filter((store) => {
      const { newest = -1, wanted } = known.get(store) ?? {};
      // Rules remove a copy only after a newer one has arrived. A store that receives nothing must not look complete.
      if (index >= newest) return false;
      if (isRetiredOn(catalog, store, id)) return true;
      return wanted?.has(id) === false && copies.some((copy) => copy.store === store && copy.manifest === 'missing');
    });
    if (pruned.length === 0 || sourcesOf(backup).length === 0) return backup;
    const state = pruned.length === incompleteOn.length && manifestsDiffer === undefined ? 'complete' : 'partial';
    // A rule for large objects expires only the data, and retention must still remove the manifest.
    const remaining = copies.filter(({ store, manifest }) => !pruned.includes(store) || manifest === 'present');
    return { ...backup, state, pruned, copies: remaining };
  });
  return { ...catalog, backups };
}

function hasManifest({ copies }: Backup, store: string): boolean {
  return copies.some((copy) => copy.store === store && copy.manifest === 'present');
}
