/** Joins the recorded runs and the backups that still exist into one sequence of attempts. Pure. */
import { unacceptedBackupsOf, wasAcceptedLater } from '../catalog/generations/mismatch.ts';
import { type Backup, type Catalog, isImported } from '../catalog/types.ts';
import { timeOfId } from '../format/ids.ts';
import { partitionPoint } from '../util/values.ts';
import { parseRecordKey, startOf } from './format.ts';
import type { RunRecord } from './read-record.ts';
import { type Flaw, flawOf, shortfallCodesOf } from './success.ts';
import type { BackupRun, CopyRun, Recorded, StoreOutcome } from './types.ts';

/** The code for a store that lacks an unrecorded backup, or cannot be listed. Nothing says whether it ever got it. */
export const UNCONFIRMED = 'unconfirmed';

/** The code for a store that has got a backup later, at a time that is not recorded. */
export const COPIED = 'copied';

export interface Attempt {
  readonly timeMs: number;
  readonly endMs: number;
  readonly outcome: 'taken' | 'partial' | 'failed';
  /** Absent after a failure, and if another process took the backup. */
  readonly backup: string | undefined;
  /** The newest backup before this attempt, if the attempt has seen it. */
  readonly previous: string | undefined;
  readonly stores: readonly StoreOutcome[];
  /** Absent for a backup that exists, but is not in the record. */
  readonly run: Recorded<BackupRun> | undefined;
  readonly isUnsigned: boolean;
  /** Such a backup does not end a time without one. */
  readonly flaw: Flaw | undefined;
}

export interface TimeRange {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface Period {
  readonly sinceMs: number;
  /** The exclusive end. */
  readonly untilMs: number;
}

/** A set of times that is searched by bisection. */
export class TimeRanges {
  /** Sorted, and apart from each other. */
  readonly #ranges: { fromMs: number; toMs: number }[] = [];

  constructor(ranges: readonly TimeRange[]) {
    for (const { fromMs, toMs } of ranges.toSorted((a, b) => a.fromMs - b.fromMs)) {
      const last = this.#ranges.at(-1);
      if (last !== undefined && fromMs <= last.toMs) last.toMs = Math.max(last.toMs, toMs);
      else this.#ranges.push({ fromMs, toMs });
    }
  }

  static ofPoints(timesMs: readonly number[]): TimeRanges {
    return new TimeRanges(timesMs.map((ms) => ({ fromMs: ms, toMs: ms })));
  }

