/** Tells which stores share a server. If one of them hangs or is slow, the others probably are too. Pure. */
import type { Config, StoreConfig } from '../../config/types.ts';
import { targetStoresOf } from '../../store/stores.ts';
import type { StoreWait } from './store-wait.ts';

export type StoreLayout = Pick<Config, 'clusters' | 'stores'>;

/** Returns the servers that a job waits for. */
export function awaitedServersOf(wait: StoreWait | undefined, { stores }: StoreLayout): string[] {
  return (wait?.stores ?? []).map((name) => serverOf(name, stores[name]));
}

/** Returns the servers that get the backups of a cluster. They are unknown for a watched cluster. */
export function serversOf(cluster: string, { clusters, stores }: StoreLayout): string[] {
  const settings = clusters[cluster];
  return settings === undefined ? [] : targetStoresOf(settings).map((name) => serverOf(name, stores[name]));
}

/** @param store undefined if a reload has removed it */
function serverOf(name: string, store: StoreConfig | undefined): string {
  if (store === undefined) return name;
  if (store.type === 'local') return store.path;
  return store.endpoint ?? `${store.type}://${store.type === 'azure' ? store.container : store.bucket}`;
}
