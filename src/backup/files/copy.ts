/** Copies the files that were stored with a backup. */
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { filesKey } from '../../format/object-keys.ts';
import type { Store } from '../../store/types.ts';
import { readStoredFiles } from '../../verify/stored-files.ts';

/** Whether this store lacks files that it should have and that another store has. */
export function lacksFiles({ copies }: Backup, store: string): boolean {
  return copies.some((copy) => copy.store === store && copy.files === 'missing') && copies.some(({ files }) => files === 'present');
}

/**
 * Does nothing if the files are meant for other stores only, or if no store has them.
 * @returns the number of copied bytes
 * @throws WardenError when a store has them, but they could not be copied
 */
export async function copyFiles(
  { manifest, copies }: Backup,
  stores: readonly Store[],
  to: Store,
  { signal }: JobContext,
): Promise<number> {
  const { files, cluster, id } = manifest;
  const isKnownUnusable = copies.some((copy) => copy.store === to.name && copy.files === 'missing');
  const isMeantForOthers = files?.stores?.includes(to.name) === false && !isKnownUnusable;
  if (files === undefined || isMeantForOthers) return 0;
  const key = filesKey(cluster, id);
  const sources = stores.filter(({ name }) => name !== to.name && copies.some((copy) => copy.store === name && copy.files === 'present'));
  let lastError: Error | undefined;
  for (const from of sources) {
    try {
      const body = await readStoredFiles(manifest, files, from, signal);
      const present = await to.head(key, { signal });
      if (present?.size === body.length && !isKnownUnusable) return 0;
      if (present !== undefined) await to.delete(key, { signal });
      await to.put(key, body, { signal });
      return body.length;
    } catch (error) {
      signal.throwIfAborted();
      lastError = asError(error);
    }
  }
  if (lastError !== undefined) throw lastError;
  return 0;
}
