/** The data of the status page. The daemon fills it in from state that it already has, so a request never calls etcd or a store. */
import type { RunDay } from '../../runs/day.ts';
import type { ProtectionState } from '../../doctor/assessment/protection.ts';
import type { CheckReport, Finding, Verdict } from '../../doctor/types.ts';
import type { RecordedGaps } from '../../runs/read-timeline.ts';

/** Times are in milliseconds since the Unix epoch. */
export interface PageModel {
  readonly version: string;
  readonly nowMs: number;
  /** Set by `withoutDetails`. */
  readonly reduced?: true;
  /** The address of a copy of the `docs` directory. */
  readonly runbookUrl?: string | undefined;
  /** Findings about the daemon itself. */
  readonly findings: readonly Finding[];
  /** The configured clusters come first, followed by other clusters found in the stores. */
  readonly clusters: readonly PageCluster[];
  /** Some configured clusters are not listed yet. */
  readonly starting?: boolean;
  /** The daemon also monitors clusters that are known only from the stores. */
  readonly watching?: boolean;
  /** The names of clusters that an operator has dismissed as decommissioned. */
  readonly dismissed?: readonly string[];
}

export interface PageCluster {
  readonly name: string;
  /** If false, only the backups of the cluster are known. */
  readonly configured: boolean;
  /** The cluster is not configured, but is evaluated as if it were. */
  readonly watched?: true;
  readonly verdict: Verdict;
  readonly protection: ProtectionState;
  /** The stores have not been listed yet, so nothing is known about the backups. */
  readonly listing?: boolean | undefined;
  /** `backup.enabled` is false, so `backups` is empty. */
  readonly backupsOff?: boolean | undefined;
  /** When the backups entered their current state, healthy or unhealthy. */
  readonly sinceMs?: number | undefined;
  /** Sorted by severity, worst first. */
  readonly findings: readonly Finding[];
  readonly doctorRunMs: number | undefined;
  readonly nextDoctorRunMs?: number | undefined;
  /** The checks of the last doctor run that have no result. */
  readonly unchecked?: readonly Pick<CheckReport, 'check' | 'gaps'>[];
  readonly backups: {
    /** The time of the newest verified backup that all of its stores have. */
    readonly newestMs: number | undefined;
    /** The age beyond which the newest backup is too old. */
    readonly maxAgeMs: number | undefined;
    /** The time of the oldest verified backup, which is how far back a restore can go. */
    readonly oldestMs: number | undefined;
    readonly provedMs: number | undefined;
    readonly drilledMs: number | undefined;
    /** That drill has started no etcd. */
    readonly isDrillOffline?: boolean | undefined;
    /** When a backup was last re-read and found intact. */
    readonly verifiedMs?: number | undefined;
    readonly nextMs: number | undefined;
    /** The API server encryption keys that the newest backup needs, as sentences. */
    readonly needs?: readonly string[];
    /** The point-in-time recovery window that the change log covers. */
    readonly recoveryWindow?:
      | { readonly sinceMs: number; readonly untilMs: number; readonly limits?: readonly string[] | undefined }
      | undefined;
    readonly complete: number;
    readonly partial: number;
    readonly damaged: number;
    readonly days: readonly PageDay[];
    /** Undefined if the record of runs was not read. */
    readonly gaps?: Omit<RecordedGaps, 'days'> | undefined;
  };
  readonly stores: readonly PageStore[];
  /** Undefined if etcd does not respond, or the cluster is not configured. */
  readonly etcd: PageEtcd | undefined;
  readonly running: readonly PageJob[];
  /** `standby`: another daemon takes the backups. */
  readonly role: 'leader' | 'standby' | 'alone' | 'watcher' | 'undecided' | undefined;
}

/** The page has one for each day, oldest first. */
export interface PageDay extends RunDay {
  /** The day has no known backup, but the record does not cover it, or was not read. */
  readonly isUnknown?: true;
  /** A part of the day is in one of the gaps of `report`. */
  readonly hasGap?: true;
}

export interface PageStore {
  readonly name: string;
  readonly backups: number;
  readonly bytes: number;
  readonly newestMs: number | undefined;
  readonly oldestMs?: number | undefined;
  /** The retention rules in words, if the stores have different rules. */
  readonly rules?: string | undefined;
  /** The number of backups that the store keeps only until another store has them. */
  readonly waiting?: number | undefined;
  readonly missing: number;
  /** A directory that is expected to lack backups, because another host takes them. */
  readonly isIdle?: boolean | undefined;
  /** An empty string means that there is an error, but the page must not show it. */
  readonly error: string | undefined;
  /** Why the store did not get the last backup, as long as it lacks it. */
  readonly uploadError?: string | undefined;
}

export interface PageEtcd {
  /** Undefined if only learners respond, because they cannot determine it. */
  readonly quorum: boolean | undefined;
  readonly members: readonly PageMember[];
  /** The values of the member that is closest to its quota. */
  readonly quota:
    | {
        readonly usedBytes: number;
        readonly bytes: number | undefined;
        readonly isAssumed?: boolean;
        readonly reachedMs: number | undefined;
      }
    | undefined;
  /** The number of leader changes in the last day. */
  readonly leaderChanges: number;
}

export interface PageMember {
  readonly name: string;
  readonly role: 'leader' | 'follower' | 'learner' | 'unreachable';
  readonly version: string | undefined;
  readonly dbSize: number | undefined;
  readonly dbSizeInUse: number | undefined;
  readonly quotaBytes: number | undefined;
  readonly error: string | undefined;
}

export interface PageJob {
  /** The name of the job, such as `restore drill`. */
  readonly title: string;
  readonly sinceMs: number | undefined;
  readonly message: string | undefined;
  /** The progress, from 0 to 1. */
  readonly progress: number | undefined;
}
