/** All stores read the spool. If it lies in a store that fails, the others lose the backup too, so they get a second attempt. */
import { type ErrorCode, WardenError } from '../../../errors.ts';
import { AllStoresFailed, type Destinations } from './destinations.ts';

/** The codes of a spool that cannot be written or read. */
const SPOOL_ERROR_CODES: ReadonlySet<ErrorCode> = new Set(['disk-full', 'disk-failed']);

/** @param attempt prepares its spool with `destinations`, and removes it before it rejects */
export async function retryWithoutSpoolStore<T>(destinations: Destinations, signal: AbortSignal, attempt: () => Promise<T>): Promise<T> {
  try {
    return await attempt();
  } catch (error) {
    const store = destinations.spoolStore?.name;
    if (signal.aborted || store === undefined) throw error;
    const failure = spoolFailureOf(error, store);
    if (failure === undefined) throw error;
    const isDropped = destinations.dropSpoolStore(failure);
    if (!isDropped) throw error;
    return attempt().catch((second: unknown) => {
      throw signal.aborted ? second : withFirstFailure(second, store, failure);
    });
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

function withFirstFailure(error: unknown, store: string, first: WardenError): unknown {
  const namesEveryStore = error instanceof AllStoresFailed;
  if (namesEveryStore || !(error instanceof WardenError) || !SPOOL_ERROR_CODES.has(error.code)) return error;
  return new WardenError(error.code, `${error.message}; before that, the store ${store} failed: ${first.message}`, {
    hint: error.hint,
    cause: error,
  });
}
