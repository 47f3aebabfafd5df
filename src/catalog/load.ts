import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileCache, type CatalogCache } from './cache.ts';
import { listClusters } from './clusters.ts';
import { plainDataBanOf } from './encryption/plain-data.ts';
import { readExpiries } from './lifecycle/read-expiries.ts';
import { readCatalog, type ReadOptions } from './read.ts';
import { settingsOf, trustForListingOf } from './signing/settings.ts';
import { withPrunedCopies } from './store-retention.ts';
import type { Catalog } from './types.ts';
import { withStoreRetention } from '../config/load/build-retention.ts';
import type { Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { usageError, WardenError } from '../errors.ts';
import { isIdPrefix } from '../format/ids.ts';
import type { Store } from '../store/types.ts';
import { targetStoresOf } from '../store/stores.ts';
import { withRenamedStores } from './renamed-stores.ts';

/**
 * Returns the cluster that the user specified, or else the only cluster in the configuration or in the stores.
 * @param named the value of `--cluster`
 * @throws WardenError `usage` if there are several clusters, `nothing-found` if there is none
 */
export async function resolveClusterToRead(
  config: Config,
  named: string | undefined,
  stores: readonly Store[],
  signal: AbortSignal,
): Promise<string> {
  if (named !== undefined) return named;
  const configured = config.file === undefined ? [] : Object.keys(config.clusters);
  const found = configured.length > 0 ? configured : await listClusterNames(stores, signal);
  const [only, ...others] = found;
  if (only === undefined) throw noBackups(stores);
  if (others.length > 0) throw usageError(`there are backups of several clusters: ${found.join(', ')}`, 'choose one with --cluster');
  return only;
}

/** A missing directory is not a store error, because the first backup creates it. */
function noBackups(stores: readonly Store[]): WardenError {
  const locations = stores.map(({ location }) => location).join(', ');
  const missing = stores.flatMap(({ kind, location }) => (kind === 'local' && !existsSync(location) ? [location] : []));
  if (missing.length > 0)
    return new WardenError('nothing-found', `there are no backups in ${locations}: ${missing.join(' and ')} cannot be found`, {
      hint: 'check --from, and whether the disk is mounted',
    });
  return new WardenError('nothing-found', `there are no backups in ${locations}`, {
    hint: 'check --from, including the prefix in the URL',
  });
}

async function listClusterNames(stores: readonly Store[], signal: AbortSignal): Promise<readonly string[]> {
  const found = await listClusters(stores, { signal });
  const [unlisted] = found.unreachable;
  // The backups may be in that store.
  if (found.clusters.length === 0 && unlisted !== undefined) throw unlisted.error;
  return found.clusters;
}

/** The value of `timeoutMs` for when an operator or a backup is waiting for the catalog. */
export const SLOW_STORE_TIMEOUT_MS = 15_000;

export interface TrustedCatalogOptions extends Omit<ReadOptions, 'signal' | 'trust'> {
  /** IDs or ID prefixes of backups that need no signature. */
  readonly except?: readonly string[] | undefined;
  /** A job that runs on a schedule caches a small catalog too. */
  readonly isRecurring?: boolean;
}

/** Fewer objects are read within a second, so a command need not leave a file in the state directory. */
const MIN_CACHED_OBJECTS = 100;

/**
 * All commands and jobs list backups with this function, which omits backups that no trusted key has signed. By default,
 * only large catalogs are cached, and the manifests of the newest and the named backups always come from the stores.
 */
export async function readTrustedCatalog(
  stores: readonly Store[],
  cluster: string,
  { config, signal, now = () => new Date() }: Pick<JobContext, 'config' | 'signal'> & Partial<Pick<JobContext, 'now'>>,
  { except, isRecurring = false, ...options }: TrustedCatalogOptions = {},
): Promise<Catalog> {
  const settings = settingsOf(config, cluster);
  const reread = ['latest', ...(except ?? []).filter(isIdPrefix), ...(options.reread ?? [])];
  const minObjects = isRecurring ? 0 : MIN_CACHED_OBJECTS;
  const caching = options.cache === undefined ? { cache: catalogCache(config, minObjects), reread } : {};
  const trust = trustForListingOf(settings, except);
  const listed = await readCatalog(stores, cluster, { ...options, ...caching, signal, trust });
  // The identity of a host that only watches says nothing about how the cluster stores its backups.
  const isWatched = config.file !== undefined && !Object.hasOwn(config.clusters, cluster);
  const plainDataBan = plainDataBanOf(isWatched ? undefined : settings, listed.backups);
  const stored = plainDataBan === undefined ? listed : { ...listed, plainDataBan };
  if (settings === undefined) return stored;
  // A caller with its own listing polls many clusters, and must not pay a request for each.
  const queriesRules = options.listed === undefined;
  const expiries = await readExpiries(stored, stores, { configs: config.stores, queriesRules, nowMs: now().getTime(), signal });
  // Flags may leave out stores, so only a file shows that a name no longer exists.
  const configured = { all: Object.keys(config.stores), targets: targetStoresOf(settings) };
  const named = config.file === undefined ? stored : withRenamedStores(stored, configured);
  const catalog = expiries.length === 0 ? named : { ...named, expiries };
  // The rules of a store also explain the copies of a watched cluster.
  return withPrunedCopies(catalog, withStoreRetention(settings.retention, Object.keys(config.stores), config.stores));
}

/**
 * Like {@link readTrustedCatalog}, but requires at least one reachable store.
 * @throws the error of the first store if no store could be listed
 */
export async function loadCatalog(
  stores: readonly Store[],
  cluster: string,
  context: Pick<JobContext, 'config' | 'signal'>,
  options?: TrustedCatalogOptions,
): Promise<Catalog> {
  const catalog = await readTrustedCatalog(stores, cluster, context, options);
  requireReachableStore(stores, catalog);
  return catalog;
}

export function unlistedText({ store, error }: Catalog['unreachable'][number]): string {
  return `store ${store} could not be listed: ${error.message}`;
}

function requireReachableStore(stores: readonly Store[], { unreachable }: Pick<Catalog, 'unreachable'>): void {
  if (unreachable.length > 0 && unreachable.length === stores.length) throw unreachable[0]!.error;
}

/** Recurring jobs pass this as `cache`, so that they read no object twice. */
export function catalogCache({ stateDir, storePrefix }: Pick<Config, 'stateDir' | 'storePrefix'>, minObjects = 0): CatalogCache {
  // No cluster name starts with an underscore.
  return fileCache(join(stateDir, 'cache', storePrefix === undefined ? '' : `_${storePrefix}`), minObjects);
}
