/**
 * Finds the clusters in stores. A store lists the objects of a cluster contiguously, so one pass over the listing finds
 * every cluster with its objects.
 */
import { asError, WardenError } from '../errors.ts';
import { formatDurationShort } from '../util/units.ts';
import { NAME, parseKey, RUNS_DIRECTORY } from '../format/object-keys.ts';
import { compareKeys } from '../store/keys.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import { orAbort } from '../util/waiting.ts';
import type { Catalog } from './types.ts';

/** Buckets list this many objects per response, so a new request to skip irrelevant objects only pays off after this many. */
const SKIP_AFTER_OBJECTS = 1_000;
/** In a directory, each object takes a call. */
const SKIP_AFTER_FILES = 50;

interface ListedCluster {
  readonly name: string;
  /** The objects that a catalog reads. Empty if only names were requested. */
  readonly objects: readonly ObjectInfo[];
}

interface ListingOptions {
  readonly signal: AbortSignal;
  readonly namesOnly?: boolean;
  /** Called for each object and each page. */
  readonly onResponse?: () => void;
  /** Called for each object in a directory that is not ours. Returns a directory to skip. */
  readonly onForeign?: ((key: string) => string | undefined) | undefined;
}

/** Yields the clusters in listing order. Keeps the objects of one cluster in memory. */
async function* listStoreClusters(store: Store, options: ListingOptions): AsyncGenerator<ListedCluster> {
  const { signal, onResponse } = options;
  let directory: TopDirectory | undefined;
  const listOptions = { signal, onResponse, unneeded: RUNS_DIRECTORY };
  let listing = store.list('', listOptions);
  for (;;) {
    let directoryToSkip: string | undefined;
    for await (const info of listing) {
      onResponse?.();
      const slash = info.key.indexOf('/');
      if (slash <= 0) continue;
      const name = info.key.slice(0, slash);
      if (directory?.name !== name) {
        if (directory?.isCluster === true) yield directory;
        directory = new TopDirectory(name, store, options);
      }
      directoryToSkip = directory.add(info);
      if (directoryToSkip !== undefined) break;
    }
    if (directoryToSkip === undefined) break;
    listing = store.list('', { ...listOptions, startAfter: endOf(directoryToSkip) });
  }
  if (directory?.isCluster === true) yield directory;
}

/** Collects the objects of one top-level directory, and decides when the listing should skip ahead. */
class TopDirectory implements ListedCluster {
  readonly name: string;
  readonly objects: ObjectInfo[] = [];
  /** Whether an etcd-warden object was found so far. */
  isCluster = false;
  readonly #hasClusterName: boolean;
  readonly #isLocal: boolean;
  readonly #options: ListingOptions;
  #irrelevantCount = 0;

  constructor(name: string, store: Store, options: ListingOptions) {
    this.name = name;
    this.#hasClusterName = NAME.test(name);
    this.#isLocal = store.spoolDirectory !== undefined;
    this.#options = options;
  }

