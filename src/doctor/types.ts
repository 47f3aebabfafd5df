/** The doctor's results. They are plain JSON, because a daemon job returns them. */
import type { EmptiedCluster } from '../catalog/generations/emptied.ts';
import type { NewestPoint } from '../changes/newest-point.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import type { WorkReport } from './holders.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import type { MaintenanceReport } from '../maintenance/status.ts';
import type { Step } from '../step.ts';
import type { FindingCode } from '../telemetry/findings/findings.ts';
import type { RemedyParts } from '../telemetry/findings/remedy.ts';
import type { MetricsSample, SamplesByMember } from './metrics-sample.ts';
import type { StoredSource } from './stored-backups.ts';
import type { Dispute, SuccessionState } from '../backup/succession/verdict.ts';

/** `host` is reported only if this host has a member that does not respond, or an unfinished recovery. */
export const CHECKS = ['host', 'leadership', 'members', 'quota', 'certificates', 'upgrade', 'backups'] as const;
export type CheckName = (typeof CHECKS)[number];

/** `unknown` means that the check could not measure what it needs. */
export type Verdict = 'ok' | 'unknown' | 'warn' | 'bad';

/** One problem. Its title, explanation and verdict are in the FINDINGS table, under its code. */
export interface Finding {
  readonly code: FindingCode;
  /** The member, store or certificate at fault. */
  readonly subject?: string | undefined;
  /** One sentence with the measured values. It may name addresses, keys, paths and errors. */
  readonly measured: string;
  /** What a first screen shows instead of `measured`, if that repeats the title or has more detail. Not part of the JSON output. */
  readonly cause?: string | undefined;
  /** `measured` without the per-endpoint errors, for use as the reason of a step. Not part of the JSON output. */
  readonly summary?: string;
  /** No member responds, and the network of this host may be the only cause. Not part of the JSON output. */
  readonly isCutOff?: true;
  /** With `no-quorum`: no member responds, so the quorum is unknown. Not part of the JSON output. */
  readonly isUnreached?: true;
  /** With `backup-failed`: the backup is stored, but falls short of its configuration. Not part of the JSON output. */
  readonly isShortfall?: true;
  /** With `isShortfall`: the backup has none of the clients' data. Not part of the JSON output. */
  readonly lacksData?: true;
  /** With `no-backup`: there are backups, but no trusted key has signed any. Not part of the JSON output. */
  readonly isUnsigned?: true;
  /** The cluster was restored or recovered, and awaits its first backup. Not part of the JSON output. */
  readonly isRestored?: true;
  /** With `no-backup` and `too-old`: some store has a recent backup, only not all. Not part of the JSON output. */
  readonly hasRecentCopy?: true;
  /** Further measurements, one sentence each, the most significant first. */
  readonly evidence?: readonly string[];
  /** What to do in this cluster, as one sentence. Defaults to `act` in the FINDINGS table. */
  readonly remedy?: string | undefined;
  /** Set by `remedyWithNote`. Not part of the JSON output. */
  readonly remedyParts?: RemedyParts;
  readonly steps?: readonly Step[];
  /** The stored data that has writes which the cluster lacks, unless it is emptied. Not part of the JSON output. */
  readonly newerData?: NewestPoint | undefined;
  /** Set while the newest backup is of an emptied cluster. Not part of the JSON output. */
  readonly emptied?: EmptiedCluster | undefined;
  /** Which host took which backup, if `newerData` may come from a copied VM. */
  readonly backupHosts?: string | undefined;
  /** The facts of `cluster-disputed`. Not part of the JSON output. */
  readonly dispute?: Dispute;
  /** No adviser replaces these steps, even if there are none. Not part of the JSON output. */
  readonly isFinal?: true;
  /** A `cause` was found on this host, and comes first. A `symptom` follows from it, and shares its steps. Not part of the JSON output. */
  readonly role?: 'cause' | 'symptom';
}

