/** Chooses the point in time to restore: an exact one if there is a change log, otherwise a backup. */
import { backupsFor, defectOf, isEligible } from '../../catalog/choice.ts';
import { compareReadings, findBackup, formatUtcAndLocal, isInFuture, refuseFuture } from '../../catalog/find.ts';
import type { Backup, Catalog, Trust } from '../../catalog/types.ts';
import {
  findRestorePath,
  nearestRestorable,
  bracketTime,
  type TimeBracket,
  restorableRanges,
  searchFrom,
  type TimeMark,
  type RestorePath,
} from '../../changes/point-in-time.ts';
import { readFirstMark, readMarks, type ReadSegmentOptions } from '../../changes/segments/read-segments.ts';
import {
  chooseSegments,
  coverage,
  lostSegmentNotes,
  lostSegments,
  readStoredChanges,
  type StoredSegment,
} from '../../changes/segments/segments.ts';
import { dataTimeMs, firstRevision } from '../../changes/recovery-window.ts';
import { refused, WardenError } from '../../errors.ts';
import { formatDurationShort } from '../../util/units.ts';
import {
  asksForLatest,
  asksForLogEnd,
  type BackupSelector,
  chooseBackup,
  type ChosenBackup,
  explainChoice,
  findMarkedBackupWith,
  requestedTimeMs,
  selectorCountOf,
  timeIn,
} from '../choose-backup.ts';
import type { LeftOut } from '../plan/types.ts';
import { ChangesError, type RecoveryPoint, recoveryPointOf } from './recovery-point.ts';
import { findAbsence } from './absence.ts';
import { findReplacement, type Gap, gapError, lastSeenMs, placementOf, type Recording } from './gap.ts';
import { newestPointAfter } from '../../changes/newest-point.ts';

const WAIT_FOR_UPLOAD = 'If the daemon still runs, wait for its next upload (changes.every), and rerun the command';
const FIND_REVISION = '`etcd-warden changes` lists the revisions in between';

/** An older backup, with the change log replayed up to this revision. */
export interface Substitute {
  readonly id: string;
  readonly revision: bigint;
}

export interface ChosenRecoveryPoint extends ChosenBackup {
  /** Undefined if the backup alone is enough. */
  readonly recoveryPoint: RecoveryPoint | undefined;
  /** The time marks around the requested time, if the user gave a time and there is a change log. */
  readonly timeBracket: TimeBracket | undefined;
  /** The time by which the cluster had reached the revision of `recoveryPoint`, in epoch ms. */
  readonly reachedMs?: number | undefined;
  /** The fallback if the backup is damaged. It loses less data than an older backup alone. */
  readonly substitute?: Substitute | undefined;
  /** Set if `--latest` chose a backup, and the change log has newer data. */
  readonly leftOut?: LeftOut | undefined;
  /** Says so, and how to include it. It is the first of the notes too. */
  readonly newerChanges?: string | undefined;
  /** Set if the user named only a backup: the revision up to which the change log continues it. */
  readonly laterPoint?: string | undefined;
  /** Set if the stored data ends before the requested time. It is among the notes too. */
  readonly shortfall?: string | undefined;
}

/** With a gap, it is the last point before that gap. */
interface Candidate extends ChosenRecoveryPoint {
  readonly gap?: Gap | undefined;
}

export interface ChooseRecoveryPointOptions extends ReadSegmentOptions {
  readonly now: Date;
  /** Formats a command that uses a backup, for the user to copy. */
  readonly command: (...args: readonly string[]) => string;
  /** Formats the current command with another source. Default: `command`. */
  readonly rerun?: ((...source: string[]) => string) | undefined;
  readonly recording: Recording;
}

interface Base {
  readonly backup: Backup;
  readonly revision: bigint;
  readonly first: bigint;
}

/** The backups and change log segments of one generation. */
interface History {
  readonly bases: readonly Base[];
  readonly segments: readonly StoredSegment[];
}

