/** What the daemon knows about the backups in the stores, and how a backup or an inventory changes that. Pure. */
import type { BackupResult } from '../../../backup/backup.ts';
import type { BackupInventory, InventoryBackup } from '../../../backup/inventory/inventory.ts';
import type { Failure } from '../../../doctor/backups/facts.ts';
import type { ErrorCode, ErrorDetails } from '../../../errors.ts';
import { timeOfId } from '../../../format/ids.ts';

export interface StoredBackups {
  readonly inventory: BackupInventory | undefined;
  /** Why the last inventory job failed as a whole. */
  readonly listingError?: Failure | undefined;
  /** The last backup that this process has taken. */
  readonly lastBackup?: LastBackup | undefined;
  readonly newest: InventoryBackup | undefined;
  readonly newestComplete: InventoryBackup | undefined;
  /** The newest generation, if an operator has yet to accept it. */
  readonly unaccepted: BackupInventory['unaccepted'];
  /** Set while cluster members have different data. */
  readonly disagreement: BackupInventory['proof']['disagreement'];
}

export interface LastBackup {
  readonly backup: InventoryBackup;
  readonly stores: BackupResult['stores'];
  /** Such a backup ends no gap. */
  readonly isFlawed: boolean;
  /** An inventory has started after it. */
  readonly isListed: boolean;
}

export const NOTHING_STORED: StoredBackups = {
  inventory: undefined,
  newest: undefined,
  newestComplete: undefined,
  unaccepted: undefined,
  disagreement: undefined,
};

export function withBackup(before: StoredBackups, result: BackupResult, backup: InventoryBackup): StoredBackups {
  const isFlawed = backup.suspect !== undefined || backup.shortfalls !== undefined || unacceptedAfter(result, before) !== undefined;
  return {
    inventory: before.inventory,
    listingError: before.listingError,
    lastBackup: { backup, stores: result.stores, isFlawed, isListed: false },
    newest: backup,
    newestComplete: result.outcome === 'complete' ? backup : before.newestComplete,
    unaccepted: unacceptedAfter(result, before),
    disagreement: hasComparedMembers(result) ? result.disagreement : before.disagreement,
  };
}

export function hasComparedMembers({ proof, disagreement }: BackupResult): boolean {
  return proof !== undefined || disagreement !== undefined;
}

function unacceptedAfter({ newGeneration }: BackupResult, before: StoredBackups): StoredBackups['unaccepted'] {
  if (newGeneration === undefined) return before.unaccepted;
  return newGeneration.accepted ? undefined : { lineage: newGeneration.lineage, clusterId: '' };
}

/**
 * Replaces the inventory. A known backup that it lacks stays only if the inventory could not have seen it.
 *
 * @param isOutdated a backup has ended since the inventory started
 */
export function withInventory(before: StoredBackups, inventory: BackupInventory, isOutdated: boolean): StoredBackups {
  const stillKnown = (backup: InventoryBackup | undefined): InventoryBackup | undefined => {
    if (isOutdated) return backup;
    // Copies in a store that could not be listed still exist.
    return hasUnlistedStore(inventory) ? withoutLost(backup, inventory) : undefined;
  };
  const newestVerified = newer(stillKnown(before.inventory?.newestVerified), inventory.newestVerified);
  return {
    inventory: { ...inventory, newestVerified },
    lastBackup: before.lastBackup && { ...before.lastBackup, isListed: !isOutdated },
    newest: newer(stillKnown(before.newest), inventory.newest),
    newestComplete: newer(stillKnown(before.newestComplete), inventory.newestComplete),
    unaccepted: inventory.unaccepted,
    disagreement: inventory.proof.disagreement,
  };
}

function withoutLost(backup: InventoryBackup | undefined, { losses = [], stores }: BackupInventory): InventoryBackup | undefined {
  if (backup === undefined) return undefined;
  const takenMs = timeOfId(backup.id) ?? backup.timeMs;
  const lacking = stores.filter(
    ({ error, newestVerifiedMs }) => error === undefined && (newestVerifiedMs === undefined || newestVerifiedMs < takenMs),
  );
  const isLost = losses.some((loss) => loss.foundMs > takenMs && lacking.some(({ store }) => store === loss.store));
  return isLost ? undefined : backup;
}

/** Marks all stores as unlisted after the whole job has failed, so that the last inventory does not pass for a current one. */
export function withListingError(before: StoredBackups, error: ErrorDetails): StoredBackups {
  const { inventory } = before;
  if (inventory === undefined) return { ...before, listingError: error };
  const stores = inventory.stores.map((store) => ({ ...store, missing: 0, error: store.error ?? error }));
  return { ...before, listingError: error, inventory: { ...inventory, stores } };
}

export function newer(a: InventoryBackup | undefined, b: InventoryBackup | undefined): InventoryBackup | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return a.timeMs >= b.timeMs ? a : b;
}

/** Whether the daemon asks the operator for `accept-cluster`. */
export function awaitsAcceptance({ unaccepted, inventory }: StoredBackups): boolean {
  return unaccepted !== undefined || inventory?.mismatch !== undefined;
}

export function hasUnlistedStore(inventory: BackupInventory | undefined): boolean {
  return inventory?.stores.some(({ error }) => error !== undefined) === true;
}

export function hasStoreError(inventory: BackupInventory | undefined, code: ErrorCode): boolean {
  return inventory?.stores.some(({ error }) => error?.code === code) === true;
}

export function countMissingCopies({ inventory }: StoredBackups): number {
  return inventory?.stores.reduce((sum, store) => sum + store.missing, 0) ?? 0;
}

/** Whether a store keeps backups only until another store has them. */
export function hasWaitingBackups({ inventory }: StoredBackups): boolean {
  return inventory?.stores.some(({ waiting = 0 }) => waiting > 0) === true;
}
