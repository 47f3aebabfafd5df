/** Finds the backups that the stores have under other cluster names. No command for this cluster reads or removes them. */
import type { Config } from '../config/types.ts';
import { decodeManifest, MANIFEST_READ_BYTES } from '../format/manifest.ts';
import { allBackupsPrefix, parseKey } from '../format/object-keys.ts';
import type { Manifest } from '../format/types.ts';
import type { Store } from '../store/types.ts';
import { listClusters } from './clusters.ts';

export interface NamedBackups {
  readonly count: number;
  readonly newest: Manifest;
}

/** Leaves out the clusters of the configuration file, and the stores whose top level cannot be listed. */
export async function listOtherNames(
  stores: readonly Store[],
  cluster: string,
  { file, clusters }: Pick<Config, 'file' | 'clusters'>,
  signal: AbortSignal,
): Promise<string[]> {
  const own = [cluster, ...(file === undefined ? [] : Object.keys(clusters))];
  return (await listClusters(stores, { signal })).clusters.filter((name) => !own.includes(name));
}

/** Reads one manifest, and does not check its signature. Returns undefined if there is none that this release can read. */
export async function readNamedBackups(store: Store, name: string, signal: AbortSignal): Promise<NamedBackups | undefined> {
  let count = 0;
  let newestKey: string | undefined;
  for await (const { key } of store.list(allBackupsPrefix(name), { signal })) {
    if (parseKey(key)?.type !== 'manifest') continue;
    count += 1;
    newestKey = key;
  }
  if (newestKey === undefined) return undefined;
  const decoded = decodeManifest(await store.get(newestKey, { signal, maxLength: MANIFEST_READ_BYTES }));
  return decoded.kind === 'manifest' ? { count, newest: decoded.manifest } : undefined;
}
