/** Puts back the manifest of a held backup if a removal was killed after deleting the manifest. */
import { WardenError } from '../../errors.ts';
import { decodeCheck, FACT_MAX_BYTES } from '../../format/facts.ts';
import { dataKey, manifestKey } from '../../format/object-keys.ts';
import { unpackManifest } from '../../format/packed-manifest.ts';
import type { Store } from '../../store/types.ts';
import { listHoldFacts, isPublished, type RemovalRequest } from './removal-guard.ts';

/**
 * A removal that read the holds just before a new hold was written deletes the data within this time. Data that remains
 * after that is safe.
 */
const MAX_REMOVAL_DURATION_MS = 10 * 60_000;

/** @returns whether the backup is listed again */
export async function recoverHeldManifest(store: Store, { cluster, id, stores, signal }: RemovalRequest, now: Date): Promise<boolean> {
  const facts = await listHoldFacts(stores, cluster, id, signal);
  if (facts.at(-1)?.kind !== 'hold' || (await isPublished(store, cluster, id, signal))) return false;
  // A time in the future comes from a wrong clock, not from a removal in progress.
  const isOver = (modified: Date): boolean => Math.abs(now.getTime() - modified.getTime()) > MAX_REMOVAL_DURATION_MS;
  for (const fact of facts.filter(({ kind, modified }) => kind === 'hold' && isOver(modified)).reverse()) {
    try {
      const check = decodeCheck(await fact.store.get(fact.key, { signal, maxLength: FACT_MAX_BYTES }), fact.key);
      if (check.manifest === undefined) continue;
      const { manifest, bytes } = unpackManifest(check.manifest);
      const data = await store.head(dataKey(cluster, id, manifest.stored.encryption), { signal });
      if (manifest.id !== id || manifest.cluster !== cluster || data?.size !== manifest.stored.bytes) continue;
      await store.put(manifestKey(cluster, id, manifest.revision), bytes, { signal });
      return true;
    } catch (error) {
      signal.throwIfAborted();
      // The hold may be damaged or manually written. Another hold may be usable.
      if (!(error instanceof WardenError)) throw error;
    }
  }
  return false;
}