interface AllGenerations {
  readonly catalog: Catalog;
  readonly segments: readonly StoredSegment[];
  /** The damaged segments that have no usable copy. */
  readonly lost: readonly StoredSegment[];
  /** One note for each store whose change log cannot be listed. */
  readonly missing: readonly string[];
  /** One of those stores may have a part of the change log. */
  readonly lacksLogStore: boolean;
}

/** @throws WardenError as `chooseBackup`, `refused` for a time in a gap, and `time-zone-missing`, `changes-damaged`, `key-missing` */
export async function chooseRecoveryPoint(
  catalog: Catalog,
  selector: BackupSelector,
  given: ChooseRecoveryPointOptions,
): Promise<ChosenRecoveryPoint> {
  const time = timeIn(selector);
  const options = { ...given, trust: trustInChanges(catalog) };
  if (time !== undefined) {
    await compareReadings(time, options.now, (zoned) => describeDataAt(catalog, selector, zoned, options));
    refuseFuture(time, options.now);
  }
  const chosen = await choose(catalog, selector, time, options);
  if (chosen.gap !== undefined) throw gapError(chosen.gap, options.rerun ?? options.command);
  if (time === undefined) return chosen;
  return { ...chosen, notes: [`the point in time is ${formatUtcAndLocal(requestedTimeMs(time, options.now))}`, ...chosen.notes] };
}

async function describeDataAt(catalog: Catalog, selector: BackupSelector, time: string, options: ChooseRecoveryPointOptions) {
  if (isInFuture(time, options.now)) return 'a time in the future';
  const withTime = { ...selector, ...(selector.at === undefined ? { reference: time } : { at: time }) };
  try {
    const { backup, recoveryPoint, revision, gap } = await choose(catalog, withTime, time, { ...options, note: undefined });
    const data = `revision ${recoveryPoint?.revision ?? revision ?? backup.manifest.revision} of ${backup.id}`;
    return gap === undefined ? data : `a gap of the change log after ${data}`;
  } catch (error) {
    options.signal.throwIfAborted();
    if (error instanceof WardenError) return 'no usable data';
    throw error;
  }
}

/** If the user accepts a backup without a signature, the changes after it need no signature either. */
export function trustInChanges({ trust }: Pick<Catalog, 'trust'>): Trust | undefined {
  return trust?.except.length === 0 ? trust : undefined;
}

async function choose(
  catalog: Catalog,
  selector: BackupSelector,
  time: string | undefined,
  options: ChooseRecoveryPointOptions,
): Promise<Candidate> {
  const { now, stores, signal } = options;
  const { reference, revision } = selector;
  const asBackup = (notes: readonly string[] = []): ChosenRecoveryPoint => {
    const chosen = chooseBackup(catalog, selector, now, options.rerun);
    return { ...chosen, notes: [...notes, ...chosen.notes], recoveryPoint: undefined, timeBracket: undefined };
  };
  const selectorCount = selectorCountOf(selector);
  const namesTime = time !== undefined || asksForLogEnd(selector);
  if (selectorCount > 1 || (selectorCount === 0 && revision === undefined) || (namesTime && revision !== undefined)) return asBackup();
  const stored = await readStoredChanges(stores, catalog.cluster, signal);
  const { segments, unreachable } = stored;
  for (const note of lostSegmentNotes(stored)) options.note?.(note);
  const missing = unreachable.map(({ store, error }) => `store ${store} may contain more changes, but cannot be read: ${error.message}`);
  const lacksLogStore = unreachable.some(({ store }) => options.recording.mayUse(store));
  const known = { catalog, segments, lost: lostSegments(stored), missing, lacksLogStore };
  if (asksForLogEnd(selector)) {
    const latest = asBackup();
    await requireLog(known, latest.backup, options);
    return withReachedTime(chooseLogEnd(known, latest), options);
  }
  if (time !== undefined) return (await chooseByTime(known, time, options)) ?? asBackup(missing);
  if (segments.length === 0 && known.lost.length === 0) return asBackup();
  const historyOf = (generationId: string, among?: readonly Backup[]): History => historyIn(known, generationId, among);
  if (asksForLatest(selector)) {
    const chosen = asBackup();
    const history = historyOf(chosen.backup.generationId);
    const later = revision === undefined ? laterChangesNotes(chosen.backup, history) : [];
    const leftOut = later.length === 0 ? undefined : await findLeftOut(known, chosen.backup, history, options);
    const substitute = substituteFor(chosen.backup, revision, known);
    return { ...chosen, notes: [...later, ...chosen.notes], newerChanges: later[0], leftOut, substitute };
  }
  if (reference !== undefined) {
    const backup = findBackup(catalog, reference);
    const end = newestPointAfter(backup, segments).revision;
    const laterPoint = revision === undefined && end !== backup.manifest.revision ? end : undefined;
    if (revision === undefined || revision <= BigInt(backup.manifest.revision))
      return { ...asBackup(), laterPoint, substitute: substituteFor(backup, revision ?? BigInt(backup.manifest.revision), known) };
    const history = historyOf(backup.generationId, [backup]);
    const restorePath = findRestorePath(revision, history.bases, history.segments);
    if (restorePath === undefined) throw revisionUnavailable(revision, known, backup.generationId, options);
    return withReachedTime(toRevision(known, restorePath, revision, missing), options);
  }
  return withReachedTime(chooseByRevision(known, revision!, historyOf, { ...options, asBackup }), options);
}

