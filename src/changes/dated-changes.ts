/** Reads the change log in order, with the time of each change. */
import { saltOf } from '../catalog/history/fingerprints.ts';
import { type KeyValue, parseKeyValue } from '../mvcc/key-value.ts';
import { mainOf, parseRevision, type Revision, subOf } from '../mvcc/revision.ts';
import type { TimeMark } from './point-in-time.ts';
import { type SegmentEntry, Tail } from './segments/frames.ts';
import { type ReadSegmentOptions, readSegments } from './segments/read-segments.ts';
import { chooseSegments, coverage, type StoredSegment } from './segments/segments.ts';

export interface Dated<Kept> {
  readonly kept: Kept;
  /** The change had happened by this mark. Undefined within a very large transaction. */
  readonly by: TimeMark | undefined;
  /** The change happened after this mark. Undefined at the start of a contiguous range. */
  readonly after: TimeMark | undefined;
}

/** A time mark follows the changes of one watch response, which can include every key of a large deletion. */
const MAX_UNDATED_CHANGES = 20_000;

/**
 * @param segments of one generation. When a contiguous range of revisions ends, reading continues with the next range
 * @param keep is called once per change, with views, and returns the part to keep
 * @param onGap is called with the last revision before a gap and the first one after it. If they are adjacent, a
 *   different history follows
 */
export async function* readDatedChanges<Kept>(
  segments: readonly StoredSegment[],
  options: ReadSegmentOptions,
  keep: (revision: Revision, record: KeyValue) => Kept | undefined,
  onGap?: (last: bigint, next: bigint, reason?: 'other-history') => void,
): AsyncGenerator<Dated<Kept>> {
  let before: bigint | undefined;
  for (const { first, last } of coverage(segments)) {
    if (before !== undefined) onGap?.(before, first);
    before = last;
    yield* withTimeMarks(readSegments(chooseSegments(segments, first - 1n, last) ?? [], options), keep, (revision) =>
      onGap?.(revision, revision + 1n, 'other-history'),
    );
  }
}

async function* withTimeMarks<Kept>(
  entries: AsyncIterable<SegmentEntry>,
  keep: (revision: Revision, record: KeyValue) => Kept | undefined,
  onOtherHistory: (after: bigint) => void,
): AsyncGenerator<Dated<Kept>> {
  let salt = '';
  let tail = new Tail(salt);
  let waiting: Kept[] = [];
  let after: TimeMark | undefined;
  let last: Buffer = Buffer.alloc(0);
  for await (const entry of entries) {
    if (entry.kind === 'header' && saltOf(entry.header) !== salt) tail = new Tail((salt = saltOf(entry.header)));
    // An older change log may continue after the cluster was rolled back to an earlier state.
    if (entry.kind === 'earlier' && tail.contradictsAny(entry.records)) {
      onOtherHistory(mainOf(last));
      tail = new Tail(salt);
    }
    if (entry.kind === 'record') {
      // Segments can overlap.
      if (Buffer.compare(entry.key, last) <= 0) {
        if (subOf(entry.key) !== 0n || !tail.contradicts({ main: mainOf(entry.key), key: entry.key, value: entry.value })) continue;
        onOtherHistory(mainOf(last));
        tail = new Tail(salt);
        continue;
      }
      last = Buffer.from(entry.key);
      const revision = parseRevision(last);
      if (revision?.sub === 0n) tail.add([{ main: revision.main, key: last, value: Buffer.from(entry.value) }]);
      const kept = revision && keep(revision, parseKeyValue(entry.value));
      if (kept !== undefined) waiting.push(kept);
    }
    if (entry.kind !== 'time' && waiting.length < MAX_UNDATED_CHANGES) continue;
    const by = entry.kind === 'time' ? entry : undefined;
    for (const kept of waiting) yield { kept, by, after };
    waiting = [];
    after = by ?? after;
  }
  for (const kept of waiting) yield { kept, by: undefined, after };
}

// Reads the change log of a cluster from a given time, even if the cluster has been restored or replaced since.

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
