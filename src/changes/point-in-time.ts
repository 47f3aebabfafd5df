/** Decides how a revision can be restored, and which revision corresponds to a time. Pure. */
import { chooseSegments, coverage, type RevisionRange } from './segments/segments.ts';

/** A backup that a restore can start from. */
export interface Base {
  readonly revision: bigint;
  /** The oldest revision that can be restored from the history in the backup alone. */
  readonly first: bigint;
}

/** At this time the cluster had at least this revision. */
export interface TimeMark {
  readonly timeMs: number;
  readonly revision: bigint;
}

export interface RestorePath<B, S> {
  readonly base: B;
  /** The segments that cover all revisions after the backup. Empty if the backup ends at the target revision. */
  readonly segments: readonly S[];
}

/**
 * Finds the newest backup up to this revision whose change log is complete. A later backup may have the revision in its
 * history, but it lacks the leases that have expired since.
 * @param bases of the same generation as the segments; later backups are preferred
 */
export function findRestorePath<B extends Base, S extends RevisionRange>(
  revision: bigint,
  bases: readonly B[],
  segments: readonly S[],
): RestorePath<B, S> | undefined {
  const before = bases.filter((base) => base.revision <= revision).toSorted((a, b) => Number(a.revision - b.revision));
  for (const base of before.toReversed()) {
    const chosen = chooseSegments(segments, base.revision, revision);
    if (chosen !== undefined) return { base, segments: chosen };
  }
  return undefined;
}

/** Returns the contiguous ranges of changes that continue a backup, each starting at the revision of its oldest backup. */
export function continuedRanges(bases: readonly Base[], segments: readonly RevisionRange[]): RevisionRange[] {
  return coverage(segments).flatMap(({ first, last }) => {
    const from = bases.map(({ revision }) => revision).filter((revision) => revision + 1n >= first && revision < last);
    return from.length === 0 ? [] : [{ first: from.reduce((a, b) => (a < b ? a : b)), last }];
  });
}

/** Returns all revisions that can be restored, from backups alone or with the change log. Revisions between two ranges are lost. */
export function restorableRanges(bases: readonly Base[], segments: readonly RevisionRange[]): RevisionRange[] {
  return coverage([...continuedRanges(bases, segments), ...bases.map(({ first, revision }) => ({ first, last: revision }))]);
}

/** Returns the nearest revisions that can be restored: one at or before `revision`, and one after it. */
export function nearestRestorable(
  ranges: readonly RevisionRange[],
  revision: bigint,
): { readonly before: bigint | undefined; readonly after: bigint | undefined } {
  const range = ranges.findLast(({ first }) => first <= revision);
  const before = range === undefined ? undefined : range.last < revision ? range.last : revision;
  const next = ranges.find(({ last }) => last > revision);
  return { before, after: next === undefined ? undefined : next.first > revision ? next.first : revision + 1n };
}

export interface TimeBracket {
  /** The last revision that certainly existed, and when it was first seen. */
  readonly before: TimeMark;
  /** The next revision that was seen. Revisions between the two may already have existed. */
  readonly after: TimeMark | undefined;
}

/** Finds the time marks around a time. Returns undefined if all marks are later. */
export function bracketTime(marks: readonly TimeMark[], timeMs: number): TimeBracket | undefined {
  let before: TimeMark | undefined;
  for (const mark of marks) if (mark.timeMs <= timeMs && (before === undefined || isBetter(mark, before))) before = mark;
  if (before === undefined) return undefined;
  let after: TimeMark | undefined;
  for (const mark of marks)
    if (mark.timeMs > timeMs && mark.revision > before.revision && (after === undefined || mark.timeMs < after.timeMs)) after = mark;
  return { before, after };
}

/** A later mark of the same revision adds nothing: the recorder writes one when it closes a file. */
function isBetter(mark: TimeMark, than: TimeMark): boolean {
  return mark.revision > than.revision || (mark.revision === than.revision && mark.timeMs < than.timeMs);
}

/**
 * Finds the last item that starts at or before a target. It needs few probes if the guess is good, which matters
 * because each probe can cost a store request.
 * @param begins true for the first items, and false from some item on
 * @returns -1 if there is none
 */
export async function searchFrom(guess: number, count: number, begins: (index: number) => Promise<boolean>): Promise<number> {
  let low = -1;
  let high = count;
  let at = Math.min(Math.max(guess, 0), count - 1);
  for (let step = 1; high - low > 1; step *= 2) {
    if (await begins(at)) {
      low = at;
      at = high === count ? at + step : (low + high) >> 1;
    } else {
      high = at;
      at = low === -1 ? at - step : (low + high) >> 1;
    }
    at = Math.min(Math.max(at, low + 1), high - 1);
  }
  return low;
}
