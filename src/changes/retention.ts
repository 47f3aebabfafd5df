/**
 * Retention for the change log. A backup is kept as long as a point in the recovery window needs it, and segments are
 * removed when no such point does.
 */
import { backupsFor, isRestorableFrom } from '../catalog/choice.ts';
import { isIdentifiedAs } from '../catalog/generations/owner.ts';
import type { Catalog } from '../catalog/types.ts';
import { type BaseBackup, neededBases, periodStart } from '../retention/base-backups.ts';
import { coverage, type RevisionRange, type Segment } from './segments/segments.ts';
import { firstRevision, revisionClock } from './recovery-window.ts';
import { contestedIdsOf } from '../catalog/generations/successions.ts';
import { foreignBackups } from '../catalog/generations/foreign.ts';

type ListedSegment = Pick<Segment, 'key' | 'generationId' | 'first' | 'last' | 'storedMs'> & { readonly stores?: readonly string[] };

export interface KeptChanges<S extends ListedSegment = ListedSegment> {
  readonly segments: readonly S[];
  /** The copies that a verification has marked as damaged. They are not in `segments`. */
  readonly damaged?: readonly S[];
  /** How far back point-in-time recovery reaches. Undefined: as far as the change log goes. */
  readonly keepMs: number | undefined;
  /** The stores of the change log, if none of them could be listed. */
  readonly unknownOn?: readonly string[];
  /** The listed stores that hold both backups and the change log. */
  readonly holders?: readonly string[];
  /** The stores that get only the backups that their change log needs. */
  readonly baseStores?: readonly string[];
}

/** Allows for clock skew between stores and hosts. */
const CLOCK_SKEW_MS = 10 * 60_000;
/** A missing segment may still be waiting in the directory of the daemon that recorded it. */
const LATE_UPLOAD_MS = 24 * 60 * 60_000;
/** A change log that was not listed needs at least the bases of one without gaps. */
const ALL_REVISIONS = { first: 0n, last: 2n ** 63n };

/**
 * Returns the backups in this store that a point in the recovery window depends on, each with the reason.
 * @param forLaterWindows also return the backups that later windows need: without them, old changes could never be removed
 */
export function neededBackups(
  catalog: Catalog,
  store: string,
  { segments, keepMs, unknownOn }: KeptChanges,
  nowMs: number,
  { forLaterWindows = false }: { readonly forLaterWindows?: boolean } = {},
): readonly { readonly id: string; readonly reason: string }[] {
  const stepMs = forLaterWindows && keepMs !== undefined ? keepMs / 2 : Infinity;
  const generationIds = new Set(
    unknownOn === undefined ? segments.map(({ generationId }) => generationId) : catalog.generations.map(({ id }) => id),
  );
  return [...generationIds].flatMap((generationId) => {
    const since = windowStart(catalog, segments, generationId, keepMs, nowMs);
    if (since === undefined) return [];
    const recorded = segments.filter((segment) => segment.generationId === generationId);
    const ranges = unknownOn === undefined ? coverage(recorded) : [ALL_REVISIONS];
    const bases = basesOn(catalog, store, generationId);
    // After a hole in its own change log, the store needs a base that the others do not.
    const own = coverage(recorded.filter(({ stores }) => stores?.includes(store)));
    const needed = new Set([...neededBases(bases, ranges, since, stepMs), ...neededBases(bases, own, since)]);
    const boundary = forLaterWindows && keepMs !== undefined ? boundaryBackupOf(bases, ranges, since, nowMs - keepMs) : undefined;
    if (boundary !== undefined) needed.add(boundary.id);
    return catalog.backups
      .filter(({ id }) => needed.has(id))
      .map(({ id, asOfMs }) => ({ id, reason: `needed by changes since ${new Date(asOfMs).toISOString().slice(0, 19)}Z` }));
  });
}

/**
 * Returns the last backup before the window, if it lies in a gap after changes that are kept only as a margin for wrong
 * clocks. It is the base of nothing, but without it those changes would count as part of the window again, and every
 * store would need their base.
 * @param since the revision at the start of the margin
 * @param startMs the start of the window
 */
function boundaryBackupOf(
  bases: readonly BaseBackup[],
  ranges: readonly RevisionRange[],
  since: bigint,
  startMs: number,
): BaseBackup | undefined {
  const boundary = bases.findLast(({ good, timeMs }) => good && timeMs <= startMs);
  if (boundary === undefined) return undefined;
  const { revision } = boundary;
  const isInGap = !ranges.some(({ first, last }) => first - 1n <= revision && revision <= last);
  const followsMargin = ranges.some(({ last }) => since <= last && last < revision);
  return isInGap && followsMargin ? boundary : undefined;
}

/**
 * Returns the backups that a change log which was not listed may need: it may have a gap before any backup in the window,
 * which is then the base for the changes after it.
 */
export function possibleBases(catalog: Catalog, store: string, keepMs: number | undefined, nowMs: number): string[] {
  return catalog.generations.flatMap(({ id: generationId }) => {
    const since = windowStart(catalog, [], generationId, keepMs, nowMs);
    if (since === undefined) return [];
    const bases = basesOn(catalog, store, generationId);
    const first = bases.findLast(({ good, revision }) => good && revision <= since)?.revision ?? 0n;
    return bases.flatMap(({ id, revision }) => (revision < first ? [] : id));
  });
}

