/**
 * Every removal checks here whether an operator or another process has changed something since the store was listed. A
 * removal deletes the manifest, then checks, and puts the manifest back if there is an objection. `hold` works in the
 * opposite order: it writes the hold, then checks for the manifest. So at least one of the two always detects the
 * other.
 */
import { WardenError } from '../../errors.ts';
import { backupPrefix, checksPrefix, parseKey } from '../../format/object-keys.ts';
import type { CallOptions, Store } from '../../store/types.ts';

export interface RemovalRequest extends CallOptions {
  readonly cluster: string;
  readonly id: string;
  /** All open stores of the cluster, because one store may have a hold that the others lack. */
  readonly stores: readonly Store[];
  /** The newer backup that makes this one redundant. Another process may be removing it concurrently. */
  readonly newer: string | undefined;
}

/**
 * @returns why the backup must stay on this store
 * @throws the error of a store that cannot be queried
 */
export async function checkRemoval(store: Store, { cluster, id, stores, newer, signal }: RemovalRequest): Promise<string | undefined> {
  const [held, newerExists] = await Promise.all([
    isHeld(stores, cluster, id, signal),
    newer === undefined || isPublished(store, cluster, newer, signal),
  ]);
  if (held) return 'held since this command started';
  return newerExists ? undefined : `${newer}, which is newer and verified, is no longer on ${store.name}`;
}

/**
 * A damaged copy may be replaced with an intact copy, even if the backup is held. But reading the intact copy took
 * time, and it may have been removed in the meantime.
 */
export async function checkReplacement(
  intactStore: Store,
  { cluster, id, signal }: Pick<RemovalRequest, 'cluster' | 'id' | 'signal'>,
): Promise<string | undefined> {
  return (await isPublished(intactStore, cluster, id, signal)) ? undefined : `${id} was removed from ${intactStore.name} in the meantime`;
}

export interface HoldFact {
  readonly store: Store;
  readonly key: string;
  readonly modified: Date;
  readonly timeMs: number;
  readonly kind: 'hold' | 'release';
}

/** Lists the holds and releases of a backup on all stores, oldest first. If the times are equal, the hold wins. */
export async function listHoldFacts(stores: readonly Store[], cluster: string, id: string, signal: AbortSignal): Promise<HoldFact[]> {
  const listed = stores.map(async (store) => {
    const facts: HoldFact[] = [];
    for await (const { key, modified } of store.list(checksPrefix(cluster, id), { signal })) {
      const parsed = parseKey(key);
      if (parsed?.type === 'check' && (parsed.kind === 'hold' || parsed.kind === 'release'))
        facts.push({ store, key, modified, timeMs: parsed.timeMs, kind: parsed.kind });
    }
    return facts;
  });
  const facts = (await Promise.all(listed)).flat();
  return facts.sort((a, b) => a.timeMs - b.timeMs || Number(a.kind === 'hold') - Number(b.kind === 'hold'));
}

export async function isHeld(stores: readonly Store[], cluster: string, id: string, signal: AbortSignal): Promise<boolean> {
  return (await listHoldFacts(stores, cluster, id, signal)).at(-1)?.kind === 'hold';
}

/** Whether the store has a manifest for this backup. */
export async function isPublished(store: Store, cluster: string, id: string, signal: AbortSignal): Promise<boolean> {
  for await (const { key } of store.list(backupPrefix(cluster, id), { signal })) if (parseKey(key)?.type === 'manifest') return true;
  return false;
}

/** Whether an object is missing only because the backup was removed while it was being read. */
export async function wasRemoved(
  error: Error,
  store: Store,
  { cluster, id }: Pick<RemovalRequest, 'cluster' | 'id'>,
  signal: AbortSignal,
): Promise<boolean> {
  if (!(error instanceof WardenError) || error.code !== 'object-missing') return false;
  try {
    return !(await isPublished(store, cluster, id, signal));
  } catch {
    signal.throwIfAborted();
    return false;
  }
}
