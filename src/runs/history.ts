/** Joins the recorded runs and the backups that still exist into one sequence of attempts. Pure. */
import { type Backup, type Catalog, isImported } from '../catalog/types.ts';
import { timeOfId } from '../format/ids.ts';
import type { BackupRun, Recorded, StoreOutcome } from './types.ts';

/** The code for a store that lacks an unrecorded backup, or cannot be listed. Nothing says whether it ever got it. */
export const UNCONFIRMED = 'unconfirmed';

export interface Attempt {
  readonly timeMs: number;
  readonly endMs: number;
  readonly outcome: 'taken' | 'partial' | 'failed';
  readonly host: string | undefined;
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

  constructor(runs: readonly Recorded[], { backups, unreachable }: Pick<Catalog, 'backups' | 'unreachable'>, nowMs: number) {
    const recorded = runs.filter((run) => run.kind === 'backup').map(attemptOfRun);
    // A stored backup outranks an entry that may be forged.
    const recordedIds = new Set(recorded.flatMap(({ backup, isUnsigned }) => (isUnsigned ? [] : [backup])));
    const stored = backups
      .filter((backup) => !isImported(backup) && !recordedIds.has(backup.id))
      .map((backup) => attemptOfBackup(backup, unreachable));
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
  const { outcome, host, backup, previous, stores, durationMs } = run;
  const timeMs = Date.parse(run.time);
  const isTaken = outcome === 'complete' || outcome === 'skipped';
  return {
    timeMs,
    endMs: timeMs + durationMs,
    outcome: isTaken ? 'taken' : outcome,
    host,
    backup,
    previous,
    stores,
    run,
    isUnsigned: run.signed === false,
  };
}

/** A manifest does not name the stores that failed while it was published, so the copies count too. */
function attemptOfBackup({ id, timeMs, manifest, copies, pruned = [] }: Backup, unreachable: Catalog['unreachable']): Attempt {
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
    host: manifest.host,
    backup: id,
    previous: parent,
    stores: stores.map(outcomeOf),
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
