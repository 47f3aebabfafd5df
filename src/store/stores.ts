import type { ClusterConfig, Config, StoreConfig } from '../config/types.ts';
import { usageError } from '../errors.ts';
import type { Logger } from '../telemetry/logger.ts';
import { appendOnly } from './append-only.ts';
import { withIdleTimeout } from './idle-timeout.ts';
import { findResultsDirectory, withLocalResults } from './local-results.ts';
import type { Store } from './types.ts';

interface StoreTools {
  readonly logger: Logger;
  readonly stateDir: string;
}

/**
 * Opens a store without connecting to it.
 * @throws WardenError `config-invalid`
 */
export async function openStore(config: StoreConfig, tools: StoreTools): Promise<Store> {
  const store = await openByType(config, tools);
  return config.appendOnly === true ? appendOnly(store) : store;
}

async function openByType(config: StoreConfig, tools: StoreTools): Promise<Store> {
  if (config.type === 'local' && config.closed !== undefined) {
    const { closedStore } = await import('./local/closed.ts');
    return closedStore(config, config.closed);
  }
  if (config.type === 'local') {
    const { openLocalStore } = await import('./local/store.ts');
    return openLocalStore(config, tools);
  }
  // Loaded only when needed: each client uses about 40 MB of memory.
  if (config.type === 'azure') {
    const { openAzureStore } = await import('./azure/store.ts');
    return openAzureStore(config, tools);
  }
  const { openS3Store } = await import('./s3/store.ts');
  return openS3Store(config, tools);
}

/** @throws WardenError `usage` for a name that is not in the configuration */
export async function openStores(config: Config, names: readonly string[], logger: Logger): Promise<Store[]> {
  const stores: Store[] = [];
  const { stateDir, watched } = config;
  for (const name of names) {
    const opened = withIdleTimeout(await openStore(configured('store', config.stores, name), { logger, stateDir }));
    const store = config.includeDeleted === true ? (await import('./hidden-objects.ts')).withHiddenObjects(opened) : opened;
    stores.push(watched === undefined ? store : withLocalResults(store, await findResultsDirectory(name, config)));
  }
  return stores;
}

/** Opens the stores for `work`, and closes them afterwards. */
export async function withStores<Result>(
  config: Config,
  names: readonly string[],
  logger: Logger,
  work: (stores: Store[]) => Promise<Result>,
): Promise<Result> {
  const stores = await openStores(config, names, logger);
  try {
    return await work(stores);
  } finally {
    await Promise.allSettled(stores.map((store) => store.close()));
  }
}

/**
 * Gets the credentials and a connection for each bucket while the caller does other work. The request is for the
 * lifecycle rules, which the store keeps for the catalog. The catalog repeats a request that has failed.
 * @returns a function that cancels the requests
 */
export function connectEarly(stores: readonly Store[], signal: AbortSignal): () => void {
  const stop = new AbortController();
  for (const { readExpiry } of stores) readExpiry?.([], { signal: AbortSignal.any([signal, stop.signal]) }).catch(() => {});
  return () => stop.abort();
}

/**
 * Returns the configuration of a cluster, including one that only `watch` covers.
 * @throws WardenError `usage` for a name that is not in the configuration
 */
export function clusterOf(config: Config, name: string): ClusterConfig {
  const { clusters, watched } = config;
  return watched === undefined || Object.hasOwn(clusters, name) ? configured('cluster', clusters, name) : { ...watched, name };
}

/** Returns the stores that get every new backup. */
export function targetStoresOf({ backup: { stores, baseStores = [] } }: Pick<ClusterConfig, 'backup'>): string[] {
  return stores.filter((store) => !baseStores.includes(store));
}

function configured<T>(kind: string, entries: Readonly<Record<string, T>>, name: string): T {
  const entry = entries[name];
  if (entry !== undefined) return entry;
  throw usageError(`there is no ${kind} named ${name}`, `the configuration has: ${Object.keys(entries).join(', ') || 'none'}`);
}
