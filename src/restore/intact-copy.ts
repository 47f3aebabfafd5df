/**
 * Finds a copy whose bytes match the signature. A plan takes members and addresses from the first pages of a backup,
 * which have no checksum of their own, so the entire copy is read before the plan trusts them.
 */
import { hashStored } from '../archive/decode.ts';
import type { Backup } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { asError, WardenError } from '../errors.ts';
import { dataKey } from '../format/object-keys.ts';
import { storesInOrder } from '../inspect/copies.ts';
import { command } from '../util/quote.ts';
import type { Store } from '../store/types.ts';

/**
 * @param from if `store` is set, only that store is read
 * @param note receives a message about each rejected copy
 * @returns the name of the store with the intact copy
 * @throws WardenError `verification-failed`, or the error of the last store
 */
export async function findIntactCopy(
  backup: Backup,
  from: { readonly stores: readonly Store[]; readonly store: string | undefined },
  { signal, progress }: Pick<JobContext, 'signal' | 'progress'>,
  note: (message: string) => void,
): Promise<string> {
  const { id, cluster, manifest } = backup;
  const { bytes: totalBytes, sha256, encryption } = manifest.stored;
  const key = dataKey(cluster, id, encryption);
  let failure = new WardenError('nothing-found', `no readable store has a complete copy of ${id}`, {
    hint: `\`${command('etcd-warden', 'show', id)}\` lists its copies`,
  });
  for (const store of storesInOrder(backup, from)) {
    const message = `verifying ${id} on ${store.name} against its signature`;
    const onProgress = (bytes: number): void => progress({ step: 'read', message, bytes, totalBytes, subject: store.name });
    try {
      const { storedSha256 } = await hashStored(store, key, { signal, onProgress });
      if (storedSha256 === sha256) return store.name;
      failure = new WardenError('verification-failed', `${key} on ${store.name} has SHA-256 ${storedSha256}, but ${sha256} was signed`);
    } catch (thrown) {
      signal.throwIfAborted();
      const error = asError(thrown);
      failure = error instanceof WardenError ? error : new WardenError('failed', error.message, { cause: error });
    }
    note(`the copy on ${store.name} is not used: ${failure.message}`);
  }
  throw failure;
}