/** Without any part of its change log, the newest backup must not pass for the end of that log. */
async function requireLog(known: AllGenerations, backup: Backup, options: ChooseRecoveryPointOptions): Promise<void> {
  const { recording, now, rerun = options.command } = options;
  const isPartOfLog = ({ generationId, stores }: StoredSegment): boolean =>
    generationId === backup.generationId && stores.some((store) => recording.mayUse(store));
  if (known.segments.some(isPartOfLog)) return;
  const hint = `for the newest backup alone, as with --latest, run \`${rerun(backup.id)}\``;
  if (known.lacksLogStore) throw refused(['the end of the change log is unknown', ...known.missing].join('; '), hint);
  // The mount point of a missing share is readable, and empty.
  if (!recording.covers(now.getTime())) return;
  const { clusterId, revision } = backup.manifest;
  const place = await recording.findLaterWrites(clusterId, BigInt(revision));
  if (place !== undefined) throw refused(`no change log continues ${backup.id} in these stores, but ${place} has later writes`, hint);
}

/** Continues the newest backup with all of its change log. */
function chooseLogEnd(known: AllGenerations, latest: ChosenRecoveryPoint): Candidate {
  const { backup } = latest;
  const history = historyIn(known, backup.generationId, [backup]);
  const newest = newestPointAfter(backup, history.segments);
  const revision = BigInt(newest.revision);
  const beyond = [...known.segments, ...known.lost].findLast((each) => each.generationId === backup.generationId && each.last > revision);
  const gap = beyond && {
    reason: `the change log extends to revision ${beyond.last}, but it has a gap after revision ${revision}`,
    before: newest.args,
    after: undefined,
  };
  const restorePath = findRestorePath(revision, history.bases, history.segments)!;
  const end = restorePath.segments.length === 0 ? `no change log continues ${backup.id}` : `the change log ends at revision ${revision}`;
  const chosen = toRevision(known, restorePath, revision, [end, ...known.missing]);
  return { ...chosen, notes: [...new Set([...chosen.notes, ...latest.notes])], skipped: latest.skipped, gap };
}

/** A listing shows only when a segment was stored, which is hours after its changes if it was joined. Its marks are exact. */
async function withReachedTime(candidate: Candidate, options: ReadSegmentOptions): Promise<Candidate> {
  const { recoveryPoint: point } = candidate;
  const segment = point?.segments.at(-1);
  if (point === undefined || segment === undefined) return candidate;
  try {
    const marks = await readMarks(segment, { ...options, note: undefined });
    return { ...candidate, reachedMs: marks.find(({ revision }) => revision >= point.revision)?.timeMs ?? candidate.reachedMs };
  } catch (error) {
    options.signal.throwIfAborted();
    // The replay reports a segment that cannot be read.
    if (error instanceof WardenError) return candidate;
    throw error;
  }
}

