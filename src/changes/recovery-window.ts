/**
 * The recovery window: the points in time that backups and the change log can restore, and the gaps between them. It is
 * computed from the names of stored objects, so every host that can list the stores gets the same result.
 */
import { backupsFor } from '../catalog/choice.ts';
import { type Backup, type Catalog, isImported } from '../catalog/types.ts';
import { compareBigints, maximum, partitionPoint } from '../util/values.ts';
import { coverage, type RevisionRange, type Segment } from './segments/segments.ts';

export interface TimedRevision {
  readonly generationId: string;
  readonly revision: bigint;
  /** The cluster had reached this revision by this time, in milliseconds since the epoch. */
  readonly timeMs: number;
}

/**
 * `other-history`: the cluster was restored or replaced. `compacted`: etcd had compacted the changes
 * before a backup included them, and the change log lacks them: they were not recorded, or their segments are lost.
 */
export type GapReason = 'other-history' | 'compacted';

/** Nothing between these two points in time can be restored. */
export interface RecoveryGap {
  readonly after: TimedRevision;
  readonly before: TimedRevision;
  readonly reason: GapReason;
}

/** A part of the window that needs `--accept-unsigned`, or another store. */
export interface WindowLimit {
  readonly reason: 'unsigned' | 'store';
  readonly store?: string;
  readonly fromMs: number;
  /** Undefined if it extends to the end of the window. */
  readonly untilMs: number | undefined;
  readonly message: string;
}

export interface RecoveryWindow {
  readonly first: TimedRevision;
  readonly last: TimedRevision;
  /** Oldest first. */
  readonly gaps: readonly RecoveryGap[];
  /** Set by `promisedWindow`. */
  readonly limits?: readonly WindowLimit[];
}

type Listed = Pick<Catalog, 'backups' | 'generations'>;
type ListedSegment = Pick<Segment, 'generationId' | 'first' | 'last' | 'storedMs'>;

/** Returns undefined if no part of the change log is usable. */
export function recoveryWindow({ backups, generations }: Listed, segments: readonly ListedSegment[]): RecoveryWindow | undefined {
  const backupsOf = Map.groupBy(backupsFor('point-in-time', backups), ({ generationId }) => generationId);
  const segmentsOf = Map.groupBy(segments, ({ generationId }) => generationId);
  const all = generations.flatMap(({ id }) => restorableRangesOf(id, backupsOf.get(id) ?? [], segmentsOf.get(id) ?? []));
  // Old backups that the retention rules keep are isolated points in time before the window.
  const begin = all.findIndex(({ recorded }) => recorded);
  const end = all.findLastIndex(({ recorded }) => recorded) + 1;
  // Recording restarts with a backup. If a second backup follows without the changes in between, recording has stopped.
  const ranges = all.slice(begin, all.length === end + 1 ? end + 1 : end);
  const [first] = ranges;
  if (first?.recorded !== true) return undefined;
  return {
    first: first.dated,
    last: ranges.at(-1)!.last,
    gaps: ranges.slice(1).map((next, index): RecoveryGap => {
      const { last: after } = ranges[index]!;
      // In a different history, only the oldest backup has a known time.
      return after.generationId === next.first.generationId
        ? { after, before: next.first, reason: 'compacted' }
        : { after, before: next.dated, reason: 'other-history' };
    }),
  };
}

/** A range in which every point from `first` to `last` can be restored. */
interface RestorableRange {
  readonly first: TimedRevision;
  /** The oldest backup. Revisions before it are in its history, but their times are not known. */
  readonly dated: TimedRevision;
  readonly last: TimedRevision;
  readonly recorded: boolean;
}

function restorableRangesOf(generationId: string, backups: readonly Backup[], segments: readonly ListedSegment[]): RestorableRange[] {
  const bases = backupsFor('restore', backups).map(({ manifest }) => ({
    revision: BigInt(manifest.revision),
    first: firstRevision(manifest),
  }));
  const covered = coverage(segments);
  const reaches = bases.map(({ revision, first }) => {
    const last = covered.find((span) => span.first <= revision + 1n && span.last > revision)?.last;
    return { first, last: last ?? revision, revision, recorded: last !== undefined };
  });
  const clock = revisionClock(backupsFor('reference', backups), segments);
  // An idle cluster had its revision long before the backup, but `--at` needs a backup from before its time.
  const oldestBackupMs = backups.find(({ doubt }) => doubt === undefined)?.timeMs ?? 0;
  return coverage(reaches).map((range: RevisionRange) => {
    const inside = reaches.filter(({ revision }) => revision >= range.first && revision <= range.last);
    const oldest = inside.reduce((least, { revision }) => (revision < least ? revision : least), range.last);
    const point = (revision: bigint, timeMs: number): TimedRevision => ({ generationId, revision, timeMs });
    return {
      first: point(range.first, clock.reachedMs(range.first)),
      dated: point(oldest, Math.max(clock.reachedMs(oldest), oldestBackupMs)),
      last: point(range.last, clock.lastMs(range.last)),
      recorded: inside.some(({ recorded }) => recorded),
    };
  });
}

