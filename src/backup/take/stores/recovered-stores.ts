/**
 * Uploads a backup to stores that were unavailable when it started and have recovered, as long as no other store has
 * it. The other stores may hang for minutes.
 */
import { errorDetails } from '../../../errors.ts';
import type { Store } from '../../../store/types.ts';
import type { UploadResult } from './uploads.ts';
import { type RecoveryOptions, type UnavailableStore, waitUntilRecovered } from './destinations.ts';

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
