/** Reads the change log in order, with the time of each change. */
import { saltOf } from '../catalog/history/fingerprints.ts';
import { type KeyValue, parseKeyValue } from '../mvcc/key-value.ts';
import { mainOf, parseRevision, type Revision, subOf } from '../mvcc/revision.ts';
import type { SegmentEntry } from './segments/frames.ts';
import type { TimeMark } from './point-in-time.ts';
import { readSegments, type ReadSegmentOptions } from './segments/read-segments.ts';
import { chooseSegments, coverage } from './segments/segments.ts';
import type { StoredSegment } from './segments/stored-segments.ts';
import { Tail } from './segments/tail.ts';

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
