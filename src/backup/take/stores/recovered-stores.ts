/**
 * Uploads a backup to stores that were unavailable when it started and have recovered, as long as no other store has
 * it. The other stores may hang for minutes.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorDetails } from '../../../errors.ts';
import type { Store } from '../../../store/types.ts';
import { abortAfter } from '../../../util/timeouts.ts';
import { succeeds } from '../../../util/waiting.ts';
import type { UploadResult } from './uploads.ts';
import { type UnavailableStore, SLOW_STORE_GRACE_MS } from './destinations.ts';

/** Also the delay before the first poll. If the other stores are healthy, the backup is published before then. */
const POLL_INTERVAL_MS = 5_000;

/**
 * Never rejects.
 * @param stopSignal aborted when another store has the backup, or when no upload is left to wait for
 * @returns one result for each store, with the original error if the store did not recover in time
 */
export function uploadToRecovered(
  unavailable: readonly UnavailableStore[],
  upload: (store: Store) => Promise<UploadResult>,
  {
    neededBytes,
    stopSignal,
    pauseMs = POLL_INTERVAL_MS,
  }: { readonly neededBytes: number; readonly stopSignal: AbortSignal; readonly pauseMs?: number },
): Promise<UploadResult>[] {
  return unavailable.map(async ({ store, error }): Promise<UploadResult> => {
    while (await pause(pauseMs, stopSignal)) {
      const signal = abortAfter(SLOW_STORE_GRACE_MS, stopSignal);
      const hasRecovered = await succeeds(store.check(neededBytes, { signal }));
      if (hasRecovered && !stopSignal.aborted) return await upload(store);
    }
    return { store: store.name, outcome: 'failed', error: errorDetails(error) };
  });
}

/** @returns false if the signal aborted before the time elapsed */
function pause(ms: number, stopSignal: AbortSignal): Promise<boolean> {
  return sleep(ms, true, { signal: stopSignal }).catch(() => false);
}
