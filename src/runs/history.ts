/** Joins the recorded runs and the backups that still exist into one sequence of attempts. Pure. */
import { type Backup, isImported } from '../catalog/types.ts';
import { timeOfId } from '../format/ids.ts';
import type { BackupRun, Recorded, StoreOutcome } from './types.ts';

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
}

export interface TimeRange {
  readonly fromMs: number;
  readonly toMs: number;
}

export function overlaps(ranges: readonly TimeRange[], { fromMs, toMs }: TimeRange): boolean {
  return ranges.some((range) => range.toMs > fromMs && range.fromMs < toMs);
}

export class History {
  /** Oldest first. */
  readonly attempts: readonly Attempt[];
  readonly pausesMs: readonly number[];
  /** The periods that end with a backup which is neither recorded nor stored. More backups may lie before it. */
  readonly #holes: readonly TimeRange[];

  constructor(runs: readonly Recorded[], backups: readonly Backup[], nowMs: number) {
    const recorded = runs.filter((run) => run.kind === 'backup').map(attemptOfRun);
    // A stored backup outranks an entry that may be forged.
    const recordedIds = new Set(recorded.flatMap(({ backup, isUnsigned }) => (isUnsigned ? [] : [backup])));
    const stored = backups.filter((backup) => !isImported(backup) && !recordedIds.has(backup.id)).map(attemptOfBackup);
    this.attempts = [...recorded, ...stored].filter(({ timeMs }) => timeMs <= nowMs).sort((a, b) => a.timeMs - b.timeMs);
    this.pausesMs = runs.filter(({ kind }) => kind === 'pause').map(({ time }) => Date.parse(time));
    this.#holes = holesOf(this.attempts);
  }

  /** Whether a backup that we know nothing about may have been taken at this time, or soon after. */
  mayLackBackupAfter(ms: number): boolean {
    return this.#holes.some(({ fromMs, toMs }) => ms > fromMs && ms <= toMs);
  }

  mayLackBackupIn(range: TimeRange): boolean {
    return overlaps(this.#holes, range);
  }
}

function attemptOfRun(run: Recorded<BackupRun>): Attempt {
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
  };
}

function attemptOfBackup({ id, timeMs, manifest }: Backup): Attempt {
  const { stores, failedStores = [], parent, timings } = manifest;
  return {
    timeMs,
    endMs: timeMs + timings.totalMs,
    outcome: failedStores.length === 0 ? 'taken' : 'partial',
    backup: id,
    previous: parent,
    stores: stores.map((store) => (failedStores.includes(store) ? { store, code: 'failed' } : { store })),
    run: undefined,
    isUnsigned: false,
  };
}

function holesOf(attempts: readonly Attempt[]): TimeRange[] {
  const known = new Set(attempts.map(({ backup }) => backup));
  const holes: TimeRange[] = [];
  let lastBackupMs = -Infinity;
  for (const { timeMs, backup, previous, run } of attempts) {
    // The first manifest of a generation has no parent, although earlier generations had backups.
    const isAfterUnknown = previous === undefined ? run === undefined : !known.has(previous);
    const toMs = previous === undefined ? timeMs : timeOfId(previous)!;
    if (isAfterUnknown && toMs > lastBackupMs) holes.push({ fromMs: lastBackupMs, toMs });
    if (backup !== undefined) lastBackupMs = timeMs;
  }
  return holes;
}