export interface CheckReport {
  readonly check: CheckName;
  readonly verdict: Verdict;
  /** What was measured, as one short sentence with values. It is shown even if there are no findings. */
  readonly measured: string;
  /** The most severe finding comes first. */
  readonly findings: readonly Finding[];
  /** What could not be measured, and why. */
  readonly gaps: readonly string[];
  /** What an operator should know. Notes change neither the verdict nor the exit code. */
  readonly notes?: readonly string[];
  /** The parts of `measured` that limit a restore, and that no finding repeats. Not part of the JSON output. */
  readonly limits?: readonly string[];
  /** The codes that the check could neither report nor rule out. Not part of the JSON output. */
  readonly unchecked?: readonly string[];
  /** A plan for all findings together, such as an upgrade. */
  readonly steps?: readonly Step[];
  /** The earliest expiry of each kind of certificate, in ms since the Unix epoch. It is exported as a metric. */
  readonly expiries?: Readonly<Partial<Record<CertificateKind, number>>>;
}

/** `server` certificates are presented on client ports. `client` is the certificate that etcd-warden uses. `apiserver` are those of the API server on this host. */
export type CertificateKind = 'server' | 'peer' | 'ca' | 'client' | 'apiserver';

export interface DoctorRun {
  readonly cluster: string;
  /** When the run finished, in ms since the Unix epoch. */
  readonly atMs: number;
  readonly checks: readonly CheckReport[];
  /** The codes that the run could neither report nor rule out. Not part of the JSON output. */
  readonly unchecked?: readonly string[];
  /** Those of `unchecked` that lacked a member or the quorum. Not part of the JSON output. */
  readonly unprobed?: readonly string[];
  readonly steps?: readonly Step[];
  /** Only a manual run that reaches etcd reads the active daemon. Not part of the JSON output. */
  readonly daemon?: (WorkReport & { readonly hasAlarm: boolean }) | undefined;
  /** The state for the next run. */
  readonly memory: DoctorState;
}

/** Baselines and cached results of the checks. It is plain JSON, which the daemon keeps between doctor runs. */
export interface DoctorState {
  /** The last metrics samples. */
  figures?: SamplesByMember;
  /** When the first of these runs started, in ms since the Unix epoch. */
  readonly firstRunMs?: number;
  /** Set while the cluster is known to continue its backups. `epoch` changes with each backup and each election. */
  compared?: { readonly epoch: string; readonly raftIndex: string } | undefined;
  /** What a check learned from a backup, with the ID of that backup. Each check reads only its own entry, and validates its shape. */
  readonly learned: Partial<Record<CheckName, { readonly backup: string; readonly value: unknown }>>;
}

export interface CheckContext {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  /** The result of a probe that included linearizable reads. */
  readonly view: ClusterView;
  /** When the probe started, in ms since the Unix epoch. */
  readonly probedAtMs: number;
  /** Two metrics samples taken some time apart, by hex member ID. Members without readable metrics are omitted. */
  readonly samples: ReadonlyMap<string, readonly [before: MetricsSample, after: MetricsSample]>;
  /** `operator` is a manual run. In a run that the daemon schedules, checks write no objects and read no snapshot from a member. */
  readonly by: 'operator' | 'schedule';
  /** The target version of `doctor --upgrade`, such as `3.6` or `3.6.4`. */
  readonly upgradeTo: string | undefined;
  /** The ID of the newest backup, if the daemon knows it. It saves listing the stores when the cached state is for the same backup. */
  readonly newestBackup: string | undefined;
  readonly stored: StoredSource;
  /** Undefined if no member responds. */
  readonly succession?: SuccessionState | undefined;
  /** The members' database sizes, and what maintenance would do. All calls share one probe. */
  readonly maintenance: () => Promise<MaintenanceReport>;
  readonly state: DoctorState;
  readonly context: JobContext;
}

export interface DoctorCheck {
  readonly name: CheckName;
  /** @throws only when the signal aborts */
  run(checkContext: CheckContext): Promise<CheckReport>;
}
