/**
 * Finds the clusters in stores. A store lists the objects of a cluster contiguously, so one pass over the listing finds
 * every cluster with its objects.
 */
import { asError, WardenError } from '../errors.ts';
import { formatDurationShort } from '../util/units.ts';
import { NAME, parseKey } from '../format/object-keys.ts';
import { compareKeys } from '../store/keys.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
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
  /** Called for each object. */
  readonly onResponse?: () => void;
  /** Called for each object in a directory that is not ours. Returns a directory to skip. */
  readonly onForeign?: ((key: string) => string | undefined) | undefined;
}

/** Yields the clusters in listing order. Keeps the objects of one cluster in memory. */
async function* listStoreClusters(
  store: Store,
  { signal, namesOnly = false, onResponse = () => {}, onForeign }: ListingOptions,
): AsyncGenerator<ListedCluster> {
  let directory = '';
  let isOurs = false;
  let objects: ObjectInfo[] = [];
  let irrelevant = 0;
  for (let startAfter: string | undefined = ''; startAfter !== undefined;) {
    const pages: AsyncIterable<ObjectInfo> = store.list('', startAfter === '' ? { signal } : { signal, startAfter });
    startAfter = undefined;
    for await (const info of pages) {
      onResponse();
      const { key } = info;
      const slash = key.indexOf('/');
      if (slash <= 0) continue;
      if (slash !== directory.length || !key.startsWith(directory)) {
        if (isOurs) yield { name: directory, objects };
        [directory, isOurs, objects, irrelevant] = [key.slice(0, slash), false, [], 0];
      }
      const parsed = NAME.test(directory) ? parseKey(key) : undefined;
      if (parsed === undefined && onForeign !== undefined) {
        startAfter = endOf(onForeign(key));
        if (startAfter === undefined) continue;
        break;
      }
      isOurs ||= parsed !== undefined;
      if (!namesOnly && parsed !== undefined && parsed.type !== 'changes') objects.push(info);
      else irrelevant += 1;
      if (irrelevant < (namesOnly && store.spoolDirectory !== undefined && isOurs ? SKIP_AFTER_FILES : SKIP_AFTER_OBJECTS)) continue;
      startAfter = endOf(namesOnly || !isOurs ? directory : parsed?.type === 'changes' ? `${directory}/changes` : undefined);
      irrelevant = 0;
      if (startAfter !== undefined) break;
    }
  }
  if (isOurs) yield { name: directory, objects };
}

/** Returns a key that sorts after all keys in the directory, because `0` is the character after `/`. */
function endOf(directory: string | undefined): string | undefined {
  return directory === undefined ? undefined : `${directory}0`;
}

/** Returns the sorted names of all clusters that have an etcd-warden object in these stores. */
export async function listClusters(
  stores: readonly Store[],
  { signal }: { readonly signal: AbortSignal },
): Promise<{ readonly clusters: readonly string[]; readonly unreachable: Catalog['unreachable'] }> {
  const clusters = new Set<string>();
  const unreachable: { readonly store: string; readonly error: Error }[] = [];
  for (const store of stores) {
    try {
      for await (const { name } of listStoreClusters(store, { signal, namesOnly: true })) clusters.add(name);
    } catch (thrown) {
      signal.throwIfAborted();
      unreachable.push({ store: store.name, error: asError(thrown) });
    }
  }
  return { clusters: [...clusters].sort(), unreachable };
}

export interface StoredCluster {
  readonly name: string;
  /** The objects of the cluster, for each store that has any. */
  readonly listed: ReadonlyMap<Store, readonly ObjectInfo[]>;
}

interface LockstepOptions {
  readonly signal: AbortSignal;
  /** How long to wait for a store to respond. */
  readonly idleTimeoutMs: number;
  /** Called when a store fails. The remaining clusters are not listed on that store. */
  readonly failed: (store: Store, error: Error) => void;
  /** Returns the `onForeign` of a store's listing. */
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
    const holders = cursors.filter(({ head }) => head !== undefined && `${head.name}/` === first);
    yield { name: first.slice(0, -1), listed: new Map(holders.map(({ store, head }) => [store, head!.objects])) };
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
  readonly #timedOut: Promise<never>;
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
    // A hung disk ignores the signal.
    this.#timedOut = new Promise((_, reject) => {
      this.#timeout.signal.addEventListener('abort', () => reject(asError(this.#timeout.signal.reason)), { once: true });
    });
    this.#timedOut.catch(() => {});
  }

  async advance(): Promise<void> {
    // The timer runs only during a request, because the caller may take a long time between two clusters.
    this.#timer = setTimeout(() => this.#timeout.abort(this.#timeoutError()), this.#idleTimeoutMs);
    try {
      const { value, done } = await Promise.race([this.#clusters.next(), this.#timedOut]);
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
    return new WardenError('store-slow', `${this.store.name} did not respond for ${formatDurationShort(this.#idleTimeoutMs)}`, {
      // The store may have rejected every attempt while the client was still retrying.
      hint: '`etcd-warden config check --connect` shows the reason',
    });
  }
}
