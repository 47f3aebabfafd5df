/** Reads the change log of a cluster from a given time, even if the cluster has been restored or replaced since. */
import type { KeyValue } from '../mvcc/key-value.ts';
import type { Revision } from '../mvcc/revision.ts';
import { type Dated, readDatedChanges } from './dated-changes.ts';
import type { ReadSegmentOptions } from './segments/read-segments.ts';
import type { StoredSegment } from './segments/stored-segments.ts';

/** Allows for clock skew between stores and hosts. */
const CLOCK_SKEW_MS = 10 * 60_000;

export interface Gap {
  /** The revisions on both sides of the gap. */
  readonly after: bigint;
  readonly before: bigint;
  readonly reason: 'not-recorded' | 'other-history';
}

export interface ChangesSinceOptions {
  /** The generations of the cluster, oldest first. */
  readonly generationIds: readonly string[];
  /** Undefined: all changes. */
  readonly sinceMs: number | undefined;
}

/** @param keep as in `readDatedChanges`; it is also called for some changes before the given time */
export async function* readChangesSince<Kept>(
  segments: readonly StoredSegment[],
  { generationIds, sinceMs }: ChangesSinceOptions,
  readOptions: ReadSegmentOptions,
  keep: (revision: Revision, record: KeyValue) => Kept | undefined,
  onGap: (gap: Gap) => void,
): AsyncGenerator<Dated<Kept>> {
  let last: bigint | undefined;
  for (const own of inOrder(segments, generationIds, sinceMs)) {
    if (last !== undefined) onGap({ after: last, before: own[0]!.first, reason: 'other-history' });
    const found = readDatedChanges(own, readOptions, keep, (after, before, reason) =>
      onGap({ after, before, reason: reason ?? 'not-recorded' }),
    );
    for await (const each of found) if (sinceMs === undefined || each.by === undefined || each.by.timeMs >= sinceMs) yield each;
    last = own.reduce((most, segment) => (segment.last > most ? segment.last : most), 0n);
  }
}

/** Groups the segments by history, oldest history first. A segment is stored after its last change. */
function inOrder(segments: readonly StoredSegment[], generationIds: readonly string[], sinceMs: number | undefined): StoredSegment[][] {
  const wanted = segments.filter(({ storedMs }) => sinceMs === undefined || storedMs >= sinceMs - CLOCK_SKEW_MS);
  const position = (generationId: string): number =>
    generationIds.includes(generationId) ? generationIds.indexOf(generationId) : generationIds.length;
  return [...Map.groupBy(wanted, ({ generationId }) => generationId)]
    .toSorted(([a], [b]) => position(a) - position(b))
    .map(([, own]) => own);
}