/**
 * Returns the segments that no point in the recovery window needs. A newer verified backup of the same history must
 * exist, unless retention has abandoned that history.
 */
export function obsoleteSegments<S extends ListedSegment>(
  catalog: Catalog,
  stores: readonly string[],
  { segments, keepMs }: KeptChanges<S>,
  nowMs: number,
): S[] {
  if (keepMs === undefined || contestedIdsOf(catalog).size > 0) return [];
  const foreign = new Set(foreignBackups(catalog, nowMs).map(({ generationId }) => generationId));
  return [...Map.groupBy(segments, ({ generationId }) => generationId)].flatMap(([generationId, own]) => {
    if (foreign.has(generationId)) return [];
    const since = windowStart(catalog, segments, generationId, keepMs, nowMs);
    const ranges = coverage(own);
    const bases = stores.flatMap((store) => basesOn(catalog, store, generationId));
    const newestGood = bases.filter(({ good }) => good).reduce((most, { revision }) => (revision > most ? revision : most), -1n);
    if (since === undefined && isAbandoned(catalog, generationId)) {
      const startMs = startOf(catalog, segments, keepMs, nowMs);
      return own.filter(({ storedMs }) => storedMs < startMs);
    }
    const needed = stores.flatMap((store) => {
      const here = basesOn(catalog, store, generationId);
      const ids = neededBases(here, ranges, since ?? newestGood);
      return here.filter(({ id }) => ids.has(id));
    });
    return own.filter((segment) => {
      if (segment.last > newestGood) return false;
      const range = ranges.find(({ first, last }) => first <= segment.first && segment.last <= last)!;
      const isUsed = needed.some(({ revision }) => revision >= range.first - 1n && revision < segment.last);
      if (isUsed) return false;
      // The segment lies before the window, or before the first backup that the following changes need.
      if (since !== undefined && segment.last > since)
        return (
          segment.storedMs < nowMs - LATE_UPLOAD_MS &&
          !bases.some(({ first, revision }) => first <= segment.last && segment.first <= revision)
        );
      return true;
    });
  });
}

/** A damaged segment stays as long as it would if it were intact, because an operator may still replace it. */
export function obsoleteDamagedSegments<S extends ListedSegment>(
  catalog: Catalog,
  stores: readonly string[],
  changes: KeptChanges<S>,
  nowMs: number,
): S[] {
  const damaged = new Set(changes.damaged);
  if (damaged.size === 0) return [];
  const asIfIntact = { ...changes, segments: [...changes.segments, ...damaged] };
  return obsoleteSegments(catalog, stores, asIfIntact, nowMs).filter((segment) => damaged.has(segment));
}

function basesOn({ backups }: Catalog, store: string, generationId: string): BaseBackup[] {
  return backupsFor('own', backups).flatMap((backup) => {
    const { id, manifest, copies, asOfMs: timeMs } = backup;
    const copy = copies.find((each) => each.store === store);
    if (backup.generationId !== generationId || copy?.manifest !== 'present' || copy.data !== 'present') return [];
    const good = isRestorableFrom(store, backup);
    return [{ id, revision: BigInt(manifest.revision), first: firstRevision(manifest), good, timeMs }];
  });
}

/**
 * Returns the revision of this history at the start of the window: 0n if the whole history is newer, undefined if
 * another history had replaced it by then. Only backups are used, because their times are checked against each other.
 * The time of a segment may come from a wrong clock, and its name may be forged.
 */
export function windowStart(
  catalog: Catalog,
  segments: readonly ListedSegment[],
  generationId: string,
  keepMs: number | undefined,
  nowMs: number,
): bigint | undefined {
  if (keepMs === undefined) return 0n;
  const { backups, generations } = catalog;
  const startMs = startOf(catalog, segments, keepMs, nowMs) - CLOCK_SKEW_MS;
  const later = generations.slice(generations.findIndex(({ id }) => id === generationId) + 1).map(({ id }) => id);
  const isReplaced = backupsFor('own', backups).some(
    (backup) => later.includes(backup.generationId) && backup.doubt === undefined && backup.asOfMs <= startMs,
  );
  if (isReplaced && !isIdentifiedAs(catalog.owner, generationId)) return undefined;
  const own = backupsFor('reference', backups).filter((backup) => backup.generationId === generationId);
  return revisionClock(own, []).at(startMs) ?? 0n;
}

function startOf({ backups }: Catalog, segments: readonly ListedSegment[], keepMs: number, nowMs: number): number {
  const times = backups.flatMap(({ asOfMs, doubt }) => (doubt === undefined ? [asOfMs] : []));
  return periodStart(nowMs, keepMs, [...times, ...segments.map(({ storedMs }) => storedMs)]);
}

/** Whether no backup of this history is left, or an operator has released it. */
function isAbandoned({ generations, anomalies }: Catalog, generationId: string): boolean {
  const generation = generations.find(({ id }) => id === generationId);
  // Its backups may exist, but be written by a newer version or not be signed yet.
  const isUncertain = anomalies.some(({ kind }) => kind === 'newer-schema' || kind === 'unreadable-manifest' || kind === 'not-signed');
  return generation === undefined ? !isUncertain : generation.isReleased;
}
