/** Finds the change log segments that a store lacks and another store has. Pure. */
import { mayBeCopied } from '../catalog/plain-data.ts';
import { expiryOn, hasExpired } from '../catalog/copies.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterChanges } from './cluster-changes.ts';
import { obsoleteSegments } from './retention.ts';
import { chooseSegments, coverage, isCovered, type StoredSegment } from './segments/segments.ts';

/** A segment usually reaches all stores within this time of the first one. */
const UPLOAD_SPREAD_MS = 60_000;

/** Returns the segments to copy to the store, oldest first. A damaged copy counts as absent. */
export function pendingSegmentsFor(catalog: Catalog, changes: ClusterChanges | undefined, store: string, nowMs: number): StoredSegment[] {
  if (changes?.recordedTo?.includes(store) !== true) return [];
  const damaged = new Set(changes.damaged?.filter(({ stores }) => stores.includes(store)).map(({ key }) => key));
  const generationIds = Map.groupBy(changes.segments, ({ generationId }) => generationId);

  const lacking = [...generationIds.values()].flatMap((segments) => {
    const own = coverage(segments.filter(({ stores }) => stores.includes(store)));
    // The recorder uploads in order, so only segments after the store's last one can be on their way.
    const isOnItsWay = ({ key, last, storedMs }: StoredSegment): boolean =>
      !damaged.has(key) && own.every((range) => range.last < last) && nowMs - storedMs < UPLOAD_SPREAD_MS;
    const allowed = segments.filter(({ encrypted }) => mayBeCopied(catalog, encrypted));
    return withoutOverlaps(allowed.filter((segment) => !isCovered(segment, own) && !isOnItsWay(segment)));
  });
  if (lacking.length === 0) return [];

  // Copying what retention removes would never end, for example while an object lock keeps it in another store.
  const backupStores = new Set(catalog.backups.flatMap(({ copies }) => copies.map((copy) => copy.store)));
  const obsolete = new Set(obsoleteSegments(catalog, [...backupStores], changes, nowMs));
  const expireAfterMs = expiryOn(catalog, store)?.changesMs;
  return lacking.filter((segment) => !obsolete.has(segment) && !hasExpired(segment.storedMs, expireAfterMs, nowMs));
}

/** One store may have joined the segments that another still has separately. */
function withoutOverlaps(segments: readonly StoredSegment[]): StoredSegment[] {
  return coverage(segments).flatMap(({ first, last }) => chooseSegments(segments, first - 1n, last) ?? []);
}
