/** What defines a finding, and how the daemon, its notifications and the alerts treat it. */
import type { RemedyParts } from './remedy.ts';

/** The text of a finding. It is shared by `doctor`, `status`, the status page, /readyz, notifications, alerts and the runbook. */
export interface FindingText {
  /** `warn`: investigate today. `bad`: something is failing, or will fail soon. */
  readonly verdict: 'warn' | 'bad';
  /** /readyz returns 503 while the finding is active. */
  readonly unready?: true;
  /** Two clusters accept writes, so its advice comes first, and the alert does not wait for the problem to last. */
  readonly urgent?: true;
  /** This can occur during normal operation. It changes no exit code. */
  readonly advisory?: true;
  /** A headline of a few words, without values: `the newest backup is too old`. */
  readonly title: string;
  /** Why it matters, as full sentences. */
  readonly why: string;
  /**
   * The general remedy. An individual finding can have more specific advice for its cluster. Refer to a page as
   * `docs/guides/restore.md`, which the generated pages turn into a link.
   */
  readonly act: string;
  /** Set by `actWithNote`. */
  readonly actParts?: RemedyParts;
}

export interface FindingRow extends FindingText {
  /** It appears in no output. */
  readonly behavior: Behavior;
  /** Default: `no`. */
  readonly endangersRestore?: RestoreDanger;
  /** Marks a warning about the setup, which stays until an operator changes that. A screen gives it one line, with this remedy. */
  readonly lasting?: string;
}

/** For a finding about backups, no default is safe. */
export interface BackupFindingRow extends FindingRow {
  readonly endangersRestore: RestoreDanger;
}

/** What a finding means for a restore. That decides whether a cluster is protected. */
export type RestoreDanger =
  /** A restore may fail, or lose more writes than `backup.maxAge` allows. The cluster is not protected, and `status` fails. */
  | 'yes'
  /** A recent backup restores, but may lack something, or not in every way. No summary calls the cluster protected. */
  | 'partly'
  | 'no';

/** How the daemon, its notifications and the alerts treat a finding. All fields are required, because no default is safe. */
export interface Behavior {
  readonly scope: Scope;
  readonly foundBy: Finder;
  /** What the check must reach. While any of it is out of reach, the finding is not resolved. If in doubt, list it. */
  readonly needs: readonly Need[];
  /** A standby can check it too. It probes the members, runs the doctor and lists the stores, but does no other work. */
  readonly standby: boolean;
  readonly notify: Delay;
  readonly alert: AlertSource;
}

/** What the problem is about. That decides whether a notification names the host, and which host may resolve it. */
type Scope =
  /** etcd as all hosts see it. */
  | 'cluster'
  /** A certificate. Hosts may see different ones. */
  | 'certificate'
  /** The backups. Hosts may see different ones if a store is a directory. */
  | 'backups'
  /** Like `backups`, but only the active daemon keeps it in order, so a standby ignores it in its own directory. */
  | 'upkeep'
  /** A store itself. Only its host can check a directory. */
  | 'store'
  /** The member, the disks, the settings or the network of this host. Only this host can check it. */
  | 'host'
  /** The daemon, without a cluster. */
  | 'daemon'
  /** The host of the daemon, without a cluster. */
  | 'daemon-host';

/** How a daemon learns of the problem. That decides which result is new enough to resolve it. */
type Finder =
  /** Only a doctor run finds it, whether scheduled or manual. */
  | 'doctor'
  /** The daemon evaluates it from its own listings, jobs and signals, and ignores the result of an older doctor run. */
  | 'daemon'
  /** Like `daemon`, but only a standby sees it, and so sends the notification. */
  | 'standby'
  /** Like `daemon`, from the last maintenance round. */
  | 'maintenance'
  /** A doctor run finds it, until maintenance has measured the growth of the database. */
  | 'maintenance-or-doctor'
  /** One probe of the members proves it, because no restart causes it. */
  | 'probe'
  /** The status page shows it after one probe. Restarts cause it too, so notifications and metrics wait for a confirmation. */
  | 'probe-then-doctor';

export type Need =
  /** A response from any member. */
  | 'any-member'
  /** A cluster with quorum. The members that respond show the problem, wherever it is. */
  | 'quorum'
  /** Quorum, and a response from each voter, because one member alone may have the problem. */
  | 'every-voter'
  /** The database sizes and quotas that the members report. */
  | 'database-sizes'
  /** The free space on the disks of this host's members. */
  | 'member-disks'
  /** A listing of any store. */
  | 'any-store'
  /** A listing of the stores that the finding has as its subject, or else of all, because one store alone may have the problem. */
  | 'its-store'
  /** A complete backup that is known, or else a listing of all stores. */
  | 'newest-backup'
  /** The result of that step in backup/advisory.ts. */
  | `step:${'v2-data' | 'host-files' | 'encryption-keys' | 'kept-keys' | 'space-forecast' | 'volumes'}`;

/** When the daemon sends the first notification. */
type Delay =
  | 'at-once'
  /** After `notify.after`, a minute by default. */
  | 'soon'
  /** After 60 times as long, because the problem often clears automatically, or can wait. */
  | 'if-lasting'
  /** In this state, the daemon cannot send a notification. */
  | 'never';

/**
 * Which daemon's report fires the generated Prometheus alert, or why there is none. A rule in tools/monitoring that
 * names the finding replaces the generated one.
 */
type AlertSource =
  | 'active-daemon'
  /** A standby may be the only daemon that sees the problem. */
  | 'any-daemon'
  /** It explains a missing member or an outage, which has the alert. */
  | 'none-symptom-alerts'
  /** It gives the daemon's next backup a shortfall, which fires the alert for failed backups. */
  | 'none-shortfall-alerts'
  /** Only a command reports it, such as a manual `doctor`. */
  | 'none-command-only'
  /** It lasts only while the daemon exits. */
  | 'none-too-brief';

export function hasAlert({ alert }: Behavior): boolean {
  return alert === 'active-daemon' || alert === 'any-daemon';
}
