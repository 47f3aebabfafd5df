/**
 * Uploads a backup to stores that were unavailable when it started and have recovered, as long as no other store has
 * it. The other stores may hang for minutes.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { errorDetails } from '../errors.ts';
import type { Store } from '../store/types.ts';
import type { UploadResult } from './attempt.ts';
import { type Absent, ANSWER_MS } from './destinations.ts';

/** Also the delay before the first poll. If the other stores are healthy, the backup is published before then. */
const PAUSE_MS = 5_000;

/**
 * Never rejects.
 * @param over aborted when another store has the backup, or when no upload is left to wait for
 * @returns one result for each store, with the original error if the store did not recover in time
 */
export function uploadToReturned(
  absent: readonly Absent[],
  upload: (store: Store) => Promise<UploadResult>,
  { neededBytes, over, pauseMs = PAUSE_MS }: { readonly neededBytes: number; readonly over: AbortSignal; readonly pauseMs?: number },
): Promise<UploadResult>[] {
  return absent.map(async ({ store, error }): Promise<UploadResult> => {
    while (await pause(pauseMs, over)) {
      const signal = AbortSignal.any([over, AbortSignal.timeout(ANSWER_MS)]);
      const isBack = await store.check(neededBytes, { signal }).then(
        () => true,
        () => false,
      );
      if (isBack && !over.aborted) return await upload(store);
    }
    return { store: store.name, outcome: 'failed', error: errorDetails(error) };
  });
}

/** @returns false if the signal aborted before the time elapsed */
function pause(ms: number, over: AbortSignal): Promise<boolean> {
  return sleep(ms, true, { signal: over }).catch(() => false);
}