/** @param among defaults to all eligible backups */
function historyIn(
  { catalog, segments }: AllGenerations,
  generationId: string,
  among: readonly Backup[] = catalog.backups.filter(isEligible),
): History {
  return {
    bases: among
      .filter((backup) => backup.generationId === generationId)
      .map((backup) => ({ backup, revision: BigInt(backup.manifest.revision), first: firstRevision(backup.manifest) })),
    segments: segments.filter((segment) => segment.generationId === generationId),
  };
}

function chooseByRevision(
  known: AllGenerations,
  revision: bigint,
  historyOf: (generationId: string) => History,
  options: ChooseRecoveryPointOptions & { readonly asBackup: () => ChosenRecoveryPoint },
): ChosenRecoveryPoint {
  const counting = backupsFor('generations', known.catalog.backups);
  const generationIds = [...new Set(counting.map((backup) => backup.generationId))].toReversed();
  for (const generationId of generationIds) {
    const { bases, segments } = historyOf(generationId);
    const restorePath = findRestorePath(revision, bases, segments);
    if (restorePath !== undefined) {
      const newer = generationIds
        .slice(0, generationIds.indexOf(generationId))
        .flatMap((each) => findContainingBackup(revision, historyOf(each)) ?? []);
      return toRevision(known, restorePath, revision, [...known.missing, ...duplicateRevisionNotes(revision, newer[0], options)]);
    }
  }
  try {
    return options.asBackup();
  } catch (error) {
    if (!(error instanceof WardenError) || !error.code.startsWith('revision-')) throw error;
    throw revisionUnavailable(revision, known, generationIds[0]!, options);
  }
}

