import type { ClusterConfig, Config } from './types.ts';

/** Changes when a store of the cluster is added, removed or moved, and when backups are switched on or off. */
export function storeLocationsOf({ backup }: ClusterConfig, stores: Config['stores']): string {
  if (!backup.enabled) return 'off';
  return JSON.stringify(
    backup.stores.toSorted().map((name) => {
      const { type, path, bucket, container, prefix, endpoint } = { ...stores[name] } as Readonly<Record<string, unknown>>;
      return [name, type, path, bucket, container, prefix, endpoint];
    }),
  );
}
