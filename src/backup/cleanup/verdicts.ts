/** Applies the retention rules of one store to the catalog. */
import { hasFilesForOthers, sourcesOf } from '../../catalog/copies.ts';
import { retentionView } from '../../catalog/retention-view.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { type KeptChanges, neededBackups } from '../../changes/retention.ts';
import type { RetentionConfig } from '../../config/types.ts';
import { applyRetention } from '../../retention/apply.ts';
import { policyOn } from '../../retention/stores.ts';
import type { RetentionInput, RetentionVerdict, Wait } from '../../retention/types.ts';
import { pendingCopiesFor } from '../transfer/missing.ts';

/** @param changes the change log, if there is one, because it needs base backups too */
export function retentionInputOn(
  catalog: Catalog,
  store: string,
  policy: RetentionConfig,
  now: Date,
  changes?: KeptChanges,
): RetentionInput {
  const nowMs = now.getTime();
  const needed = changes === undefined ? [] : neededBackups(catalog, store, changes, nowMs, { forLaterWindows: true });
  return { ...retentionView(catalog, store, needed), policy: policyOn(policy, store), nowMs, waits: waitsOn(catalog, store, policy) };
}

export function retentionVerdictsOn(...input: Parameters<typeof retentionInputOn>): RetentionVerdict[] {
  return applyRetention(retentionInputOn(...input));
}

/** With the same rules everywhere, a store keeps anyway what the others would keep. */
function waitsOn(catalog: Catalog, store: string, policy: RetentionConfig): Map<string, Wait[]> {
  const waits = new Map<string, Wait[]>();
  for (const other of Object.keys(policy.stores ?? {}).filter((name) => name !== store)) {
    const isReachable = catalog.unreachable.every((each) => each.store !== other);
    for (const backup of pendingCopiesFor(catalog, other, policy)) {
      const wait = { store: other, isListed: isReachable && !backup.unasked.includes(other) };
      if (sourcesOf(backup).includes(store)) waits.set(backup.id, [...(waits.get(backup.id) ?? []), wait]);
    }
  }
  return waits;
}

/** Whether the host files must outlive the copy on this store, because a store with other rules may keep the backup without them. */
export function keepsFiles(backup: Backup, store: string, { stores = {} }: RetentionConfig): boolean {
  return hasFilesForOthers(
    backup,
    store,
    backup.manifest.stores.filter((name) => Object.hasOwn(stores, name)),
  );
}
