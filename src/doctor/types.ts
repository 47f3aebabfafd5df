/** Results of the doctor. They are plain JSON: a job of the daemon returns them. */
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import type { MaintenanceReport } from '../maintenance/status.ts';
import type { Step } from '../step.ts';
import type { FindingCode } from '../telemetry/findings/findings.ts';
import type { RemedyParts } from '../telemetry/findings/remedy.ts';
import type { Figures, FiguresOfMembers } from './figures.ts';
import type { StoredSource } from './stored.ts';

export const CHECKS = ['leadership', 'members', 'quota', 'certificates', 'upgrade', 'backups'] as const;
export type CheckName = (typeof CHECKS)[number];

/** `unknown`: it could not be measured. */
export type Verdict = 'ok' | 'unknown' | 'warn' | 'bad';

/** One problem. Its headline, reason and verdict are in the table FINDINGS, under its code. */
export interface Finding {
  readonly code: FindingCode;
  /** The member, store or certificate at fault. */
  readonly subject?: string | undefined;
  /** One sentence with the measured values. It may name addresses, keys, paths and errors. */
  readonly measured: string;
  /** `measured` without the errors of each endpoint, as the reason of a step. Not part of the JSON output. */
  readonly summary?: string;
  /** Further measurements, most telling first, a sentence each. */
  readonly evidence?: readonly string[];
  /** What to do in this cluster, as one sentence. Default: `act` of the table. */
  readonly remedy?: string | undefined;
  /** Set by `remedyWithNote`. Not part of the JSON output. */
  readonly remedyParts?: RemedyParts;
  readonly steps?: readonly Step[];
}

export interface CheckReport {
  readonly check: CheckName;
  readonly verdict: Verdict;
  /** What was measured, as one short sentence with values. Shown even if all is well. */
  readonly measured: string;
  /** The worst first. */
  readonly findings: readonly Finding[];
  /** What could not be measured, and why. */
  readonly gaps: readonly string[];
  /** A plan for all findings together, such as an upgrade. */
  readonly steps?: readonly Step[];
  /** For metrics: when the first certificate of each kind expires, ms since 1970. */
  readonly expiries?: Readonly<Partial<Record<CertificateKind, number>>>;
}

/** `server`: on client ports. `client`: the one that etcd-warden uses. */
export type CertificateKind = 'server' | 'peer' | 'ca' | 'client';

export interface Examination {
  readonly cluster: string;
  /** Ms since 1970. */
  readonly atMs: number;
  readonly checks: readonly CheckReport[];
  /** What to do now, in this order. */
  readonly steps?: readonly Step[];
  /** For the next examination. */
  readonly memory: Memory;
}

/** What the checks compare with or need not measure again. Plain JSON, which the daemon keeps between two examinations. */
export interface Memory {
  figures?: FiguresOfMembers;
  /** What a check learned from a backup, with the id of that backup. Each check reads only its own entry, and does not trust its shape. */
  readonly learned: Partial<Record<CheckName, { readonly backup: string; readonly value: unknown }>>;
}

/** What the checks of one examination share. */
export interface Scene {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  /** Taken with reads. */
  readonly view: ClusterView;
  /** When the look began, ms since 1970. */
  readonly lookedAtMs: number;
  /** Two readings of the metrics, some time apart. By the hex id of the member; those without readable metrics are missing. */
  readonly figures: ReadonlyMap<string, readonly [before: Figures, after: Figures]>;
  /** `schedule`: the daemon asks. Then a check writes no object, and reads no snapshot from a member. */
  readonly by: 'hand' | 'schedule';
  /** The release of `doctor --upgrade`, such as `3.6` or `3.6.4`. */
  readonly upgradeTo: string | undefined;
  /** Id of the newest backup, if the daemon knows it. It saves listing the stores when the memory is of the same backup. */
  readonly newestBackup: string | undefined;
  readonly stored: StoredSource;
  /** The sizes of the members, and what maintenance would do. All calls share one look. */
  readonly maintenance: () => Promise<MaintenanceReport>;
  readonly memory: Memory;
  readonly context: JobContext;
}

export interface Check {
  readonly name: CheckName;
  /** @throws only when the signal aborts */
  run(scene: Scene): Promise<CheckReport>;
}
