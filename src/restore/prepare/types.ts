/** The input and the result of `prepareRestore`. */
import type { LatestGuard } from '../../backup/series/latest.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { WardenError } from '../../errors.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { Logins } from '../../mvcc/login-types.ts';
import type { ValueCheckOptions } from '../from-member/value-check.ts';
import type { DataDirOptions } from '../from-member/data-dir-source.ts';
import type { Survivor } from '../from-member/survivor.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import type { SnapshotSummary } from '../build/snapshot-source.ts';
import type { MemberOptions } from '../build/targets.ts';
import type { BuilderChoice, BuildRequest, Content } from '../build/types.ts';
import type { ChosenMinor } from '../build/release.ts';
import type { Store } from '../../store/types.ts';
import type { ChosenRecoveryPoint } from '../changes/recovery-point-choice.ts';
import type { BackupSelector } from '../choose-backup.ts';
import type { LocationOptions } from '../locate.ts';
import type { Replacement } from '../membership.ts';
import type { RunningCheck } from '../running-members.ts';
import type { LeaseAdvice } from './lease-advice.ts';
import type { PlannedTarget } from './purpose.ts';

export interface FileSelector {
  readonly file: string;
  /** Set if it is the database of a member that has lost its raft log. Its values are then compared with the backups. */
  readonly withoutLog?: Omit<ValueCheckOptions, 'path'> | undefined;
  readonly revision: bigint | undefined;
}

export interface MemberSelector {
  readonly member: DataDirOptions;
  readonly revision: bigint | undefined;
}

/** The options of a restore, as the user gave them. */
export interface RestoreOptions
  extends LocationOptions, Pick<BuildRequest, 'acceptSuspect' | 'attempt' | 'builder' | 'etcdutl' | 'replace'> {
  readonly source: FileSelector | MemberSelector | BackupSelector;
  /** Read only from the store with this name. */
  readonly store: string | undefined;
  readonly members: MemberOptions;
  readonly token: string | undefined;
  /** The token is random, not the user's. */
  readonly isTokenGenerated?: boolean;
  readonly content: Omit<Content, 'revision'>;
  /** The cluster is configured with `compaction: off`. */
  readonly keepsHistory?: boolean;
  readonly etcdVersion: string | undefined;
  readonly owner: string | undefined;
  /** Works as in etcdutl, and applies only to files. */
  readonly skipHashCheck: boolean;
  /** The restore may turn authentication off. */
  readonly acceptsNoAuth?: boolean | undefined;
}

export interface RestoreInputs {
  /** Empty for a file, which needs no catalog either. */
  readonly stores: readonly Store[];
  readonly catalog: Catalog | undefined;
  /** Opens the stores if a member's database turns out to be damaged. An intact one needs no store. */
  readonly withBackups?: ((work: (backups: BackupInputs) => Promise<void>) => Promise<void>) | undefined;
  /** The stores that contain the change log. Default: `stores`. */
  readonly changeStores?: readonly Store[] | undefined;
  readonly identities: readonly string[] | undefined;
  readonly access: ClusterAccess | undefined;
  /** The certificates of `access` were found on this host. Only the members of that cluster may get them. */
  readonly isDetected?: boolean;
  /** The etcd instances of this host, if the caller has just listed them. */
  readonly instances?: readonly EtcdInstance[] | undefined;
  /** Undefined if other cluster names do not matter. */
  readonly guardLatest?: LatestGuard | undefined;
  /** Formats the current command with another source, such as `ID --revision N`, or with other flags. */
  readonly rerun?: ((...source: string[]) => string) | undefined;
}

export type BackupInputs = Pick<RestoreInputs, 'stores' | 'catalog' | 'identities'>;

export interface PreparedRestore {
  readonly request: BuildRequest;
  /** The operator's token, or the next one if its cluster has run. The token of the cluster may have a suffix. */
  readonly givenToken: string | undefined;
  /** Clients that log in with a password need no restart. `recover` chooses its bump later, and decides this itself. */
  readonly rejectsOldTokens: boolean;
  readonly chosen: ChosenRecoveryPoint | undefined;
  /** The member whose data directory is the source. */
  readonly survivor: Survivor | undefined;
  /** Undefined when the first pages of the backup could not be read. */
  readonly summary: SnapshotSummary | undefined;
  /** Those of the restored data, with the changes in a member's raft log. Undefined if they cannot be read. */
  readonly logins?: Logins | undefined;
  /** Its notes are among {@link notes} too. */
  readonly leases: LeaseAdvice;
  /** The highest revision that the stores, the replaced data or the running members show. */
  readonly highestRevision: bigint;
  readonly minor: ChosenMinor;
  /** The expected builder. It can change once the full backup has been read. */
  readonly builder: BuilderChoice;
  readonly platform: DetectedPlatform;
  /** Set if a flag must choose the directory to replace, or if etcd would not see that directory. Only a preview can continue. */
  readonly doubt: WardenError | undefined;
  /** All members of the new cluster, including those on other hosts. */
  readonly everyTarget: readonly PlannedTarget[];
  readonly replacement: Replacement;
  /** False if no configured endpoint responds, so that querying the old cluster would be useless. */
  readonly responding: boolean;
  /** What runs at the addresses of the new cluster. Its refusal is also among {@link refusals}. */
  readonly running: RunningCheck;
  /** The cluster of the data and its other generations, in hexadecimal. Empty for a snapshot file. */
  readonly clusterIds: readonly string[];
  readonly notes: readonly string[];
  /** The notes that name newer data in the stores, beyond those of `chosen`. */
  readonly passedOver: readonly string[];
  /** They name a newer snapshot that is not among the backups. */
  readonly warnings: readonly string[];
  /** Reasons to refuse the restore. Nothing has been changed yet. */
  readonly refusals: readonly WardenError[];
  close(): Promise<void>;
}
