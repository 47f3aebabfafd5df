/** All stores read the spool. If it lies in a store that fails, the others lose the backup too, so it is taken again. */
import { type ErrorCode, WardenError } from '../../../errors.ts';
import type { Store } from '../../../store/types.ts';
import { withWorkingStores } from '../../../disk/disk-timeout.ts';
import { AllStoresFailed, type Destinations } from './destinations.ts';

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