async function chooseByTime(known: AllGenerations, time: string, options: ChooseRecoveryPointOptions): Promise<Candidate | undefined> {
  const timeMs = requestedTimeMs(time, options.now);
  // If the time of a backup is uncertain, so are the time marks of its revisions.
  const own = backupsFor('point-in-time', known.catalog.backups).filter(({ doubt }) => doubt === undefined);
  const generationId = own.findLast((backup) => backup.timeMs <= timeMs)?.generationId;
  if (generationId === undefined) return undefined;
  const history = historyIn(known, generationId);
  const lost = known.lost.filter((segment) => segment.generationId === generationId);
  const isRecorded = options.recording.covers(timeMs);
  if (history.segments.length === 0 && lost.length === 0 && !isRecorded) return undefined;

  const backups = own.filter((backup) => backup.generationId === generationId);
  const rethrow = (error: unknown): never => {
    throw withNewestBackupHint(error, history.bases, timeMs, options);
  };
  const logMarks = await readMarksNear(history.segments, timeMs, options).catch(rethrow);
  const allMarks = [...marksOf(backups), ...logMarks];
  const bracket = bracketTime(allMarks, timeMs);
  if (bracket === undefined) return undefined;
  const { before: revision, after } = nearestRestorable(restorableRanges(history.bases, history.segments), bracket.before.revision);
  if (revision === undefined) return undefined;
  const restorePath = findRestorePath(revision, history.bases, history.segments) ?? findContainingBackup(revision, history);
  if (restorePath === undefined) return undefined;

  // A lagging member still reports an old revision, so its marks do not show that the cluster was idle.
  const backupMarks = marksOf(backups.filter(isEligible));
  const marks = [...backupMarks, ...logMarks];
  const placement = placementOf({ ...history, timeMs, revision, bracket, marks, lost, isRecorded });
  const requested = new Date(timeMs).toISOString();
  const precision =
    revision === bracket.before.revision
      ? `revision ${revision} is the last one known to exist at ${requested}: ${describePrecision(bracket)}`
      : `revision ${bracket.before.revision} existed at ${requested}, but its changes are not stored; revision ${revision} is the nearest earlier revision`;
  const unrecorded = placement === 'unrecorded' ? ['the change log does not cover that time, so later writes may be missing'] : [];
  const chosen = toRevision(known, restorePath, revision, [precision, ...unrecorded, ...known.missing], bracket);

  const replacement = placement === 'end' ? findReplacement(known.catalog, chosen.backup, timeMs) : undefined;
  const seenMs = lastSeenMs(revision, marks);
  const withGap = (cause: string, advice?: string, next = after): Candidate => {
    const lastSeen = seenMs === 0 ? '' : `, last seen at ${new Date(seenMs).toISOString()}`;
    const reason = [`${requested} is in a gap of the change log: ${cause} after revision ${revision}${lastSeen}`, ...known.missing];
    const later = next === undefined ? replacement && [replacement.id] : sourceArgsOf(next, history);
    return { ...chosen, gap: { reason: reason.join('; '), before: sourceArgsOf(revision, history), after: later, advice } };
  };
  if (replacement !== undefined) return withGap('the cluster was restored or replaced');
  if (placement === 'gap') return withGap('it lacks the writes');
  if (placement === 'continued') {
    const last = lastPossibleRevision(revision, timeMs, history, backupMarks);
    const search = { timeMs, before: { revision, timeMs: seenMs }, last, isOwnKey: options.recording.isOwnKey };
    const end = await findAbsence(history.segments, search, options).catch(rethrow);
    if (end !== undefined) {
      const cause = `the recorder was away until ${new Date(end.timeMs).toISOString()}, so it lacks the times of the writes`;
      return withGap(cause, FIND_REVISION, end.revision);
    }
  }
  const isUnreached = placement === 'end' || (placement === 'unrecorded' && isRecorded);
  if (isUnreached && known.lacksLogStore) return withGap('the readable stores have no changes');

  const shortfall = shortfallOf(allMarks, timeMs);
  if (shortfall === undefined) return chosen;
  const place = await options.recording.findLaterWrites(chosen.backup.manifest.clusterId, revision);
  if (place !== undefined) return withGap(`it lacks the writes that ${place} has`, WAIT_FOR_UPLOAD);
  return { ...chosen, shortfall, notes: [...chosen.notes, shortfall] };
}

/** Returns the last revision of the change log after `revision` that may have existed at this time. A later backup had all that did. */
function lastPossibleRevision(revision: bigint, timeMs: number, { segments }: History, backupMarks: readonly TimeMark[]): bigint {
  const { last } = coverage(segments).find((range) => range.last > revision)!;
  const later = backupMarks.filter((mark) => mark.timeMs > timeMs && mark.revision > revision);
  return later.reduce((lowest, mark) => (mark.revision < lowest ? mark.revision : lowest), last);
}

function marksOf(backups: readonly Backup[]): TimeMark[] {
  return backups.flatMap(({ manifest }) =>
    manifest.marks.map((mark) => ({ timeMs: Date.parse(mark.time), revision: BigInt(mark.revision) })),
  );
}

/** The stores cannot tell a cluster without writes from a change log that is late. */
function shortfallOf(marks: readonly TimeMark[], requestedMs: number): string | undefined {
  const endMs = marks.reduce((latest, { timeMs }) => Math.max(latest, timeMs), 0);
  if (endMs >= requestedMs) return undefined;
  const end = `${new Date(endMs).toISOString()}, ${formatDurationShort(requestedMs - endMs)} before the requested time`;
  return `THE STORED CHANGE LOG ENDS EARLY, at ${end}. Any write in between is missing. ${WAIT_FOR_UPLOAD}`;
}