  /** Returns the start of the first range that ends after this time, or Infinity. */
  nextMs(ms: number): number {
    const index = partitionPoint(this.#ranges.length, (at) => this.#ranges[at]!.toMs <= ms);
    return this.#ranges[index]?.fromMs ?? Infinity;
  }

  overlaps({ fromMs, toMs }: TimeRange): boolean {
    return this.nextMs(fromMs) < toMs;
  }

  /** Returns the parts of the period that this set lacks. */
  restOf({ sinceMs, untilMs }: Period): TimeRange[] {
    const startsMs = [sinceMs, ...this.#ranges.map(({ toMs }) => Math.max(toMs, sinceMs))];
    const rest = startsMs.map((fromMs, index) => ({ fromMs, toMs: Math.min(this.#ranges[index]?.fromMs ?? Infinity, untilMs) }));
    return rest.filter(({ fromMs, toMs }) => toMs > fromMs);
  }
}

type Stored = Pick<Catalog, 'backups' | 'generations' | 'facts' | 'unreachable'>;

/** What has happened up to the end of a period. */
export class History {
  /** Oldest first, like the copies. */
  readonly attempts: readonly Attempt[];
  readonly copies: readonly CopyRun[];
  readonly pauses: TimeRanges;
  readonly stops: TimeRanges;
  /** The times in which a backup may have been taken that the attempts lack. */
  readonly holes: TimeRanges;

  constructor(record: RunRecord, catalog: Stored, period: Period, nowMs: number) {
    const { runs } = record;
    const { backups, unreachable } = catalog;
    const backupRuns = runs.filter((run) => run.kind === 'backup');
    const unaccepted = unacceptedGenerationsOf(backupRuns, catalog);
    const recorded = backupRuns.map((run) => attemptOfRun(run, unaccepted.get(run.backup)));
    // A stored backup outranks an entry that may be forged.
    const recordedIds = new Set(recorded.flatMap(({ backup, isUnsigned }) => (isUnsigned ? [] : [backup])));
    const stored = backups
      .filter((backup) => !isImported(backup) && !recordedIds.has(backup.id))
      .map((backup) => attemptOfBackup(backup, unreachable, unaccepted.get(backup.id)));
    const copies = runs.filter((run) => run.kind === 'copy');
    const all = withUnrecordedCopies([...recorded, ...stored], backups, copies).sort((a, b) => a.timeMs - b.timeMs);

    // A failure before both the period and the first backup says nothing, and a clock that is behind may have caused it.
    const startMs = Math.min(period.sinceMs, all.find(({ backup }) => backup !== undefined)?.timeMs ?? Infinity);
    this.attempts = all.filter(({ timeMs }) => timeMs >= startMs && timeMs < period.untilMs);
    this.copies = copies.filter(({ time }) => Date.parse(time) < period.untilMs);
    const timesOf = (kind: Recorded['kind']): number[] => runs.flatMap((run) => (run.kind === kind ? Date.parse(run.time) : []));
    this.pauses = TimeRanges.ofPoints(timesOf('pause'));
    this.stops = TimeRanges.ofPoints(timesOf('stop'));
    const past = all.filter(({ timeMs }) => timeMs <= nowMs);
    const misdated = intervalsAround([...misdatedTimesOf(all, nowMs), ...doubtedTimesOf(backups)], past);
    this.holes = new TimeRanges([...unrecordedTimesOf(past), ...unreadTimesOf(record), ...misdated]);
  }
}

/** Returns the generation of each backup that is not accepted today, by the backup's ID. An entry outlives its backup. */
function unacceptedGenerationsOf(runs: readonly BackupRun[], catalog: Stored): Map<string | undefined, string> {
  const found = new Map<string | undefined, string>(unacceptedBackupsOf(catalog).map(({ id, generationId }) => [id, generationId]));
  for (const [generationId, own] of Map.groupBy(runs, ({ unaccepted }) => unaccepted)) {
    if (generationId === undefined || wasAcceptedLater(catalog, generationId)) continue;
    for (const { backup } of own) found.set(backup, generationId);
  }
  return found;
}

function attemptOfRun(run: Recorded<BackupRun>, unaccepted: string | undefined): Attempt {
  const { outcome, backup, previous, stores, durationMs } = run;
  const timeMs = Date.parse(run.time);
  const isTaken = outcome === 'complete' || outcome === 'skipped';
  return {
    timeMs,
    endMs: timeMs + durationMs,
    outcome: isTaken ? 'taken' : outcome,
    backup,
    previous,
    stores,
    run,
    isUnsigned: run.signed === false,
    flaw: flawOf({ shortfalls: run.shortfalls, unaccepted }),
  };
}

/** A manifest does not name the stores that failed while it was published, so the copies count too. */
function attemptOfBackup(
  { id, timeMs, manifest, copies, suspect, pruned = [] }: Backup,
  unreachable: Catalog['unreachable'],
  unaccepted: string | undefined,
): Attempt {
  const { stores, failedStores = [], parent, timings } = manifest;
  const isUnlisted = (name: string): boolean => unreachable.some(({ store }) => store === name);
  const lacking = stores.filter((name) => copies.some((copy) => copy.store === name && copy.manifest === 'missing'));
  const isPartial = failedStores.length > 0 || lacking.some((store) => !pruned.includes(store) && !isUnlisted(store));
  function outcomeOf(store: string): StoreOutcome {
    if (failedStores.includes(store)) return { store, code: 'failed' };
    return lacking.includes(store) || isUnlisted(store) ? { store, code: UNCONFIRMED } : { store };
  }
  return {
    timeMs,
    endMs: timeMs + timings.totalMs,
    outcome: isPartial ? 'partial' : 'taken',
    backup: id,
    previous: parent,
    stores: stores.map(outcomeOf),
    run: undefined,
    isUnsigned: false,
    flaw: flawOf({ shortfalls: shortfallCodesOf(manifest.warnings, suspect), unaccepted }),
  };
}

/** Release 2.0.0 and other tools copy without an entry. */
function withUnrecordedCopies(attempts: readonly Attempt[], backups: readonly Backup[], recorded: readonly CopyRun[]): Attempt[] {
  const present = new Set(
    backups.flatMap(({ id, copies }) => copies.flatMap(({ store, manifest }) => (manifest === 'present' ? `${id} ${store}` : []))),
  );
  for (const { backup, store } of recorded) present.delete(`${backup} ${store}`);
  return attempts.map((attempt) => {
    const isCopied = ({ store, code }: StoreOutcome): boolean => code !== undefined && present.has(`${attempt.backup} ${store}`);
    if (!attempt.stores.some(isCopied)) return attempt;
    return { ...attempt, stores: attempt.stores.map((each) => (isCopied(each) ? { ...each, code: COPIED } : each)) };
  });
}

/** Returns the times that end with a backup which is neither recorded nor stored. More backups may lie before it. */
function unrecordedTimesOf(attempts: readonly Attempt[]): TimeRange[] {
  const known = new Set(attempts.map(({ backup }) => backup));
  const holes: TimeRange[] = [];
  let lastBackupMs = -Infinity;
  for (const { timeMs, backup, previous, run } of attempts) {
    // The first manifest of a generation has no parent, although earlier generations had backups.
    const isAfterUnknown = previous === undefined ? run === undefined : !known.has(previous);
    const toMs = previous === undefined ? timeMs : Math.min(timeMs, timeOfId(previous)!);
    if (isAfterUnknown && toMs > lastBackupMs) holes.push({ fromMs: lastBackupMs, toMs });
    if (backup !== undefined) lastBackupMs = timeMs;
  }
  return holes;
}

/** An object has entries from the start of its day up to the time in its name. */
function unreadTimesOf({ anomalies }: RunRecord): TimeRange[] {
  const unread = anomalies.filter(({ kind }) => kind === 'unreadable').map(({ key }) => parseRecordKey(key)!);
  return unread.map(({ day, name }) => ({ fromMs: startOf(day) - 1, toMs: timeOfId(name)! }));
}

/**
 * A run names the backup before it. If its store has got another one between the two, the clock of the run was ahead,
 * or that of the named backup was behind. The misdated backup was taken just after the named one, or just before the run:
 *
 *     by their times     10:00   12:00   13:00   13:30          `previous` of 13:30 is 10:00, so it was taken before 12:00
 */
function misdatedTimesOf(attempts: readonly Attempt[], nowMs: number): number[] {
  const newestByStore = new Map<string, Attempt>();
  const timesMs: number[] = [];
  for (const attempt of attempts) {
    const { timeMs, previous, stores, run } = attempt;
    const previousMs = timeOfId(previous ?? '') ?? Infinity;
    const isBetween = (other: Attempt | undefined): boolean => other !== undefined && other.timeMs > previousMs && other.endMs < timeMs;
    const isFirstOfFuture = timeMs > nowMs && previousMs <= nowMs;
    if (isFirstOfFuture) timesMs.push(previousMs + 1);
    else if (timeMs <= nowMs && run?.outcome === 'complete' && stores.some(({ store }) => isBetween(newestByStore.get(store))))
      timesMs.push(previousMs + 1, timeMs - 1);
    for (const { store, code } of stores) if (code === undefined) newestByStore.set(store, attempt);
  }
  return timesMs;
}

/** The revisions of the stored backups show a clock that is behind, even before the next run. */
function doubtedTimesOf(backups: readonly Backup[]): number[] {
  return backups.flatMap(({ doubt, timeMs, asOfMs }) => (doubt === undefined || asOfMs <= timeMs ? [] : [timeMs + 1, asOfMs + 1]));
}

/** Returns the intervals between two backups that contain one of these times. */
function intervalsAround(timesMs: readonly number[], attempts: readonly Attempt[]): TimeRange[] {
  const points = TimeRanges.ofPoints(timesMs);
  const backupsMs = attempts.flatMap(({ backup, timeMs }) => (backup === undefined ? [] : timeMs));
  const intervals = backupsMs.map((fromMs, index) => ({ fromMs, toMs: backupsMs[index + 1] ?? Infinity }));
  return intervals.filter((interval) => points.overlaps(interval));
}
