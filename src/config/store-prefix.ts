/**
 * With `watch`, a cluster below a prefix of a store has the name `PREFIX/NAME`. The prefix is part of the name, because
 * two teams can use the same cluster name, and the backups of one must not hide that the other has stopped.
 */
import { join } from 'node:path';
import { NAME } from './formats/store-address.ts';
import type { Config, StoreConfig } from './types.ts';

/** Hidden directories are excluded: file servers show their snapshots in `.snapshot` and `.zfs`. */
const SEGMENT = /^[^\p{C}.][^\p{C}]*$/u;

export function isWatchablePrefix(prefix: string): boolean {
  return prefix.split('/').every((segment) => SEGMENT.test(segment));
}

/** @returns undefined unless the name has the form `PREFIX/NAME` */
export function splitClusterName(name: string): { readonly prefix: string; readonly cluster: string } | undefined {
  const slash = name.lastIndexOf('/');
  const [prefix, cluster] = [name.slice(0, Math.max(0, slash)), name.slice(slash + 1)];
  return isWatchablePrefix(prefix) && NAME.test(cluster) ? { prefix, cluster } : undefined;
}

export function watchedName(prefix: string | undefined, cluster: string): string {
  return prefix === undefined ? cluster : `${prefix}/${cluster}`;
}

/** Returns a configuration whose stores start at this prefix. The configured clusters are not there. */
export function belowPrefix(config: Config, prefix: string): Config {
  const below = (store: StoreConfig): StoreConfig =>
    store.type === 'local'
      ? { ...store, path: join(store.path, prefix) }
      : { ...store, prefix: [store.prefix, prefix].filter((part) => part !== '').join('/') };
  const stores = Object.fromEntries(Object.entries(config.stores).map(([name, store]) => [name, below(store)]));
  return { ...config, clusters: {}, stores, storePrefix: prefix, rootStores: config.stores };
}
