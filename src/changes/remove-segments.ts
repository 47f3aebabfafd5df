/** Removes change log segments from the stores, oldest first. */
import type { Clearance } from '../catalog/removal/clearance.ts';
import { asError } from '../errors.ts';
import { removalFailureText, requirePermission } from '../store/append-only.ts';
import type { CallOptions, Store } from '../store/types.ts';
import { damageMarkKey, type StoredSegment } from './segments/segments.ts';

/** The outcome, for one store, of removing the segments that the recovery window no longer needs. */
export interface ChangesLine {
  readonly store: string;
  /** `locked`: the store denies the removal for now. */
  readonly outcome: 'would-remove' | 'removed' | 'locked' | 'failed';
  /** Objects that were removed, or would be. */
  readonly segments: number;
  readonly bytes: number;
  readonly detail?: string;
}

/** Shortening the window can make very many segments obsolete. The next run removes the rest. */
const MAX_REMOVALS_PER_RUN = 10_000;
const CONCURRENT_DELETES = 4;

export async function removeSegments(
  segments: readonly StoredSegment[],
  stores: readonly Store[],
  { signal, dryRun, clearance }: CallOptions & { readonly dryRun: boolean; readonly clearance: Clearance },
): Promise<ChangesLine[]> {
  const own = segments.filter(({ generationId }) => clearance.coversChangeLog(generationId));
  const lines = stores.map(async (store): Promise<ChangesLine | undefined> => {
    const here = own.filter(({ stores: names }) => names.includes(store.name));
    if (here.length === 0 || store.isAppendOnly === true) return undefined;
    if (dryRun) return { store: store.name, outcome: 'would-remove', ...sizeOf(here) };
    return removeFrom(store, here.slice(0, MAX_REMOVALS_PER_RUN), signal);
  });
  return (await Promise.all(lines)).filter((line) => line !== undefined);
}

async function removeFrom(store: Store, segments: readonly StoredSegment[], signal: AbortSignal): Promise<ChangesLine> {
  const removed: StoredSegment[] = [];
  const waiting = segments.values();
  let stopped: Pick<ChangesLine, 'outcome' | 'detail'> | undefined;
  async function work(): Promise<void> {
    for (const segment of waiting) {
      // Locks expire in the order in which objects were stored, so the following objects are locked too.
      if (stopped !== undefined) return;
      try {
        const result = await store.delete(segment.key, { signal });
        if (result.outcome === 'kept') {
          requirePermission([result]);
          stopped = { outcome: 'locked', detail: keptText(result) };
        } else {
          if (segment.damaged === true) await store.delete(damageMarkKey(segment), { signal });
          removed.push(segment);
        }
      } catch (error) {
        signal.throwIfAborted();
        stopped = { outcome: 'failed', detail: removalFailureText(asError(error)) };
      }
    }
  }
  await Promise.all(Array.from({ length: CONCURRENT_DELETES }, work));
  return { store: store.name, outcome: 'removed', ...sizeOf(removed), ...stopped };
}

function keptText({ until, reason }: { readonly until: Date | undefined; readonly reason: string }): string {
  return `the store keeps them${until === undefined ? '' : ` until ${until.toISOString()}`}: ${reason}`;
}

function sizeOf(segments: readonly StoredSegment[]): Pick<ChangesLine, 'segments' | 'bytes'> {
  return { segments: segments.length, bytes: segments.reduce((sum, { bytes }) => sum + bytes, 0) };
}
