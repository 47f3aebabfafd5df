/** The entries of the record of runs. They hold names, times and codes, but no free text, which could contain a key or a secret. */

interface Entry {
  /** `<UTC>-<random>`, as a backup ID. An entry has the same ID in every store. */
  readonly id: string;
  /** When the run started. For a verification, a drill or a copy, when it ended. */
  readonly time: string;
  readonly host: string;
}

export interface RunSchedule {
  readonly cron: string;
  readonly timeZone: string;
}

export interface StoreOutcome {
  readonly store: string;
  /** The error code. Absent if the store got the backup. */
  readonly code?: string | undefined;
}

export interface BackupRun extends Entry {
  readonly kind: 'backup';
  /** `skipped`: another process had taken the backup of this slot. */
  readonly outcome: 'complete' | 'partial' | 'failed' | 'skipped';
  /** `daemon`: a daemon took it between its slots. `command`: no daemon took it. */
  readonly by: 'schedule' | 'daemon' | 'command';
  readonly durationMs: number;
  readonly schedule?: RunSchedule | undefined;
  /** The last time of the schedule before the run. */
  readonly slot?: string | undefined;
  readonly backup?: string | undefined;
  /** The newest backup that the stores had before the run. It shows whether the record lacks a backup. */
  readonly previous?: string | undefined;
  readonly stores: readonly StoreOutcome[];
  readonly code?: string | undefined;
  /** The codes of the warnings that keep a stored backup from being a success. */
  readonly shortfalls?: readonly string[] | undefined;
  /** The generation of the backup, if nobody had accepted it. */
  readonly unaccepted?: string | undefined;
  readonly proved?: true | undefined;
}

export interface CheckRun extends Entry {
  readonly kind: 'verify' | 'drill';
  readonly outcome: 'ok' | 'failed' | 'inconclusive';
  readonly store: string;
  readonly backup?: string | undefined;
  readonly level?: string | undefined;
  readonly code?: string | undefined;
  /** How long the restore of a drill took. */
  readonly recoveryMs?: number | undefined;
}

/** A store has got a backup from another store. */
export interface CopyRun extends Entry {
  readonly kind: 'copy';
  readonly store: string;
  readonly backup: string;
}

/** A daemon has left its schedule. `pause`: it stands by, or the schedule is off. `stop`: it was shut down. */
export interface Pause extends Entry {
  readonly kind: 'pause' | 'stop';
}

export type Run = BackupRun | CheckRun | CopyRun | Pause;

/** An entry as a reader sees it. `signed` is absent if signatures are not checked. */
export type Recorded<Kind extends Run = Run> = Kind & { readonly signed?: boolean | undefined };
