import { hash } from 'node:crypto';
import type { ClusterConfig, Config, StoreConfig } from './types.ts';

/** Changes when a store of the cluster is added, removed or moved, and when backups are switched on or off. */
export function storeLocationsOf({ backup }: ClusterConfig, stores: Config['stores']): string {
  if (!backup.enabled) return 'off';
  return JSON.stringify(backup.stores.toSorted().map((name) => [name, ...locationFieldsOf(stores[name])]));
}

/** Identifies the locations of these stores, whatever their names. The IDs are digests, because an endpoint may contain a secret. */
export function storeIdsOf(names: readonly string[], stores: Config['stores']): string[] {
  return names.map((name) => storeIdOf(stores[name])).toSorted();
}

export function storeIdOf(store: StoreConfig | undefined): string {
  return shortDigestOf(locationFieldsOf(store));
}

export function shortDigestOf(values: readonly unknown[]): string {
  return hash('sha256', JSON.stringify(values)).slice(0, 12);
}

function locationFieldsOf(store: StoreConfig | undefined): unknown[] {
  const { type, path, bucket, container, prefix, endpoint } = { ...store } as Readonly<Record<string, unknown>>;
  return [type, path, bucket, container, prefix, endpoint];
}

/** Returns what `--to` takes for this store: a path, or an address such as `s3://bucket/prefix`. */
export function storeAddressOf(store: StoreConfig): string {
  if (store.type === 'local') return store.path;
  const root = `${store.type}://${store.type === 'azure' ? store.container : store.bucket}`;
  return store.prefix === '' ? root : `${root}/${store.prefix}`;
}
