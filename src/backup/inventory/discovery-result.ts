/** The result of cluster discovery: the clusters that a scan of the stores has found, and what the scan may have missed. */
import type { Config } from '../../config/types.ts';
import type { BackupInventory } from './inventory.ts';

export interface ScannedCluster {
  readonly name: string;
  /** A digest that stays the same as long as a new inventory would give the same result. */
  readonly mark: string;
  /** The inventory. Undefined if nothing has changed since the last scan. */
  readonly inventory?: BackupInventory;
  /** An operator has declared the cluster permanently decommissioned, and it has not written a backup since. */
  readonly dismissed?: boolean;
}

export type InventoriedCluster = ScannedCluster & { readonly inventory: BackupInventory };

export function hasInventory(cluster: ScannedCluster): cluster is InventoriedCluster {
  return cluster.inventory !== undefined;
}

export interface DiscoveryResult {
  readonly clusters: readonly ScannedCluster[];
  /** Why a store could not be listed completely. */
  readonly failed: Readonly<Record<string, string>>;
  /** Stores without any backup. Their addresses may be mistyped. */
  readonly empty: readonly string[];
  /** The scan was truncated because there was too much to read. The next scan continues. */
  readonly isCut: boolean;
  /** The addresses of directories that hold too much other data to be searched for clusters. */
  readonly skipped?: readonly string[];
}

/** Returns the reasons why a scan of the stores may have missed clusters. */
export function discoveryGapsOf({ clusters, failed, empty, isCut }: DiscoveryResult, stores: Config['stores']): string[] {
  const gaps = Object.entries(failed).map(([store, reason]) => `store ${store} cannot be listed: ${reason}`);
  for (const store of empty) {
    const cause = stores[store]?.type === 'local' ? 'its disk is not mounted, or its path is mistyped' : 'its address is mistyped';
    gaps.push(`store ${store} has no backups: perhaps ${cause}`);
  }
  if (isCut && !madeProgress(clusters)) gaps.push('the stores could not be listed completely within the timeout for one scan');
  return gaps;
}

/** A truncated scan can be resumed only if it has read something. */
export function madeProgress(clusters: DiscoveryResult['clusters']): boolean {
  return clusters.some(hasInventory);
}
