/** The input of the assessment. The daemon has these facts in memory, and a command gathers them when it runs. */
import type { RecordingReport } from '../../changes/recorder/recording-report.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { QuotaWarning, Refusal } from '../../maintenance/planner/types.ts';
import type { SuccessionState } from '../../backup/succession/verdict.ts';
import type { BackupFacts, Failure } from '../backups/facts.ts';
import type { Finding } from '../types.ts';
import type { QuotaFacts } from '../quota/types.ts';

/** What is absent is unknown, and raises no finding. */
export interface ClusterFacts {
  readonly backups?: HostBackupFacts | undefined;
  /** The last probe of the members. Undefined if none responded. */
  readonly view?: ClusterView | undefined;
  readonly quota?: QuotaFacts | undefined;
  readonly monitoring?: MonitoringFacts | undefined;
  readonly succession?: { readonly state: SuccessionState; readonly findings: readonly Finding[] } | undefined;
  /** Why the member of this host does not respond. */
  readonly causes?: readonly Finding[];
  /** The results of checks that need further requests, such as those of the certificates. */
  readonly checked?: readonly Finding[];
}

export interface HostBackupFacts extends BackupFacts {
  readonly takenBy: BackupTaker;
  /** The active daemon, if it has no backup schedule although this process has. Only a standby knows that there is one. */
  readonly idleDaemon?: { readonly name: string; readonly hasStandby: boolean } | undefined;
  /** How the retention rules of the active daemon differ from those of a running standby. */
  readonly otherRetention?: string | undefined;
  /** What a command finds out about the scheduled backups of this host. A daemon counts its own failures. */
  readonly serviceFailures?: readonly Finding[];
  /** `changes.keep`. Undefined without a change log. */
  readonly changesKeepMs?: number | undefined;
}

/** `unknown`: no daemon is elected, or the election cannot be read. A timer may take the backups, on any host. */
export type BackupTaker =
  | { readonly kind: 'this-process' | 'this-host' | 'unknown' }
  | { readonly kind: 'other-host'; readonly daemon: string }
  /** The cluster is known only from the stores that `file` defines. */
  | { readonly kind: 'watched'; readonly cluster: string; readonly file: string | undefined };

/** What only a daemon knows, because it follows the cluster over time. */
export interface MonitoringFacts {
  /** `immediate` also reports members that may only be restarting. */
  readonly mode: 'immediate' | 'confirmed';
  readonly maintenance: MaintenanceFacts;
  /** Undefined while the probes succeed, and while a restart or an election may explain their failure. */
  readonly failedProbe?: FailedProbe | undefined;
  /** Undefined unless this daemon records the change log. */
  readonly recording: RecordingFacts | undefined;
  /** The findings of the last doctor run, which may be outdated. */
  readonly doctorFindings: readonly Finding[];
}

export interface FailedProbe {
  readonly endpoints: readonly string[];
  readonly error: Error;
}

export interface MaintenanceFacts {
  readonly enabled: boolean;
  /** The alarms, and a loss of quorum that has lasted. */
  readonly signals: Readonly<Partial<Record<'noQuorum' | 'corrupt' | 'noSpace', boolean | undefined>>> | undefined;
  /** Describes a defragmentation that takes much longer than predicted. */
  readonly overdue?: string | undefined;
  readonly last: MaintenanceRound | undefined;
  readonly error: Failure | undefined;
  /** Undefined if no round has run recently. The last doctor run then provides them. */
  readonly quotaWarnings?: readonly QuotaWarning[] | undefined;
}

interface MaintenanceRound {
  readonly noSpace: boolean;
  readonly refusals: readonly Refusal[];
  readonly failure?: { readonly message: string } | undefined;
}

export interface RecordingFacts {
  /** How often changes are uploaded to the stores. */
  readonly everyMs: number;
  readonly keepMs: number;
  /** When this daemon started recording, in Unix milliseconds. */
  readonly sinceMs: number;
  /** Undefined until the job has started. */
  readonly report: RecordingReport | undefined;
}
