/** For a backup in an archive storage class, finds the newest backup that can be read without waiting. */
import { hasCompleteCopy } from '../catalog/copies.ts';
import type { Backup } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { dataKey } from '../format/object-keys.ts';
import type { Store } from '../store/types.ts';

/** Each backup that is probed costs a request. */
const MAX_PROBED_BACKUPS = 100;

/**
 * @param older newest first
 * @returns the same error with the ID of a readable backup in its hint, or unchanged if none is readable
 */
export async function suggestReadableBackup(
  error: WardenError,
  older: readonly Backup[],
  stores: readonly Store[],
  signal: AbortSignal,
): Promise<WardenError> {
  for (const { id, manifest, ...backup } of older.slice(0, MAX_PROBED_BACKUPS)) {
    const holders = stores.filter(({ name }) => hasCompleteCopy({ ...backup, id, manifest }, name));
    const key = dataKey(backup.cluster, id, manifest.stored.encryption);
    for (const store of holders) {
      if (!(await isReadable(store, key, signal))) continue;
      const hint = `the newest backup that can be read now is ${id} from ${manifest.time} (revision ${manifest.revision}), on ${store.name}: specify that backup instead`;
      return new WardenError(error.code, error.message, {
        hint: `${hint}${error.hint === undefined ? '' : `. Otherwise: ${error.hint}`}`,
        cause: error,
      });
    }
  }
  return error;
}

async function isReadable(store: Store, key: string, signal: AbortSignal): Promise<boolean> {
  try {
    await store.get(key, { range: { offset: 0, length: 1 }, signal });
    return true;
  } catch {
    signal.throwIfAborted();
    return false;
  }
}
