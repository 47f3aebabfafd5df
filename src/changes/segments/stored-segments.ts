/** Lists the change log of a cluster across all stores. */
import { asError } from '../../errors.ts';
import type { Store } from '../../store/types.ts';
import { coverage, isCovered, listSegments, type Segment } from './segments.ts';

/** A segment and the stores that hold it, in configuration order. */
export interface StoredSegment extends Segment {
  readonly stores: readonly string[];
}

export interface StoredChanges {
  /** The copies that are not known to be damaged. */
  readonly segments: readonly StoredSegment[];
  /** The copies that a verification has marked as damaged. Absent if there are none. */
  readonly damaged?: readonly StoredSegment[];
  /** These stores may hold more segments. */
  readonly unreachable: readonly { readonly store: string; readonly error: Error }[];
}

/** @throws only when the signal aborts */
export async function readStoredChanges(stores: readonly Store[], cluster: string, signal: AbortSignal): Promise<StoredChanges> {
  const usable = new Map<string, StoredSegment>();
  const damaged = new Map<string, StoredSegment>();
  const unreachable: { store: string; error: Error }[] = [];
  const listings = await Promise.all(
    stores.map(async (store) => ({ store: store.name, list: await listSegments(store, cluster, { signal }).catch(asError) })),
  );
  signal.throwIfAborted();
  for (const { store, list } of listings) {
    if (list instanceof Error) unreachable.push({ store, error: list });
    else for (const segment of list) addCopy(segment.damaged === true ? damaged : usable, segment, store);
  }
  return { segments: sortedByKey(usable), ...(damaged.size > 0 && { damaged: sortedByKey(damaged) }), unreachable };
}

function addCopy(found: Map<string, StoredSegment>, segment: Segment, store: string): void {
  const earlier = found.get(segment.key)?.stores ?? [];
  found.set(segment.key, { ...segment, stores: [...earlier, store] });
}

function sortedByKey(found: ReadonlyMap<string, StoredSegment>): StoredSegment[] {
  return [...found.values()].toSorted((a, b) => (a.key < b.key ? -1 : 1));
}

/** Returns the damaged segments whose changes no usable segment has. */
export function lostSegments({ segments, damaged = [] }: Pick<StoredChanges, 'segments' | 'damaged'>): StoredSegment[] {
  return [...Map.groupBy(damaged, ({ generationId }) => generationId)].flatMap(([generationId, own]) => {
    const usable = coverage(segments.filter((segment) => segment.generationId === generationId));
    return own.filter((segment) => !isCovered(segment, usable));
  });
}

/** Describes the lost segments for an operator, one line for each contiguous range. */
export function lostSegmentNotes(changes: Pick<StoredChanges, 'segments' | 'damaged'>): string[] {
  return coverage(lostSegments(changes)).map(
    ({ first, last }) =>
      `the change log for revisions ${first} to ${last} is damaged and not used; if you have replaced its segments, run \`etcd-warden verify\``,
  );
}