/** The time of a damaged change is unknown, so the only safe suggestion is the newest backup before the requested time. */
function withNewestBackupHint(error: unknown, bases: readonly Base[], timeMs: number, { command }: ChooseRecoveryPointOptions): unknown {
  const newest = bases.findLast(({ backup }) => backup.timeMs <= timeMs);
  if (!(error instanceof WardenError) || error.code !== 'changes-damaged' || newest === undefined) return error;
  const { id } = newest.backup;
  const hint = `the newest backup before the requested time is at revision ${newest.revision}: \`${command(id)}\``;
  return new ChangesError(error.code, error.message, hint, error);
}

function describePrecision({ before, after }: TimeBracket): string {
  const text = ({ timeMs }: TimeMark): string => new Date(timeMs).toISOString();
  return after === undefined
    ? `it was observed at ${text(before)}, and no later revision is stored`
    : `it was observed at ${text(before)}, and revision ${after.revision} at ${text(after)}`;
}

/** Reads the marks of the segment that was being written at this time, and of the next segment if needed. */
async function readMarksNear(segments: readonly StoredSegment[], timeMs: number, options: ReadSegmentOptions): Promise<TimeMark[]> {
  const chain = coverage(segments).flatMap(({ first, last }) => chooseSegments(segments, first - 1n, last) ?? []);
  if (chain.length === 0) return [];
  // A segment is stored soon after its last change, unless the store was down.
  const guess = chain.findIndex(({ storedMs }) => storedMs >= timeMs);
  // The search may pass unsigned segments that the restore does not need. The marks that count are verified below.
  const unverified = { ...options, trust: undefined };
  const at = await searchFrom(guess === -1 ? chain.length - 1 : guess, chain.length, async (index) => {
    const segment = chain[index]!;
    const mark = await readFirstMark(segment, unverified).catch((error: unknown) => {
      if (error instanceof WardenError && error.code === 'changes-damaged') return { timeMs: segment.storedMs };
      throw error;
    });
    return (mark?.timeMs ?? segment.storedMs) <= timeMs;
  });
  const marks = at === -1 ? [] : await readMarks(chain[at]!, options);
  if (bracketTime(marks, timeMs)?.after !== undefined || at + 1 === chain.length) return marks;
  const next = await readFirstMark(chain[at + 1]!, options);
  return next === undefined ? marks : [...marks, next];
}

function toRevision(
  known: AllGenerations,
  restorePath: RestorePath<Base, StoredSegment>,
  revision: bigint,
  notes: readonly string[],
  placed?: TimeBracket,
): ChosenRecoveryPoint {
  const { catalog, segments } = known;
  const { backup, revision: newest } = restorePath.base;
  // Include the later backups that were skipped, so that the notes explain why they are not the base.
  const among = catalog.backups.filter(
    (each) =>
      each === backup || (each.generationId === backup.generationId && BigInt(each.manifest.revision) <= revision && !isEligible(each)),
  );
  const chosen = explainChoice(catalog, backup, revision < newest ? revision : undefined, among);
  const point =
    restorePath.segments.length === 0
      ? undefined
      : recoveryPointOf(restorePath, revision, { backups: catalog.backups, segments, trust: trustInChanges(catalog) });
  const added = point && `the data is ${backup.id} (revision ${newest}) with the change log replayed up to revision ${revision}`;
  return {
    ...chosen,
    notes: [...notes, ...(added === undefined ? [] : [added]), ...chosen.notes],
    recoveryPoint: point,
    reachedMs: point && dataTimeMs(backup, revision, catalog, segments),
    timeBracket: placed,
    substitute: substituteFor(backup, revision, known),
  };
}

/** After a restore or a rollback, the same revision can exist in two histories. */
function duplicateRevisionNotes(
  revision: bigint,
  newer: RestorePath<Base, StoredSegment> | undefined,
  { command }: ChooseRecoveryPointOptions,
): string[] {
  if (newer === undefined) return [];
  const { id } = newer.base.backup;
  return [`a newer history of the cluster also has a revision ${revision}: \`${command(id, '--revision', String(revision))}\``];
}

