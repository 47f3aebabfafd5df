/** Tells the copies that a store lacks from those that its retention rules do not keep. It needs no saved state. */
import { longestKeptMs, policyOn, wantedBackups } from '../retention/stores.ts';
import { countsFor, isRestorableFrom } from './choice/selectors.ts';
import type { ClusterPolicy } from '../retention/types.ts';
import { isIntendedFor, sourcesOf } from './copies.ts';
import { isRetiredOn } from './lifecycle/retired.ts';
import { retentionBackup, retentionView } from './retention-view.ts';
import { lastOfTheirKind } from './safeguards.ts';
import type { Backup, Catalog } from './types.ts';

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