  /** @returns a directory whose remaining objects the listing should skip */
  add(info: ObjectInfo): string | undefined {
    const { namesOnly = false, onForeign } = this.#options;
    const parsed = this.#hasClusterName ? parseKey(info.key) : undefined;
    const isOurs = parsed !== undefined;
    const isRecord = this.name === RUNS_DIRECTORY;
    if (!isOurs && !isRecord && onForeign !== undefined) return onForeign(info.key);
    if (isOurs) this.isCluster = true;

    const isChangeLog = parsed?.type === 'changes';
    if (isOurs && !isChangeLog && !namesOnly) {
      this.objects.push(info);
      return undefined;
    }

    this.#irrelevantCount += 1;
    const skipsEarly = this.#isLocal && (isRecord || (namesOnly && this.isCluster));
    const limit = skipsEarly ? SKIP_AFTER_FILES : SKIP_AFTER_OBJECTS;
    if (this.#irrelevantCount < limit) return undefined;
    this.#irrelevantCount = 0;
    if (namesOnly || !this.isCluster) return this.name;
    return isChangeLog ? `${this.name}/changes` : undefined;
  }
}

/** Returns a key that sorts after all keys in the directory, because `0` is the character after `/`. */
function endOf(directory: string): string {
  return `${directory}0`;
}

/** Returns the sorted names of all clusters that have an etcd-warden object in these stores. */
export async function listClusters(
  stores: readonly Store[],
  { signal }: { readonly signal: AbortSignal },
): Promise<{ readonly clusters: readonly string[]; readonly unreachable: Catalog['unreachable'] }> {
  const clusters = new Set<string>();
  async function listOn(store: Store): Promise<Catalog['unreachable']> {
    try {
      for await (const { name } of listStoreClusters(store, { signal, namesOnly: true })) clusters.add(name);
      return [];
    } catch (thrown) {
      signal.throwIfAborted();
      return [{ store: store.name, error: asError(thrown) }];
    }
  }
  const failures = await Promise.all(stores.map(listOn));
  return { clusters: [...clusters].sort(), unreachable: failures.flat() };
}

export interface StoredCluster {
  readonly name: string;
  readonly listed: ReadonlyMap<Store, readonly ObjectInfo[]>;
}

interface LockstepOptions {
  readonly signal: AbortSignal;
  /** How long to wait for a store to respond. */
  readonly idleTimeoutMs: number;
  /** Called when a store fails. The remaining clusters are not listed on that store. */
  readonly failed: (store: Store, error: Error) => void;
  readonly foreignOf?: (store: Store) => ListingOptions['onForeign'];
}

/**
 * Lists all stores in lockstep, so that each cluster is yielded once.
 * @throws only when the signal aborts
 */
export async function* listClustersInLockstep(stores: readonly Store[], options: LockstepOptions): AsyncGenerator<StoredCluster> {
  const cursors = stores.map((store) => new ClusterCursor(store, options));
  await Promise.all(cursors.map((cursor) => cursor.advance()));
  for (;;) {
    const keys = cursors.flatMap(({ head }) => (head === undefined ? [] : [`${head.name}/`])).sort(compareKeys);
    const [first] = keys;
    if (first === undefined) return;
    const name = first.slice(0, -1);
    const listed = new Map<Store, readonly ObjectInfo[]>();
    for (const { store, head } of cursors) {
      if (head?.name === name) listed.set(store, head.objects);
    }
    yield { name, listed };
    const holders = cursors.filter(({ store }) => listed.has(store));
    await Promise.all(holders.map((cursor) => cursor.advance()));
  }
}

class ClusterCursor {
  readonly store: Store;
  readonly #signal: AbortSignal;
  readonly #idleTimeoutMs: number;
  readonly #failed: LockstepOptions['failed'];
  readonly #timeout = new AbortController();
  readonly #clusters: AsyncGenerator<ListedCluster>;
  #timer: NodeJS.Timeout | undefined;
  head: ListedCluster | undefined;

  constructor(store: Store, { signal, idleTimeoutMs, failed, foreignOf }: LockstepOptions) {
    this.store = store;
    this.#signal = signal;
    this.#idleTimeoutMs = idleTimeoutMs;
    this.#failed = failed;
    this.#clusters = listStoreClusters(store, {
      signal: AbortSignal.any([signal, this.#timeout.signal]),
      onResponse: () => void this.#timer?.refresh(),
      onForeign: foreignOf?.(store),
    });
  }

  async advance(): Promise<void> {
    // The timer runs only during a request, because the caller may take a long time between two clusters.
    this.#timer = setTimeout(() => this.#timeout.abort(this.#timeoutError()), this.#idleTimeoutMs);
    try {
      // A hung disk ignores the signal.
      const { value, done } = await orAbort(this.#clusters.next(), this.#timeout.signal);
      this.head = done === true ? undefined : value;
    } catch (thrown) {
      this.#signal.throwIfAborted();
      this.head = undefined;
      this.#failed(this.store, asError(thrown));
    } finally {
      clearTimeout(this.#timer);
    }
  }

  #timeoutError(): WardenError {
    return new WardenError('store-unavailable', `${this.store.name} did not respond for ${formatDurationShort(this.#idleTimeoutMs)}`, {
      // The store may have rejected every attempt while the client was still retrying.
      hint: '`etcd-warden config check --connect` shows the reason',
    });
  }
}