function findContainingBackup(revision: bigint, { bases }: History): RestorePath<Base, StoredSegment> | undefined {
  const base = bases.find((each) => each.first <= revision && revision <= each.revision);
  return base && { base, segments: [] };
}

function commandFor(revision: bigint, history: History, { command }: Pick<ChooseRecoveryPointOptions, 'command'>): string {
  return command(...sourceArgsOf(revision, history));
}

function sourceArgsOf(revision: bigint, history: History): string[] {
  const { base } = findRestorePath(revision, history.bases, history.segments) ?? findContainingBackup(revision, history)!;
  return [base.backup.id, ...(base.revision === revision ? [] : ['--revision', String(revision)])];
}

function laterChangesNotes(backup: Backup, history: History): string[] {
  const own = BigInt(backup.manifest.revision);
  const last = restorableRanges(history.bases, history.segments).at(-1)?.last ?? own;
  if (last <= own) return [];
  return [
    `NEWER DATA EXISTS: the change log extends to revision ${last}. To include it, rerun the command with \`--at now\` instead of --latest`,
  ];
}

/** Offers a time only if choosing it yields the last revision. Clocks can differ, and segments can be unreadable. */
async function findLeftOut(known: AllGenerations, backup: Backup, history: History, options: ChooseRecoveryPointOptions): Promise<LeftOut> {
  const { last } = restorableRanges(history.bases, history.segments).at(-1)!;
  const range = { from: String(BigInt(backup.manifest.revision) + 1n), to: String(last) };
  try {
    const segment = history.segments.find((each) => each.last === last);
    const mark = segment && (await readMarks(segment, options)).find(({ revision }) => revision >= last);
    const at = mark && new Date(mark.timeMs).toISOString();
    const chosen = at === undefined ? undefined : await chooseByTime(known, at, options);
    if (at !== undefined && chosen?.recoveryPoint?.revision === last && chosen.gap === undefined) return { ...range, args: ['--at', at] };
  } catch (error) {
    options.signal.throwIfAborted();
    if (!(error instanceof WardenError)) throw error;
  }
  return { ...range, args: sourceArgsOf(last, history) };
}

/** @param revision the requested revision; undefined means the newest */
function substituteFor({ id, generationId }: Backup, revision: bigint | undefined, known: AllGenerations): Substitute | undefined {
  const { bases, segments } = historyIn(known, generationId);
  const others = bases.filter(({ backup }) => backup.id !== id);
  const wanted = revision ?? restorableRanges(others, segments).at(-1)?.last;
  const restorePath = wanted === undefined ? undefined : findRestorePath(wanted, others, segments);
  return restorePath === undefined || restorePath.segments.length === 0 ? undefined : { id: restorePath.base.backup.id, revision: wanted! };
}

function revisionUnavailable(
  revision: bigint,
  known: AllGenerations,
  generationId: string,
  options: ChooseRecoveryPointOptions,
): WardenError {
  const history = historyIn(known, generationId);
  const ranges = restorableRanges(history.bases, history.segments);
  const { before, after } = nearestRestorable(ranges, revision);
  const hints = [
    ...(before === undefined ? [] : [`earlier \`${commandFor(before, history, options)}\``]),
    ...(after === undefined ? [] : [`later \`${commandFor(after, history, options)}\``]),
  ];
  const code = after === undefined ? 'revision-future' : 'revision-compacted';
  const nearest = hints.length === 0 ? '`etcd-warden list` shows all backups' : `nearest recovery points: ${hints.join(', ')}`;
  const marked = findMarkedBackupWith(known.catalog, revision);
  if (marked === undefined)
    return new WardenError(code, `neither a verified backup nor the change log contains revision ${revision}`, { hint: nearest });
  return new WardenError(code, `revision ${revision} is only in ${marked.id}, but ${defectOf(marked)}`, {
    hint: `to use that backup, run \`${options.command(marked.id, '--revision', String(revision))}\`; ${nearest}`,
  });
}
