/** Tracks the target stores of a backup, and the outcome for each. If one store fails, the others continue. */
import type { Gate } from '../../catalog/encryption-gate.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { withWorkingStores } from '../../disk/disk-timeout.ts';
import { StoreFull } from '../../disk/free-space.ts';
import { asError, type ErrorCode, errorDetails, mayPass, WardenError } from '../../errors.ts';
import { waitForStores } from '../../store/grace-period.ts';
import { pollForRecovery, RECOVERY_POLL_MS } from '../../store/recovery.ts';
import type { Store } from '../../store/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { prepareSpoolDirectory } from './spool-directory.ts';
import type { StoreResult, UploadResult } from './uploads.ts';

/** How long to wait for the other stores once one has responded. A healthy store needs a tenth of this time. */
export const SLOW_STORE_GRACE_MS = 3_000;

interface UnavailableStore {
  readonly store: Store;
  /** Why the store could not accept the backup. */
  readonly error: Error;
}

interface RecoveryOptions {
  readonly neededBytes: number;
  readonly stopSignal: AbortSignal;
  readonly pauseMs?: number;
}

/** Polls a store that has failed. @returns false if the signal aborts before the store can accept a backup */
async function waitUntilRecovered(store: Store, { neededBytes, stopSignal, pauseMs }: RecoveryOptions): Promise<boolean> {
  const check = (): Promise<void> => store.check(neededBytes, { signal: abortAfter(SLOW_STORE_GRACE_MS, stopSignal) });
  return (await pollForRecovery(check, stopSignal, pauseMs)) !== undefined;
}

/** Its code is that of the first store's error. */
export class AllStoresFailed extends WardenError {
  readonly results: readonly StoreResult[];

  constructor(results: readonly StoreResult[]) {
    const first = results.find((result) => result.error !== undefined)?.error;
    const details = results.map((result) => `${result.store}: ${result.error?.message ?? 'failed'}`).join('; ');
    super(first?.code ?? 'failed', `no store accepted the backup: ${details}`, {
      hint: first?.hint ?? (mayPass(first) ? 'this run stored nothing; the next run will retry' : undefined),
    });
    this.results = results;
  }
}

export class Destinations {
  readonly #failures = new Map<string, Error>();
  /** Stores that responded too slowly. They may still accept the backup. */
  readonly #late = new Map<string, Error>();
  /** Stores that were listed, and not checked since. */
  #justListed = new Set<string>();
  #all: readonly Store[];
  readonly #logger: Logger;
  readonly #pollPauseMs: number;
  #ready: readonly Store[];
  #spoolStore: Store | undefined;

  constructor(stores: readonly Store[], logger: Logger, pollPauseMs = RECOVERY_POLL_MS) {
    this.#pollPauseMs = pollPauseMs;
    this.#all = stores;
    this.#ready = stores;
    this.#logger = logger;
  }

  /** Replaces each store by the one of the same name. */
  replaceStores(replacements: readonly Store[]): void {
    const replace = (store: Store): Store => replacements.find(({ name }) => name === store.name) ?? store;
    this.#all = this.#all.map(replace);
    this.#ready = this.#ready.map(replace);
  }

  /** The stores that have not failed, in configuration order. */
  get ready(): readonly Store[] {
    return this.#ready;
  }

