/** Finds the writes that a recorder has caught up on. It dates them at its return, so any of them may be older than a time before that. */
import type { TimeMark } from '../../changes/point-in-time.ts';
import { type ReadSegmentOptions, readSegments } from '../../changes/segments/read-segments.ts';
import { chooseSegments, type StoredSegment } from '../../changes/segments/segments.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { mainOf } from '../../mvcc/revision.ts';

/** A watch that lags under load also gets several revisions at once, but soon after the previous ones. */
const MAX_LAG_MS = 1_000;

export interface AbsenceSearch {
  readonly timeMs: number;
  /** The newest revision that is known to have existed at that time, and when it was last seen. */
  readonly before: TimeMark;
  /** Later revisions are not stored, or are known to be newer than that time. */
  readonly last: bigint;
  readonly isOwnKey: (key: Buffer) => boolean;
}

/** The changes up to one time mark. */
interface Batch {
  readonly mark: TimeMark;
  readonly hasClientWrites: boolean;
  /** Set if the recorder has noted that it received them late. */
  readonly awaySinceMs: number | undefined;
}

/** @returns the end of the absence; undefined if no write of a client may be older than the time */
export async function findAbsence(
  segments: readonly StoredSegment[],
  search: AbsenceSearch,
  options: ReadSegmentOptions,
): Promise<TimeMark | undefined> {
  const { timeMs, before, last } = search;
  let end = before;
  let hasClientWrites = false;
  for await (const batch of readBatches(segments, search, options)) {
    const { mark, awaySinceMs } = batch;
    if (mark.revision <= end.revision) continue;
    // etcd sends a live watch one revision at a time. That shows an absence in segments without an entry for it, too.
    const isBacklog = mark.revision > end.revision + 1n && mark.timeMs - before.timeMs > MAX_LAG_MS;
    const mayBeOlder = awaySinceMs === undefined ? isBacklog : awaySinceMs < timeMs;
    if (!mayBeOlder) break;
    hasClientWrites ||= batch.hasClientWrites;
    end = mark;
    if (end.revision >= last) break;
  }
  return hasClientWrites ? { timeMs: end.timeMs, revision: end.revision < last ? end.revision : last } : undefined;
}

async function* readBatches(
  segments: readonly StoredSegment[],
  { before, last, isOwnKey }: AbsenceSearch,
  options: ReadSegmentOptions,
): AsyncGenerator<Batch> {
  // No data of these segments is restored, so they need no signature.
  const unverified = { ...options, trust: undefined, note: undefined };
  let hasClientWrites = false;
  let awaySinceMs: number | undefined;
  // The first batch usually decides, so nothing is fetched ahead.
  for (const segment of chooseSegments(segments, before.revision, last) ?? []) {
    for await (const entry of readSegments([segment], unverified)) {
      if (entry.kind === 'absence') awaySinceMs = entry.sinceMs;
      if (entry.kind === 'record' && !hasClientWrites) {
        const revision = mainOf(entry.key);
        hasClientWrites = revision > before.revision && revision <= last && !isOwnKey(parseKeyValue(entry.value).key);
      }
      if (entry.kind !== 'time') continue;
      yield { mark: entry, hasClientWrites, awaySinceMs };
      hasClientWrites = false;
      awaySinceMs = undefined;
    }
  }
}
