/** Loads the catalog of a cluster: which backups exist, where they are stored, and which of them are verified. */
import { existsSync } from 'node:fs';
import { withStoreRetention } from '../config/load/build-retention.ts';
import { statePath } from '../config/state-directory.ts';
import type { Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { type ErrorCode, usageError, WardenError } from '../errors.ts';
import { isIdPrefix } from '../format/ids.ts';
import { queryStores } from '../store/grace-period.ts';
import { withRecovery } from '../store/recovery.ts';
import { targetStoresOf } from '../store/stores.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import { formatDurationShort } from '../util/units.ts';
import { assembleCatalog } from './assemble.ts';
import { type CatalogCache, fileCache } from './cache.ts';
import { listClusters } from './clusters.ts';
import { announcementsIn } from './generations/announcements.ts';
import { decodeFact, factsOfKind } from './generations/facts.ts';
import { readExpiries } from './lifecycle.ts';
import { plainDataBanOf } from './plain-data.ts';
import { withRenamedStores } from './renamed-stores.ts';
import { withPrunedCopies } from './retention-view.ts';
import { type ScanOptions, scanStore, type StoreScan } from './scan.ts';
import { effectiveTrustOf, settingsOf, signedObjects, trustedScans, trustForListingOf } from './signing.ts';
import type { Catalog, Trust } from './types.ts';

/** The stores have several cluster names, and nothing has selected one. */
export class SeveralNames extends WardenError {
  readonly names: readonly string[];

  constructor(names: readonly string[]) {
    super('usage', `there are backups of several clusters: ${names.join(', ')}`, { hint: 'choose one with --cluster' });
    this.names = names;
  }
}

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
  if (others.length === 0) return only;
  if (configured.length === 0) throw new SeveralNames(found);
  throw usageError(`the configuration has several clusters: ${found.join(', ')}`, 'choose one with --cluster');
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

/**
 * Lists the backups under a name that the command does not work on. A file has no settings for it.
 * @param trust that of the command's own catalog if a backup may be used, or undefined if it only must not get lost
 */
export function readOtherCatalog(
  stores: readonly Store[],
  name: string,
  trust: Trust | undefined,
  { config, signal }: Pick<JobContext, 'config' | 'signal'>,
): Promise<Catalog> {
  return readCatalog(stores, name, { signal, trust, cache: catalogCache(config, MIN_CACHED_OBJECTS), reread: ['latest'] });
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
  return fileCache(statePath(stateDir, 'cache', storePrefix === undefined ? '' : `_${storePrefix}`), minObjects);
}

export interface ReadOptions extends Pick<ScanOptions, 'cache' | 'reread'> {
  readonly signal: AbortSignal;
  /** By default, signatures are not checked. Use `readTrustedCatalog` in load.ts, which follows the configuration. */
  readonly trust?: Trust | undefined;
  /**
   * How long to wait for the other stores after the first store has been read. A number counts from the last response,
   * so a large store that keeps responding gets more time. A function receives the partial catalog. Slower stores are
   * reported in `unreachable`: as `store-unavailable` after a number, because they have stopped responding, and
   * otherwise as `store-slow`. The default is to wait for every store.
   */
  readonly timeoutMs?: number | ((soFar: Catalog) => number) | undefined;
  /** Retries a store that has failed, for as long as no store has responded and another is still being read. */
  readonly awaitsRecovery?: boolean | undefined;
  readonly listed?: ReadonlyMap<Store, readonly ObjectInfo[]> | undefined;
}

/**
 * A store that cannot be listed is reported in `unreachable`.
 * @throws only when the signal aborts
 */
export async function readCatalog(
  stores: readonly Store[],
  cluster: string,
  { signal, cache, reread, trust: given, timeoutMs = Infinity, awaitsRecovery = false, listed }: ReadOptions,
): Promise<Catalog> {
  const startedMs = performance.now();
  let lastResponseMs = startedMs;
  const onResponse = (): void => void (lastResponseMs = performance.now());

  /** The order of `stores` decides whose manifest is shown. */
  function assemble(results: ReadonlyMap<Store, StoreScan | Error>): Catalog {
    const scans: StoreScan[] = [];
    const unreachable: { store: string; error: Error }[] = [];
    for (const store of stores) {
      const result = results.get(store);
      if (result instanceof Error) unreachable.push({ store: store.name, error: result });
      else if (result !== undefined) scans.push(result);
    }
    const trust = effectiveTrustOf(given, scans);
    if (trust === undefined) return assembleCatalog(cluster, scans, unreachable);
    const signed = signedObjects(scans, cluster, trust);
    const everyFact = scans.flatMap(({ acceptances }) => acceptances.map(decodeFact));
    return {
      ...assembleCatalog(cluster, trustedScans(scans, cluster, trust, signed), unreachable),
      trust,
      signedObjects: signed,
      everyRestore: [...announcementsIn(everyFact), ...factsOfKind(everyFact, 'succession')],
    };
  }

  const shared = stores.length > 1 ? new Map<string, object>() : undefined;
  const scanning = { cache, reread, onResponse, shared, signatures: given !== undefined };
  const scan = (store: Store, reading: AbortSignal): Promise<StoreScan> =>
    scanStore(store, cluster, { ...scanning, signal: reading, listed: listed?.get(store) });
  const results = await queryStores<StoreScan>(stores, signal, awaitsRecovery ? withRecovery(scan) : scan, (sinceMs, soFar) =>
    typeof timeoutMs === 'number' ? Math.max(sinceMs, lastResponseMs) + timeoutMs : sinceMs + timeoutMs(assemble(soFar)),
  );
  const tookMs = performance.now() - startedMs;
  const code = typeof timeoutMs === 'number' ? 'store-unavailable' : 'store-slow';
  return assemble(new Map(stores.map((store) => [store, results.get(store) ?? lateStoreError(store, code, tookMs)])));
}

function lateStoreError(store: Store, code: ErrorCode, tookMs: number): WardenError {
  const trouble = store.retryReason?.();
  const why = trouble === undefined ? '' : `: ${trouble}`;
  const message = `${store.name} could not be listed within ${formatDurationShort(tookMs)}, although another store could${why}`;
  return new WardenError(code, message, { hint: 'this run continues without that store; `etcd-warden config check --connect` tests it' });
}