  /** The names of the stores that have failed so far. One that is only slow has not. */
  get failed(): string[] {
    return [...this.#failures].filter(([, error]) => errorDetails(error).code !== 'store-slow').map(([name]) => name);
  }

  /** The stores that respond quickly, or all stores if none does. The spool must not be on a slow store. */
  get responsive(): readonly Store[] {
    const quick = this.#ready.filter(({ name }) => !this.#late.has(name));
    return quick.length === 0 ? this.#ready : quick;
  }

  /**
   * Drops stores that could not be listed, except those that are only slow.
   * @throws WardenError when no store is left
   */
  dropUnreachable(catalog: Catalog): void {
    for (const { store, error } of catalog.unreachable) {
      if (!this.#all.some(({ name }) => name === store)) continue;
      if (error instanceof WardenError && error.code === 'store-slow') this.#late.set(store, error);
      else this.#drop(store, error);
    }
    this.#justListed = new Set(this.#ready.map(({ name }) => name).filter((name) => !this.#late.has(name)));
    this.#requireOne();
  }

  /**
   * Drops stores without enough free space. Does not wait for slow stores. While no store has responded, those that
   * have failed are polled, and return if they recover.
   * @param freeUpSpace frees up space on a full store, or throws if that is not possible
   * @throws WardenError when no store is left
   */
  async check(neededBytes: number, signal: AbortSignal, freeUpSpace?: (store: Store, full: StoreFull) => Promise<void>): Promise<void> {
    const full = new Map<Store, StoreFull>();
    const waiting = new Set(this.#ready.filter(({ name }) => !this.#late.has(name)));
    const stopPolling = new AbortController();
    const stopSignal = AbortSignal.any([signal, stopPolling.signal]);
    const poll = async (store: Store): Promise<boolean> => {
      const hasRecovered = await waitUntilRecovered(store, { neededBytes, stopSignal, pauseMs: this.#pollPauseMs });
      if (hasRecovered) this.#reinstate(store.name);
      return hasRecovered;
    };
    const checkOne = async (store: Store): Promise<boolean> => {
      try {
        const wasListed = this.#justListed.delete(store.name);
        await store.check(neededBytes, { signal, wasListed });
        return true;
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof StoreFull && freeUpSpace !== undefined) {
          full.set(store, error);
          return true;
        }
        // The check of a slow store may fail during the upload, which then has its own result.
        if (!this.#late.has(store.name)) this.#drop(store.name, asError(error));
        return false;
      } finally {
        waiting.delete(store);
        if (waiting.size === 0) stopPolling.abort();
      }
    };
    if (waiting.size === 0) stopPolling.abort();
    const checks = [
      ...this.unavailable.map(({ store }) => poll(store)),
      ...Array.from(waiting, async (store) => (await checkOne(store)) || poll(store)),
    ];
    await waitForStores(checks, { untilMs: (sinceMs) => sinceMs + SLOW_STORE_GRACE_MS }).finally(() => stopPolling.abort());
    for (const [store, error] of full) {
      try {
        await freeUpSpace?.(store, error);
      } catch (thrown) {
        signal.throwIfAborted();
        this.#drop(store.name, asError(thrown));
      }
    }
    for (const { name } of waiting)
      this.#late.set(name, storeSlowError(name, 'did not respond within a few seconds, but another store did'));
    this.#requireOne();
  }

  /**
   * Drops slow stores, unless there are no others. The backup is copied to them later.
   * @param known the stores that were too slow for earlier backups
   * @param throttled the stores whose rate limit would make them miss the deadline
   */
  dropSlow(known: readonly string[] = [], throttled: readonly string[] = []): void {
    for (const name of throttled) this.#late.set(name, storeSlowError(name, 'would not finish the upload in time at its maxRate'));
    for (const name of known) this.#late.set(name, storeSlowError(name, 'has not caught up with earlier backups yet'));
    const quick = this.responsive;
    for (const store of this.#ready) {
      const error = this.#late.get(store.name);
      if (error !== undefined && !quick.includes(store)) this.#failures.set(store.name, error);
    }
    this.#ready = quick;
  }

  /** Chooses and creates the directory of the spool. */
  async prepareSpool(context: Pick<JobContext, 'config' | 'signal'>): Promise<string> {
    const directory = await prepareSpoolDirectory(this.responsive, context);
    this.#spoolStore = this.#all.find(({ spoolDirectory }) => spoolDirectory === directory);
    return directory;
  }

  /** The store in whose directory the spool lies. Undefined before {@link prepareSpool}, and for the state directory. */
  get spoolStore(): Store | undefined {
    return this.#spoolStore;
  }

  /**
   * Drops the store that holds the spool, unless no other store could take the backup. Stores that were skipped only
   * because they are slow return.
   * @returns whether the store was dropped
   */
  dropSpoolStore(error: Error): boolean {
    const failed = this.#spoolStore;
    const isUsable = ({ name }: Store): boolean => !this.#failures.has(name) || this.#failures.get(name) === this.#late.get(name);
    const others = this.#all.filter((store) => store !== failed && isUsable(store));
    if (failed === undefined || others.length === 0) return false;
    for (const { name } of others) this.#reinstate(name);
    this.#drop(failed.name, error);
    this.#spoolStore = undefined;
    return true;
  }

  /** The stores that could not accept the backup, or were skipped because they are slow. */
  get unavailable(): readonly UnavailableStore[] {
    return this.#all.flatMap((store) => {
      const error = this.#failures.get(store.name);
      return error === undefined ? [] : { store, error };
    });
  }

  #failed(): StoreResult[] {
    return [...this.#failures].map(([store, error]) => ({ store, outcome: 'failed', error: errorDetails(error) }));
  }

  /**
   * Adds results for the stores that were too slow.
   * @throws WardenError when no store has the backup
   */
  results(results: readonly StoreResult[]): StoreResult[] {
    const slow = this.#ready.filter(({ name }) => !results.some(({ store }) => store === name));
    const left = slow.map(({ name }): StoreResult => ({
      store: name,
      outcome: 'failed',
      error: errorDetails(storeSlowError(name, UPLOAD_UNFINISHED_MESSAGE)),
    }));
    const absent = this.#failed().filter((failed) => !results.some(({ store }) => store === failed.store));
    const all = [...results, ...left, ...absent].map((result) => this.#withOutage(result));
    if (!all.some((result) => result.outcome === 'stored')) throw allStoresFailedError(all);
    const position = (name: string): number => this.#all.findIndex((store) => store.name === name);
    return all.sort((a, b) => position(a.store) - position(b.store));
  }

  /** A store that fails or has never responded is not slow, although the backup has stopped waiting before its last retry. */
  #withOutage(result: StoreResult): StoreResult {
    const reason = this.#all.find(({ name }) => name === result.store)?.retryReason?.();
    if (result.error?.code !== 'store-slow' || reason === undefined) return result;
    return { ...result, error: { ...result.error, code: 'store-unavailable', message: `${result.store} is unavailable: ${reason}` } };
  }

  #drop(name: string, error: Error): void {
    this.#failures.set(name, error);
    this.#ready = this.#ready.filter((store) => store.name !== name);
    this.#logger.error({ store: name, error }, 'the store cannot accept a backup');
  }

  #reinstate(name: string): void {
    this.#failures.delete(name);
    this.#ready = this.#all.filter((store) => !this.#failures.has(store.name));
  }

  #requireOne(): void {
    if (this.#ready.length === 0) throw allStoresFailedError(this.#failed());
  }
}

const UPLOAD_UNFINISHED_MESSAGE = 'did not finish the upload in time, but another store did';

function storeSlowError(name: string, detail: string): WardenError {
  return new WardenError('store-slow', `${name} ${detail}`, {
    hint: 'the daemon or `run --once` copies the backup to this store later; otherwise, run `etcd-warden copy --missing`',
  });
}

function allStoresFailedError(results: readonly StoreResult[]): WardenError {
  if (results.length === 0)
    return new WardenError('failed', 'no store accepted the backup, because none is configured', {
      hint: 'add a store to the configuration, or run the command with --to and a path such as /var/backups/etcd, s3://bucket/prefix, gs://bucket/prefix or azure://container/prefix',
    });
  return new AllStoresFailed(results);
}

// Puts the gate before the stores of a plain backup. A store may join the backup at any time, so each call passes it.

/** Returns the stores themselves if the backup is encrypted. */
export function gatedStores(stores: readonly Store[], gate: Gate): readonly Store[] {
  return gate.recipients.length > 0 ? stores : stores.map((store) => gatedStore(store, gate));
}

function gatedStore(store: Store, gate: Gate): Store {
  const { prepareSpoolDirectory } = store;
  return {
    ...store,
    // Some stores collect their notes while they are in use.
    get remarks() {
      return store.remarks ?? [];
    },
    async check(neededBytes, options) {
      // The gate comes first, because a full store would lose backups for one that it then does not get.
      await gate.admitPlainData(store, options.signal);
      await store.check(neededBytes, options);
    },
    async upload(key, source, options) {
      await gate.admitPlainData(store, options.signal);
      return store.upload(key, source, options);
    },
    ...(prepareSpoolDirectory && {
      async prepareSpoolDirectory(options) {
        await gate.admitPlainData(store, options.signal);
        await prepareSpoolDirectory(options);
      },
    }),
  };
}

// All stores read the spool. If it lies in a store that fails, the others lose the backup too, so it is taken again.

/** The codes of a spool that cannot be written or read. */
const SPOOL_ERROR_CODES: ReadonlySet<ErrorCode> = new Set(['disk-full', 'disk-failed']);
/** Each attempt loads a member with a snapshot. Three allow for freeing up a full store, and then for dropping it. */
const MAX_ATTEMPTS = 3;

interface RetryOptions {
  readonly destinations: Destinations;
  readonly signal: AbortSignal;
  /** Resolves to whether it has freed up space in the full store. */
  readonly freeUpSpace?: ((store: Store, message: string) => Promise<boolean>) | undefined;
}

interface DroppedStore {
  readonly name: string;
  readonly failure: WardenError;
}

/**
 * After the spool has failed, frees up space in its store once, or else goes on without that store.
 * @param attempt prepares its spool with `destinations`, and removes it before it rejects
 */
export async function retryAfterSpoolFailure<T>(
  { destinations, signal, freeUpSpace }: RetryOptions,
  attempt: () => Promise<T>,
): Promise<T> {
  const dropped: DroppedStore[] = [];
  const freed = new Set<Store>();

  /** @returns whether another attempt can succeed */
  async function prepareRetry(error: unknown): Promise<boolean> {
    const store = destinations.spoolStore;
    const failure = store && spoolFailureOf(error, store.name);
    if (store === undefined || failure === undefined) return false;
    if (failure.code === 'disk-full' && freeUpSpace !== undefined && !freed.has(store)) {
      freed.add(store);
      if (await freeUpSpace(store, failure.message)) return true;
    }
    const isDropped = !signal.aborted && destinations.dropSpoolStore(failure);
    if (isDropped) dropped.push({ name: store.name, failure });
    return isDropped;
  }

  for (let attempts = 1; ; attempts += 1) {
    try {
      return await withWorkingStores(() => destinations.responsive.map(({ name }) => name), attempt);
    } catch (error) {
      if (signal.aborted) throw error;
      const mayRetry = attempts < MAX_ATTEMPTS && (await prepareRetry(error));
      if (!mayRetry) throw withEarlierFailures(error, dropped);
    }
  }
}

/** @returns the error of the store that holds the spool, or undefined if the other stores did not fail because of it */
function spoolFailureOf(error: unknown, spoolStore: string): WardenError | undefined {
  if (!(error instanceof WardenError)) return undefined;
  if (!(error instanceof AllStoresFailed)) return SPOOL_ERROR_CODES.has(error.code) ? error : undefined;
  const own = error.results.find(({ store }) => store === spoolStore)?.error;
  const others = error.results.filter(({ store }) => store !== spoolStore);
  const hasLostSpool = others.some((result) => result.error !== undefined && SPOOL_ERROR_CODES.has(result.error.code));
  return own !== undefined && hasLostSpool ? new WardenError(own.code, own.message, { hint: own.hint }) : undefined;
}

function withEarlierFailures(error: unknown, dropped: readonly DroppedStore[]): unknown {
  const namesEveryStore = dropped.length === 0 || error instanceof AllStoresFailed;
  if (namesEveryStore || !(error instanceof WardenError) || !SPOOL_ERROR_CODES.has(error.code)) return error;
  const earlier = dropped.map(({ name, failure }) => `the store ${name} failed: ${failure.message}`).join('; ');
  return new WardenError(error.code, `${error.message}; before that, ${earlier}`, { hint: error.hint, cause: error });
}

// Uploads a backup to stores that were unavailable when it started and have recovered, as long as no other store has
// it. The other stores may hang for minutes.

/**
 * Never rejects.
 * @param options the signal is aborted when another store has the backup, or when all others have failed
 * @returns one result for each store, with the original error if the store did not recover in time
 */
export function uploadToRecovered(
  unavailable: readonly UnavailableStore[],
  upload: (store: Store) => Promise<UploadResult>,
  options: RecoveryOptions,
): Promise<UploadResult>[] {
  return unavailable.map(async ({ store, error }): Promise<UploadResult> => {
    const hasRecovered = await waitUntilRecovered(store, options);
    return hasRecovered ? upload(store) : { store: store.name, outcome: 'failed', error: errorDetails(error) };
  });
}
