/** Removes what a failed backup has uploaded. A sweep waits for a newer backup, so repeated failures would fill the store. */
import { isPublished } from '../../../catalog/removal/remove.ts';
import { asError } from '../../../errors.ts';
import { filesKey } from '../../../format/object-keys.ts';
import type { Store } from '../../../store/types.ts';
import type { Logger } from '../../../telemetry/logger.ts';
import { raceTimeout } from '../../../util/timeouts.ts';

/** The backup may have failed because the process must stop, or because a store hangs. */
const DISCARD_TIMEOUT_MS = 3_000;

interface FailedBackup {
  readonly cluster: string;
  /** This run has chosen the ID, so its objects have no other owner. */
  readonly id: string;
  /** The key of the data object. */
  readonly key: string;
}

/** Call this only after the uploads have ended, and if no manifest can still arrive in any store. Never rejects. */
export async function discardUploads(stores: readonly Store[], backup: FailedBackup, logger: Logger): Promise<void> {
  const discarding = stores.map(async (store) => {
    try {
      await raceTimeout(DISCARD_TIMEOUT_MS, undefined, (signal) => discardFrom(store, backup, signal));
    } catch (error) {
      logger.info({ store: store.name, id: backup.id, error: asError(error) }, 'any data of the failed backup stays until a later sweep');
    }
  });
  await Promise.all(discarding);
}

async function discardFrom(store: Store, { cluster, id, key }: FailedBackup, signal: AbortSignal): Promise<void> {
  if (await isPublished(store, cluster, id, signal)) return;
  for (const uploaded of [key, filesKey(cluster, id)]) {
    // In a versioned bucket, deleting an absent object would leave a delete marker.
    const object = await store.head(uploaded, { signal });
    if (object !== undefined) await store.delete(uploaded, { signal });
  }
}
