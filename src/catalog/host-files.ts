/** Decides which stores should have the host files of a backup, and whether they do. Pure. */
import type { Config } from '../config/types.ts';
import { filesKey } from '../format/object-keys.ts';
import type { Manifest } from '../format/types.ts';
import type { StoreScan } from './scan.ts';
import type { Backup, Copy } from './types.ts';

/** For each list in `files.stores`, the present names of the stores in which such files were found. */
export type FilesHolders = ReadonlyMap<string, ReadonlySet<string>>;

export function filesHoldersOf(scans: readonly StoreScan[]): FilesHolders {
  const holders = new Map<string, Set<string>>();
  for (const scan of scans) {
    for (const { manifest } of scan.manifests.values()) {
      const named = manifest?.files?.stores?.join();
      if (manifest === undefined || named === undefined) continue;
      if (scan.files.has(filesKey(manifest.cluster, manifest.id))) holders.set(named, new Set(holders.get(named)).add(scan.store));
    }
  }
  return holders;
}

export function filesStateOf(scan: StoreScan, manifest: Manifest, holders: FilesHolders, failedAt: Date | undefined): Copy['files'] {
  const { cluster, id, files } = manifest;
  if (files === undefined) return undefined;
  const object = scan.files.get(filesKey(cluster, id));
  if (object === undefined && !isExpectedOn(scan.store, manifest, holders)) return undefined;
  if (object?.size !== files.bytes) return 'missing';
  // An object that is newer than the check has replaced the damaged one.
  const isDamaged = failedAt !== undefined && failedAt >= object.modified;
  return isDamaged ? 'missing' : 'present';
}

/** Unless the manifest lists separate stores for the files, every copy must include them. */
function isExpectedOn(store: string, { files, stores }: Manifest, holders: FilesHolders): boolean {
  if (files?.stores === undefined || files.stores.includes(store)) return true;
  const mayBeRenamed = !stores.includes(store);
  return mayBeRenamed && holders.get(files.stores.join())?.has(store) === true;
}

/** Whether host files in this store serve a copy in another store, which `backup.filesStores` does not send them to. */
export function hasFilesForOthers({ manifest: { files, stores }, copies }: Backup, store: string, others: readonly string[]): boolean {
  const holders = files?.stores;
  if (holders === undefined) return false;
  const getsOnlyFiles = holders.includes(store) && !stores.includes(store);
  // The names in the manifest may be outdated, so only files that were listed count.
  const hasOwnFiles = (other: string): boolean => copies.some((copy) => copy.store === other && copy.files === 'present');
  return getsOnlyFiles || others.some((other) => other !== store && !hasOwnFiles(other));
}

/** Returns the configured stores that get the files without the backup. If a name no longer exists, today's stores take its place. */
export function filesOnlyStoresOf({ cluster, files, stores }: Manifest, config: Pick<Config, 'stores' | 'clusters'>): string[] {
  const backup = config.clusters[cluster]?.backup;
  const named = files?.stores?.filter((name) => !stores.includes(name)) ?? [];
  const known = named.filter((name) => Object.hasOwn(config.stores, name));
  if (known.length === named.length || backup === undefined) return known;
  return [...new Set([...known, ...backup.filesStores.filter((name) => !backup.stores.includes(name))])];
}
