/** Lists the change log of a cluster across all stores. */
import { asError } from '../../errors.ts';
import type { Store } from '../../store/types.ts';
import { listSegments, type Segment } from './segments.ts';

/** A segment and the stores that hold it, in configuration order. */
export interface StoredSegment extends Segment {
  readonly stores: readonly string[];
}

export interface StoredChanges {
  readonly segments: readonly StoredSegment[];
  /** These stores may hold more segments. */
  readonly unreachable: readonly { readonly store: string; readonly error: Error }[];
}

/** @throws only when the signal aborts */
export async function readStoredChanges(stores: readonly Store[], cluster: string, signal: AbortSignal): Promise<StoredChanges> {
  const found = new Map<string, StoredSegment>();
  const unreachable: { store: string; error: Error }[] = [];
  const lists = await Promise.all(stores.map((store) => listSegments(store, cluster, { signal }).catch(asError)));
  signal.throwIfAborted();
  for (const [index, list] of lists.entries()) {
    const store = stores[index]!.name;
    if (list instanceof Error) unreachable.push({ store, error: list });
    else for (const segment of list) found.set(segment.key, { ...segment, stores: [...(found.get(segment.key)?.stores ?? []), store] });
  }
  return { segments: [...found.values()].toSorted((a, b) => (a.key < b.key ? -1 : 1)), unreachable };
}
