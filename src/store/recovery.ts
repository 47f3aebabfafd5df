/** Retries stores that have failed while the only other stores hang. Those may take minutes to fail too. */
import { asError } from '../errors.ts';
import { orAbort, succeeds, wait } from '../util/waiting.ts';

/** Also the delay before the first retry. If another store is healthy, it has responded before then. */
export const RECOVERY_POLL_MS = 5_000;

/**
 * Calls `attempt` after each pause, until it succeeds or the signal aborts. Never rejects.
 * @returns undefined if the store has not recovered
 */
export async function pollForRecovery<T>(
  attempt: () => Promise<T>,
  stopSignal: AbortSignal,
  pauseMs = RECOVERY_POLL_MS,
): Promise<{ readonly result: T } | undefined> {
  while (await succeeds(wait(pauseMs, stopSignal))) {
    try {
      const result = await orAbort(attempt(), stopSignal);
      return { result };
    } catch {
      // The caller reports the first error.
    }
  }
  return undefined;
}

/**
 * Wraps the work that is started for all stores at once. A store whose work fails is polled until any store has
 * succeeded, or all have failed.
 */
export function withRecovery<Subject, T>(
  work: (store: Subject, signal: AbortSignal) => Promise<T>,
  pauseMs = RECOVERY_POLL_MS,
): (store: Subject, signal: AbortSignal) => Promise<T> {
  const decided = new AbortController();
  let firstAttempts = 0;
  return async (store, signal) => {
    firstAttempts += 1;
    try {
      const result = await work(store, signal);
      decided.abort();
      return result;
    } catch (error) {
      firstAttempts -= 1;
      if (firstAttempts === 0) decided.abort();
      const stopSignal = AbortSignal.any([signal, decided.signal]);
      const recovered = await pollForRecovery(() => work(store, stopSignal), stopSignal, pauseMs);
      if (recovered === undefined) throw asError(error);
      decided.abort();
      return recovered.result;
    }
  };
}
