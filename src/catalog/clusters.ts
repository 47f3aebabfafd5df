/**
 * Finds the clusters in stores. A store lists the objects of a cluster contiguously, so one pass over the listing finds
 * every cluster with its objects.
 */
import { asError, WardenError } from '../errors.ts';
import { formatDurationShort } from '../config/units.ts';
import { NAME, parseKey } from '../format/keys.ts';
import { compareKeys } from '../store/keys.ts';
import type { ObjectInfo, Store } from '../store/types.ts';
import type { Catalog } from './types.ts';

/** Buckets list this many objects per response, so a new request to skip irrelevant objects only pays off after this many. */
const JUMP_AFTER = 1_000;

interface ListedCluster {
  readonly name: string;
  /** The objects that a catalog reads. Empty if only names were requested. */
  readonly objects: readonly ObjectInfo[];
}

interface PassOptions {
  readonly signal: AbortSignal;
  readonly namesOnly?: boolean;
  /** Called for each object. */
  readonly onAnswer?: () => void;
}

/** Yields the clusters in listing order. Keeps the objects of one cluster in memory. */
async function* clustersOn(store: Store, { signal, namesOnly = false, onAnswer = () => {} }: PassOptions): AsyncGenerator<ListedCluster> {
  let folder = '';
  let isOurs = false;
  let objects: ObjectInfo[] = [];
  let useless = 0;
  for (let startAfter: string | undefined = ''; startAfter !== undefined;) {
    const pages: AsyncIterable<ObjectInfo> = store.list('', startAfter === '' ? { signal } : { signal, startAfter });
    startAfter = undefined;
    for await (const info of pages) {
      onAnswer();
      const { key } = info;
      const slash = key.indexOf('/');
      if (slash <= 0) continue;
      if (slash !== folder.length || !key.startsWith(folder)) {
        if (isOurs) yield { name: folder, objects };
        [folder, isOurs, objects, useless] = [key.slice(0, slash), false, [], 0];
      }
      const parsed = NAME.test(folder) ? parseKey(key) : undefined;
      isOurs ||= parsed !== undefined;
      if (!namesOnly && parsed !== undefined && parsed.type !== 'changes') objects.push(info);
      else useless += 1;
      if (useless < JUMP_AFTER) continue;
      startAfter = endOf(namesOnly || !isOurs ? folder : parsed?.type === 'changes' ? `${folder}/changes` : undefined);
      useless = 0;
      if (startAfter !== undefined) break;
    }
  }
  if (isOurs) yield { name: folder, objects };
}

/** Returns a key that sorts after all keys in the directory, because `0` is the character after `/`. */
function endOf(folder: string | undefined): string | undefined {
  return folder === undefined ? undefined : `${folder}0`;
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
      for await (const { name } of clustersOn(store, { signal, namesOnly: true })) clusters.add(name);
    } catch (thrown) {
      signal.throwIfAborted();
      unreachable.push({ store: store.name, error: asError(thrown) });
    }
  }
  return { clusters: [...clusters].sort(), unreachable };
}

export interface HeldCluster {
  readonly name: string;
  /** The objects of the cluster, for each store that has any. */
  readonly listed: ReadonlyMap<Store, readonly ObjectInfo[]>;
}

interface JointOptions {
  readonly signal: AbortSignal;
  /** How long to wait for a store to respond. */
  readonly quietMs: number;
  /** Called when a store fails. The remaining clusters are not listed on that store. */
  readonly failed: (store: Store, error: Error) => void;
}

/**
 * Lists all stores in lockstep, so that each cluster is yielded once.
 * @throws only when the signal aborts
 */
export async function* clustersOnAll(stores: readonly Store[], { signal, quietMs, failed }: JointOptions): AsyncGenerator<HeldCluster> {
  const passes = stores.map((store) => new Pass(store, signal, quietMs, failed));
  await Promise.all(passes.map((pass) => pass.advance()));
  for (;;) {
    const keys = passes.flatMap(({ head }) => (head === undefined ? [] : [`${head.name}/`])).sort(compareKeys);
    const [first] = keys;
    if (first === undefined) return;
    const holders = passes.filter(({ head }) => head !== undefined && `${head.name}/` === first);
    yield { name: first.slice(0, -1), listed: new Map(holders.map(({ store, head }) => [store, head!.objects])) };
    await Promise.all(holders.map((pass) => pass.advance()));
  }
}

class Pass {
  readonly store: Store;
  readonly #signal: AbortSignal;
  readonly #quietMs: number;
  readonly #failed: JointOptions['failed'];
  readonly #late = new AbortController();
  readonly #clusters: AsyncGenerator<ListedCluster>;
  readonly #silence: Promise<never>;
  #timer: NodeJS.Timeout | undefined;
  head: ListedCluster | undefined;

  constructor(store: Store, signal: AbortSignal, quietMs: number, failed: JointOptions['failed']) {
    this.store = store;
    this.#signal = signal;
    this.#quietMs = quietMs;
    this.#failed = failed;
    this.#clusters = clustersOn(store, {
      signal: AbortSignal.any([signal, this.#late.signal]),
      onAnswer: () => void this.#timer?.refresh(),
    });
    // A hung disk ignores the signal.
    this.#silence = new Promise((_, reject) => {
      this.#late.signal.addEventListener('abort', () => reject(asError(this.#late.signal.reason)), { once: true });
    });
    this.#silence.catch(() => {});
  }

  async advance(): Promise<void> {
    // The timer runs only during a request, because the caller may take a long time between two clusters.
    this.#timer = setTimeout(() => this.#late.abort(this.#tooSlow()), this.#quietMs);
    try {
      const { value, done } = await Promise.race([this.#clusters.next(), this.#silence]);
      this.head = done === true ? undefined : value;
    } catch (thrown) {
      this.#signal.throwIfAborted();
      this.head = undefined;
      this.#failed(this.store, asError(thrown));
    } finally {
      clearTimeout(this.#timer);
    }
  }

  #tooSlow(): WardenError {
    return new WardenError('store-slow', `${this.store.name} did not respond for ${formatDurationShort(this.#quietMs)}`, {
      // The store may have rejected every attempt while the client was still retrying.
      hint: '`etcd-warden config check --connect` shows the reason',
    });
  }
}
