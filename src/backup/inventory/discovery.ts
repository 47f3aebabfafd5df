/**
 * Discovers and inventories the clusters that are in the configured stores but not in the configuration: former clusters, and
 * clusters backed up by other hosts. One pass over each store finds all of them, and only those whose objects have changed are
 * re-read. With `watch`, each prefix that has clusters below it takes another pass.
 */
import { createHash } from 'node:crypto';
import { assembleCatalog } from '../../catalog/assemble.ts';
import { maxAgeFor } from '../../catalog/backup-interval.ts';
import { listClustersInLockstep, type StoredCluster } from '../../catalog/clusters.ts';
import { dismissalOf } from '../../catalog/dismissal.ts';
import { findHiddenBackups, hiddenText } from '../../catalog/hidden-backups.ts';
import { catalogCache, readTrustedCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import { belowPrefix, isWatchablePrefix, splitClusterName, watchedName } from '../../config/store-prefix.ts';
import type { ClusterConfig, RetentionConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, errorDetails } from '../../errors.ts';
import { parseKey, RUNS_DIRECTORY } from '../../format/object-keys.ts';
import { NO_RULES } from '../../retention/recommended.ts';
import { prefixView } from '../../store/prefix-view.ts';
import { openStores } from '../../store/stores.ts';
import type { ObjectInfo, Store } from '../../store/types.ts';
import { clusterText } from '../../util/names.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { DAY_MS } from '../../util/units.ts';
import { type DiscoveryResult, madeProgress, type ScannedCluster } from './discovery-result.ts';
import { inventoryOf, verificationPolicy } from './inventory.ts';
import type { BackupLimit } from './limits.ts';

export interface DiscoveryOptions {
  /** The configured clusters, which have their own inventories. */
  readonly configured: readonly string[];
  /** The `mark` of each cluster that an earlier scan found. */
  readonly known: Readonly<Record<string, string>>;
}

/** How long a store may be unresponsive during the listing. */
const LISTING_IDLE_TIMEOUT_MS = 30_000;
const SCAN_TIMEOUT_MS = 10 * 60_000;
/** The daemon receives a result as a single message, so its size is limited. */
const MAX_INVENTORIES_PER_RESULT = 500;
/** Clusters are read concurrently to hide the latency of a bucket. */
const READ_CONCURRENCY = 4;

const KEEP_ALL: RetentionConfig = { ...NO_RULES, timeZone: 'UTC', maxRemovals: 0 };

/** @throws only when the signal aborts */
export async function discoverClusters(request: DiscoveryOptions, context: JobContext): Promise<DiscoveryResult> {
  const { config, logger } = context;
  const failed: Record<string, string> = {};
  const opened = Object.keys(config.stores).map((name) =>
    openStores(config, [name], logger).catch((error: unknown) => {
      failed[name] = asError(error).message;
      return [];
    }),
  );
  const stores = (await Promise.all(opened)).flat();
  try {
    const result = await scanStores(stores, request, context);
    return { ...result, failed: { ...failed, ...result.failed } };
  } finally {
    await Promise.allSettled(stores.map((store) => store.close()));
  }
}

/**
 * Scans all clusters, for callers that need no limit on the result size. `isCut` then means that even the names could
 * not be listed in time.
 */
export async function discoverAllClusters({ configured, known }: DiscoveryOptions, context: JobContext): Promise<DiscoveryResult> {
  const all = new Map<string, ScannedCluster>();
  for (;;) {
    const marks = Object.fromEntries(Array.from(all, ([name, { mark }]) => [name, mark]));
    const { clusters, ...rest } = await discoverClusters({ configured, known: { ...known, ...marks } }, context);
    // An unchanged cluster keeps its inventory from the previous scan.
    for (const cluster of clusters) all.set(cluster.name, { ...all.get(cluster.name), ...cluster });
    if (!rest.isCut || !madeProgress(clusters)) return { ...rest, clusters: [...all.values()] };
  }
}

export async function scanStores(
  stores: readonly Store[],
  { configured, known }: DiscoveryOptions,
  context: JobContext,
): Promise<DiscoveryResult> {
  const { config, signal, progress, now } = context;
  const deadline = abortAfter(SCAN_TIMEOUT_MS, signal);
  const own = new Set(configured);
  const clusters: ScannedCluster[] = [];
  const failed: Record<string, string> = {};
  const seen = new Set<string>();
  const used = new Set<string>();
  let inventoryCount = 0;
  progress({ step: 'list', message: 'listing the clusters in the stores' });
  const searches = new Map(config.watched === undefined ? [] : stores.map((store) => [store, new PrefixSearch()]));

  /** No doctor run covers a watched cluster. All stores are searched, because one may show none of its backups. */
  async function findHidden(name: string): Promise<BackupLimit[]> {
    if (config.watched === undefined || deadline.aborted) return [];
    const { prefix, cluster = name } = splitClusterName(name) ?? {};
    const listable = stores.filter((store) => !Object.hasOwn(failed, store.name));
    const views = listable.map((store) => (prefix === undefined ? store : prefixView(store, prefix)));
    const { hidden } = await findHiddenBackups(views, cluster, signal);
    return hidden.map((each) => ({ code: 'backups-hidden', subject: each.store, message: hiddenText(each) }));
  }

  async function scanLevel(level: readonly Store[], prefix?: string): Promise<void> {
    const pass = listClustersInLockstep(level, {
      signal: deadline,
      idleTimeoutMs: LISTING_IDLE_TIMEOUT_MS,
      failed: ({ name }, error) => (failed[name] = reasonOf(error)),
      foreignOf: (store) => searches.get(store)?.observe.bind(searches.get(store)),
    });
    try {
      await Promise.all(Array.from({ length: READ_CONCURRENCY }, () => work(pass, prefix)));
    } finally {
      await pass.return(undefined).catch(() => {});
    }
  }

  async function work(pass: AsyncGenerator<StoredCluster>, prefix: string | undefined): Promise<void> {
    const scoped = prefix === undefined ? config : belowPrefix(config, prefix);
    while (inventoryCount < MAX_INVENTORIES_PER_RESULT) {
      const { value: held, done } = await pass.next();
      if (done === true) return;
      const { listed } = held;
      const name = watchedName(prefix, held.name);
      for (const [store, objects] of listed) if (!hasOnlyFacts(objects)) used.add(store.name);
      if (own.has(name)) continue;
      const mark = markOf(held, now());
      seen.add(name);
      if (known[name] === mark) {
        clusters.push({ name, mark });
        continue;
      }
      progress({ step: 'read', message: `listing the backups of ${clusterText(name)}`, subject: name });
      const options = { cache: catalogCache(scoped), listed };
      // Another host may use the same names for its own stores, so only stores that contain the cluster count.
      const clusterStores = [...listed.keys()];
      const catalog = await readTrustedCatalog(clusterStores, held.name, { config: scoped, signal: deadline }, options);
      await discardOrphanedResults(clusterStores, catalog);
      const hidden = await findHidden(name);
      // The first backup of a cluster may still be in progress.
      if (catalog.backups.length === 0 && hidden.length === 0 && known[name] === undefined) continue;
      inventoryCount += 1;
      clusters.push({ name, mark, ...discoveredInventoryOf(catalog, clusterStores, hidden, context) });
    }
  }

  let isCut = false;
  try {
    await scanLevel(stores);
    const found = [...searches].flatMap(([store, { prefixes }]) => Array.from(prefixes, (prefix) => ({ store, prefix })));
    for (const [prefix, holders] of Map.groupBy(found, (each) => each.prefix)) {
      if (inventoryCount >= MAX_INVENTORIES_PER_RESULT) break;
      const views: Store[] = [];
      for (const { store } of holders) {
        const view = prefixView(store, prefix);
        if (stores.some((other) => isCloser(other, store, view))) used.add(store.name);
        else if (!Object.hasOwn(failed, store.name)) views.push(view);
      }
      await scanLevel(views, prefix);
    }
  } catch (error) {
    signal.throwIfAborted();
    if (!deadline.aborted) throw error;
    isCut = true;
  }
  isCut ||= inventoryCount >= MAX_INVENTORIES_PER_RESULT;
  // All backups of a cluster may have been deleted by mistake. A store that was not listed may still have them.
  const isComplete = !isCut && stores.length === Object.keys(config.stores).length && Object.keys(failed).length === 0;
  for (const name of isComplete ? Object.keys(known) : [])
    if (!seen.has(name) && !own.has(name))
      clusters.push({ name, mark: '', ...discoveredInventoryOf(assembleCatalog(name, [], []), [], await findHidden(name), context) });
  const empty = stores.map(({ name }) => name).filter((name) => !isCut && !used.has(name) && !Object.hasOwn(failed, name));
  const skipped = [...searches].flatMap(([store, search]) => Array.from(search.skipped, (prefix) => prefixView(store, prefix).location));
  return { clusters, failed, empty, isCut, ...(skipped.length === 0 ? {} : { skipped }) };
}

/** Whether another configured store starts between a store and its prefix. The clusters are then found there. */
function isCloser(other: Store, store: Store, view: Store): boolean {
  return other.location.length > store.location.length && `${view.location}/`.startsWith(`${other.location}/`);
}

/** Check results and dismissals that exist only on this host must not hide an empty bucket or an unmounted disk. */
function hasOnlyFacts(objects: readonly ObjectInfo[]): boolean {
  // The listing does not include the change log.
  return objects.length > 0 && objects.every(({ key }) => ['check', 'acceptance', 'claim'].includes(parseKey(key)?.type ?? ''));
}

function reasonOf(error: Error): string {
  const { message, hint } = errorDetails(error);
  return hint === undefined ? message : `${message}; ${hint}`;
}

/** The mark also changes daily, because parts of an inventory depend on the time, such as which backups are due for verification. */
function markOf({ listed }: StoredCluster, now: Date): string {
  const hash = createHash('sha256').update(String(Math.floor(now.getTime() / DAY_MS)));
  for (const [store, objects] of listed) {
    hash.update(`\n${store.name}`);
    for (const { key, size, modified } of objects) hash.update(`\n${key} ${size} ${modified.getTime()}`);
  }
  return hash.digest('base64url').slice(0, 22);
}

/** Discards check results that exist only on this host, for backups that their owner has removed. */
async function discardOrphanedResults(stores: readonly Store[], { leftovers }: Catalog): Promise<void> {
  for (const { store: name, key } of leftovers) await stores.find((store) => store.name === name)?.forget?.(key);
}

function discoveredInventoryOf(
  catalog: Catalog,
  stores: readonly Store[],
  hidden: readonly BackupLimit[],
  { config: { watched }, now }: JobContext,
): Omit<ScannedCluster, 'name' | 'mark'> {
  const names = stores.map(({ name }) => name);
  const inventory = inventoryOf(catalog, names, {
    policy: KEEP_ALL,
    now: now(),
    ...(watched === undefined ? {} : watchPolicyFor(watched, catalog, now())),
  });
  return {
    inventory: {
      ...inventory,
      ...(hidden.length === 0 ? {} : { limits: [...hidden, ...(inventory.limits ?? [])] }),
      // Only the cluster's own daemon knows which copies its retention keeps, and can query its members.
      stores: inventory.stores.map((store) => ({ ...store, missing: 0 })),
      proof: { ...inventory.proof, wanting: [] },
    },
    ...(dismissalOf(catalog) === undefined ? {} : { dismissed: true }),
  };
}

function watchPolicyFor(watched: ClusterConfig, { backups }: Catalog, now: Date) {
  return { maxAgeMs: maxAgeFor(watched.backup, backups), verification: verificationPolicy(watched, now) };
}

// Finds the prefixes of a store that have clusters below them, without listing all the data of other applications.

/** A directory is abandoned after this many consecutive objects that are not ours. That takes ten requests. */
const MAX_FOREIGN_OBJECTS = 10_000;
/** A cluster is listed again later. A request that skips its other objects pays off after this many. */
const MAX_CLUSTER_OBJECTS = 1_000;

class PrefixSearch {
  readonly prefixes = new Set<string>();
  /** Directories that were not searched to their end. */
  readonly skipped = new Set<string>();
  /** The directory of the last cluster, with a trailing slash. */
  #cluster = '';
  /** The deepest directory that contains all foreign objects since that cluster. */
  #common: string[] = [];
  #count = 0;

  /**
   * Takes the keys that belong to no cluster at the top of the store, in listing order.
   * @returns a directory whose remaining objects need not be listed
   */
  observe(key: string): string | undefined {
    if (this.#cluster !== '' && key.startsWith(this.#cluster))
      return (this.#count += 1) < MAX_CLUSTER_OBJECTS ? undefined : this.#cluster.slice(0, -1);
    const segments = key.split('/');
    // The record of runs of a prefix has no cluster below it.
    if (segments.at(-4) === RUNS_DIRECTORY) return segments.slice(0, -3).join('/');
    // Backups are directly in the directory of their cluster, and checks are two levels deeper.
    for (const at of [segments.length - 2, segments.length - 4]) {
      const parsed = at > 0 ? parseKey(segments.slice(at).join('/')) : undefined;
      const prefix = parsed === undefined || parsed.type === 'changes' ? '' : segments.slice(0, at).join('/');
      if (!isWatchablePrefix(prefix)) continue;
      this.prefixes.add(prefix);
      [this.#cluster, this.#common, this.#count] = [`${prefix}/${segments[at]}/`, [], 0];
      return undefined;
    }
    return this.#observeForeign(segments.slice(0, -1));
  }

  #observeForeign(directories: string[]): string | undefined {
    const differs = this.#common.findIndex((name, index) => name !== directories[index]);
    if (differs === 0 || this.#common.length === 0) [this.#common, this.#count] = [directories, 0];
    else if (differs !== -1) this.#common.length = differs;
    if ((this.#count += 1) < MAX_FOREIGN_OBJECTS) return undefined;
    const directory = this.#common.join('/');
    this.#count = 0;
    // Where there is one cluster, there may be more.
    if (this.#cluster.startsWith(`${directory}/`)) {
      this.#common = [];
      return undefined;
    }
    for (const earlier of this.skipped) if (earlier.startsWith(`${directory}/`)) this.skipped.delete(earlier);
    this.skipped.add(directory);
    return directory;
  }
}
