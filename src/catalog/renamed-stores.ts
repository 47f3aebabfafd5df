/**
 * A manifest names its stores, and never changes. This finds the stores that it means by names that no longer exist,
 * so that a renamed store cannot lose a copy unnoticed. Pure.
 *
 * For example, ten manifests name `disk` and `offsite`, and the configuration has `nas` and `offsite`. If `nas` holds
 * nine of these backups, it is the former `disk`, and lacks the tenth. If it holds none, it is a new store.
 */
import { missingCopy } from './copies.ts';
import type { Backup, Catalog } from './types.ts';

export interface ConfiguredStores {
  /** The names of all stores in the configuration file. */
  readonly all: readonly string[];
  /** The stores that get every new backup of the cluster. */
  readonly targets: readonly string[];
}

export function withRenamedStores(catalog: Catalog, configured: ConfiguredStores): Catalog {
  const series = Map.groupBy(catalog.backups, seriesOf);
  const namedTogether = Array.from(series.values(), ([first]) => first!.manifest.stores);
  const renamed = new Map(Array.from(series, ([key, backups]) => [key, renamedStoresOf(backups, namedTogether, configured)]));
  return { ...catalog, backups: catalog.backups.map((backup) => withIntendedStores(backup, renamed.get(seriesOf(backup)) ?? [])) };
}

function seriesOf({ manifest }: Backup): string {
  return manifest.stores.join();
}

/** @param backups their manifests name the same stores */
function renamedStoresOf(
  backups: readonly Backup[],
  namedTogether: readonly (readonly string[])[],
  { all, targets }: ConfiguredStores,
): string[] {
  const named = backups[0]!.manifest.stores;
  const vanished = named.filter((name) => !all.includes(name));
  const areDistinct = (one: string, other: string): boolean => namedTogether.some((names) => names.includes(one) && names.includes(other));
  const holdsAny = (store: string): boolean => backups.some(({ copies }) => copies.some((copy) => copy.store === store));
  const candidates = targets.filter((store) => vanished.some((name) => !areDistinct(name, store)) && holdsAny(store));
  // Otherwise, one of them got its copies from `copy`, and was never meant to have the others.
  return candidates.length <= vanished.length ? candidates : [];
}

function withIntendedStores(backup: Backup, renamedStores: readonly string[]): Backup {
  if (renamedStores.length === 0) return backup;
  const lacking = renamedStores.filter((store) => backup.copies.every((copy) => copy.store !== store));
  if (lacking.length === 0 || backup.state === 'damaged') return { ...backup, renamedStores };
  return {
    ...backup,
    renamedStores,
    copies: [...backup.copies, ...lacking.map(missingCopy)],
    state: 'partial',
    incompleteOn: [...(backup.incompleteOn ?? []), ...lacking],
  };
}
