/**
 * Limits how long a report waits for a store. The time counts from the last response, so a large store is still read.
 * A store that misses it is late, and all further reads of that report fail at once.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { WardenError } from '../errors.ts';
import { formatDurationShort } from '../util/units.ts';
import { getOrCreate } from '../util/values.ts';
import { orAbort } from '../util/waiting.ts';
import type { CallOptions, ListOptions, Store, StoreReadOptions } from './types.ts';

export const STORE_IDLE_TIMEOUT_MS = 15_000;

/** By location, because the parts of a report may open the same store again. */
const timers = new AsyncLocalStorage<Map<string, IdleTimer>>();

/** Applies the timeout to all stores that `report` opens. */
export function withIdleTimeouts<T>(report: () => Promise<T>): Promise<T> {
  return timers.run(new Map(), report);
}

export function isLate({ lateSignal }: Store): boolean {
  return lateSignal?.aborted === true;
}

/** Returns the store itself outside of {@link withIdleTimeouts}. Writes and optional lookups have their callers' timeouts. */
export function withIdleTimeout(store: Store): Store {
  const ofReport = timers.getStore();
  if (ofReport === undefined) return store;
  const timer = getOrCreate(ofReport, `${store.name} ${store.location}`, () => new IdleTimer(store));
  const { readSpace, identifyDirectory } = store;
  return {
    ...store,
    // Some stores collect their notes while they are in use.
    get remarks() {
      return store.remarks ?? [];
    },
    lateSignal: timer.signal,
    get: (key, options) => timer.call(() => store.get(key, timer.watch(options))),
    head: (key, options) => timer.call(() => store.head(key, timer.limit(options))),
    stream: (key, options) => timer.iterate(store.stream(key, timer.watch(options))),
    list: (prefix, options) => timer.iterate(store.list(prefix, timer.watch(options))),
    readSpace: readSpace && ((options) => timer.call(() => readSpace(timer.limit(options)))),
    identifyDirectory: identifyDirectory && ((path, options) => timer.call(() => identifyDirectory(path, timer.limit(options)))),
  };
}

class IdleTimer {
  readonly #store: Store;
  readonly #late = new AbortController();
  #timer: NodeJS.Timeout | undefined;
  #pendingCalls = 0;

  constructor(store: Store) {
    this.#store = store;
  }

  get signal(): AbortSignal {
    return this.#late.signal;
  }

  /** Ends the requests and retries of a late store. */
  limit<Options extends CallOptions>(options: Options): Options {
    return { ...options, signal: AbortSignal.any([options.signal, this.signal]) };
  }

  /** Like {@link limit}, for a call that gets several responses. Each restarts the time. */
  watch<Options extends ListOptions | StoreReadOptions>(options: Options): Options {
    const onResponse = (): void => {
      this.#restart();
      options.onResponse?.();
    };
    return { ...this.limit(options), onResponse };
  }

  #restart(): void {
    this.#timer ??= setTimeout(() => this.#expire(), STORE_IDLE_TIMEOUT_MS).unref();
    this.#timer.refresh();
  }

  async call<T>(request: () => Promise<T>): Promise<T> {
    this.signal.throwIfAborted();
    if (this.#pendingCalls === 0) this.#restart();
    this.#pendingCalls += 1;
    try {
      // A hung disk ignores the signal.
      const response = await orAbort(request(), this.signal);
      this.#restart();
      return response;
    } finally {
      this.#pendingCalls -= 1;
    }
  }

  /** The time that the caller takes for an item does not count. */
  iterate<T>(items: AsyncIterable<T>): AsyncIterable<T> {
    return {
      [Symbol.asyncIterator]: () => {
        const iterator = items[Symbol.asyncIterator]();
        return {
          next: () => this.call(() => iterator.next()),
          return: async () => (await iterator.return?.()) ?? { done: true, value: undefined },
        };
      },
    };
  }

  #expire(): void {
    if (this.#pendingCalls === 0) return;
    const reason = this.#store.retryReason?.();
    const message = `${this.#store.name} was not read within ${formatDurationShort(STORE_IDLE_TIMEOUT_MS)}: ${reason ?? 'no response'}`;
    const hint = 'this run continues without that store; `etcd-warden config check --connect` tests it';
    this.#late.abort(new WardenError('store-unavailable', message, { hint }));
  }
}
