export interface RetentionPolicy {
  readonly keepLast: number;
  readonly keepHourly: number;
  readonly keepDaily: number;
  readonly keepWeekly: number;
  readonly keepMonthly: number;
  readonly keepYearly: number;
  /** Keeps backups that are within this duration of the newest verified backup. 0 disables the rule. */
  readonly keepWithinMs: number;
  /** The IANA time zone in which hours, days, ISO weeks, months and years start. */
  readonly timeZone: string;
  readonly maxRemovals: number;
}

export type KeepRules = Omit<RetentionPolicy, 'timeZone' | 'maxRemovals'>;

/** The policy of a cluster, and those of its stores if any store has its own. */
export interface ClusterPolicy extends RetentionPolicy {
  readonly stores?: Readonly<Record<string, RetentionPolicy>>;
}

/** Another store that would keep a backup and may lack it, or whose change log may need it. */
export interface Wait {
  readonly store: string;
  /** Continues `waiting for STORE, `. */
  readonly why: string;
}

export interface RetryFacts {
  /** The backup lacks something that was configured, so a Job may have retried it. */
  readonly hasShortfall?: true | undefined;
  /** The ID of a partial backup, of which this one may be a Job's retry. */
  readonly afterPartial?: string | undefined;
}

/** One backup on one store. */
export interface RetentionBackup extends RetryFacts {
  readonly id: string;
  /** The time of the data, in epoch ms. */
  readonly timeMs: number;
  readonly generationId: string;
  readonly verified: boolean;
  readonly suspect: boolean;
  /** Set if the timestamp contradicts other backups. The data is from between these times. */
  readonly doubt?: { readonly afterMs: number | undefined; readonly beforeMs: number | undefined } | undefined;
  /** True for an imported snapshot with an unknown time, whose `timeMs` is meaningless. */
  readonly undated?: boolean;
}

/** src/catalog/generations/types.ts explains the fields. */
export interface RetentionGeneration {
  readonly id: string;
  readonly state: 'imported' | 'clone' | 'unaccepted' | 'active' | 'ended';
  readonly isReleased: boolean;
  readonly isOrderKnown: boolean;
}

export interface RetentionInput {
  readonly backups: readonly RetentionBackup[];
  /** Backups that must be kept, such as held backups. */
  readonly pins: readonly { readonly id: string; readonly reason: string }[];
  readonly policy: RetentionPolicy;
  readonly nowMs: number;
  /** Oldest first. Nothing is removed across a generation that is not accepted. */
  readonly generations: readonly RetentionGeneration[];
  /** Backups that may start a different history, and are not accepted yet. This store may not have them. */
  readonly discontinuities?: readonly Pick<RetentionBackup, 'id' | 'timeMs' | 'generationId'>[];
  /** By backup ID. Unlike a pin, a wait ends when the store runs short of space. */
  readonly waits?: ReadonlyMap<string, readonly Wait[]>;
}

export interface RetentionVerdict {
  readonly id: string;
  readonly action: 'keep' | 'remove';
  /** There is at least one reason, such as `last 3 of 7`, `daily 2026-11-22` or `held: before upgrade`. */
  readonly reasons: readonly string[];
  /** The newer verified backup that makes a removed or waiting backup redundant. */
  readonly newer?: string;
  /** Set if the backup is kept only until these stores have it. */
  readonly waitsFor?: readonly string[];
}