/** Returns the first revision in the backup's own history. etcd still has the state at the compacted revision itself. */
export function firstRevision({ compactRevision }: Pick<Backup['manifest'], 'compactRevision'>): bigint {
  const first = BigInt(compactRevision);
  return first > 1n ? first : 1n;
}

export interface RevisionClock {
  /** Returns the latest time by which the cluster had reached this revision. */
  reachedMs(revision: bigint): number;
  /** Like `reachedMs`, or the last time at which this revision was still the newest. */
  lastMs(revision: bigint): number;
  /** The newest revision that had certainly been reached at this time; undefined if none is known. */
  at(timeMs: number): bigint | undefined;
}

/**
 * @param revision the restored revision
 * @returns the last time at which the cluster is known to have had this data, in ms since the epoch
 */
export function dataTimeMs(backup: Backup, revision: bigint, { backups }: Catalog, segments: readonly Segment[]): number {
  const { generationId } = backup;
  if (isImported(backup) || revision === BigInt(backup.manifest.revision)) return backup.asOfMs;
  return revisionClock(
    backups.filter((backup) => backup.generationId === generationId),
    segments.filter((segment) => segment.generationId === generationId),
  ).reachedMs(revision);
}

/** @param backups of one generation, as are `segments` */
export function revisionClock(
  backups: readonly Pick<Backup, 'manifest' | 'timeMs' | 'doubt'>[],
  segments: readonly Pick<Segment, 'last' | 'storedMs'>[],
): RevisionClock {
  const seen = backups.flatMap(({ manifest, doubt }) =>
    (doubt === undefined ? manifest.marks : []).map(({ time, revision }) => ({ timeMs: Date.parse(time), revision: BigInt(revision) })),
  );
  // A segment is stored after its last change: seconds later, or hours later if it was joined.
  const known = [...seen, ...segments.map(({ last, storedMs }) => ({ timeMs: storedMs, revision: last }))].toSorted(
    (a, b) => compareBigints(a.revision, b.revision) || a.timeMs - b.timeMs,
  );
  /** For each mark, the earliest time among it and all following marks. */
  const earliest: number[] = [];
  for (let index = known.length - 1, least = Infinity; index >= 0; index -= 1)
    earliest[index] = least = Math.min(least, known[index]!.timeMs);
  function reachedMs(revision: bigint): number {
    const index = partitionPoint(known.length, (at) => known[at]!.revision < revision);
    return earliest[index] ?? maximum([0, ...backups.map(({ timeMs }) => timeMs)]);
  }
  return {
    reachedMs,
    lastMs: (revision) => maximum([reachedMs(revision), ...seen.filter((mark) => mark.revision === revision).map(({ timeMs }) => timeMs)]),
    at: (timeMs) => known.findLast((mark) => mark.timeMs <= timeMs)?.revision,
  };
}

/** Converts revisions to strings, for JSON output and job results. */
export function windowJson({ first, last, gaps, limits = [] }: RecoveryWindow) {
  return {
    first: recoveryPointJson(first),
    last: recoveryPointJson(last),
    gaps: gaps.map(({ after, before, reason }) => ({ after: recoveryPointJson(after), before: recoveryPointJson(before), reason })),
    ...(limits.length > 0 && { limits: limits.map(limitJson) }),
  };
}

export type RecoveryWindowJson = ReturnType<typeof windowJson>;

function limitJson({ reason, store, fromMs, untilMs, message }: WindowLimit) {
  const until = untilMs === undefined ? null : new Date(untilMs).toISOString();
  return { reason, store: store ?? null, from: new Date(fromMs).toISOString(), until, message };
}

function recoveryPointJson({ generationId, revision, timeMs }: TimedRevision) {
  return { time: new Date(timeMs).toISOString(), revision: String(revision), lineage: generationId };
}
