/** The facts from which `recover` decides, and the names of its steps. They are plain data, and IDs are in hex. */
import type { WardenError } from '../../errors.ts';
import type { Claim } from '../../format/claim.ts';
import type { Succession } from '../../format/succession.ts';

export interface OldMember {
  readonly id: string;
  /** The ID, if the member has never started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** The addresses at which this host can query it. */
  readonly clientUrls: readonly string[];
  readonly learner: boolean;
  /**
   * `self`: the member of this host. `responds`: it reports its status. `listens`: only its peer port accepts
   * connections. `stopped`: its host refuses connections. `unknown`: its host does not respond. `replaced`: a member of
   * another cluster runs at its address.
   */
  readonly state: 'self' | 'responds' | 'listens' | 'stopped' | 'unknown' | 'replaced';
}

/** A cluster that the recovery supersedes. */
export interface OldCluster {
  /** Undefined if the only evidence of the cluster is a snapshot file. */
  readonly clusterId: string | undefined;
  readonly members: readonly OldMember[];
}

/** A linearizable read through one voter. `unknown`: it failed for a reason that says nothing about the quorum. */
export type Read =
  | { readonly member: string; readonly outcome: 'ok' | 'no-quorum' }
  | { readonly member: string; readonly outcome: 'unknown'; readonly reason: string; readonly hint?: string | undefined };

export interface RunningCluster {
  readonly clusterId: string;
  /** The client URL at which it responds. */
  readonly endpoint: string;
  /** False if its succession records cannot be read, for example without a password. */
  readonly isIdentified: boolean;
}

/** What runs at the members' addresses, and what the stores know, at one time. */
export interface Observation {
  /** The cluster of this host comes first. */
  readonly clusters: readonly OldCluster[];
  /** Through the voters of the first cluster. */
  readonly reads: readonly Read[];
  readonly running: readonly RunningCluster[];
  /** Merged, from the stores and from all clusters that respond. */
  readonly successions: readonly Succession[];
  /** The claims that stand. `isLive`: the claiming process has responded, not only a store. */
  readonly claims: readonly (Claim & { readonly isLive: boolean })[];
}

/** The cluster of the newest backup, if the cluster of this host does not explain that backup. */
export interface StoredCluster extends OldCluster {
  readonly backupId: string;
  readonly revision: bigint;
  /** The cluster of this host was restored from these stores, in place of that cluster or as a clone beside it. */
  readonly isRestored: boolean;
}

export interface DiskFacts {
  readonly revision: bigint;
  /** The database and the raft log are readable, and fit together. */
  readonly isIntact: boolean;
  /** Why it does not have the history of the newest backup, which has the same cluster ID. */
  readonly differsFromBackup: string | undefined;
  /** That backup counts as accepted only because a later generation does, as after the undo of a recovery. */
  readonly isBackupUnconfirmed?: boolean;
}

/** The observation of the cluster that this host's data and settings belong to. */
export interface SituationFacts extends Observation {
  readonly stored: StoredCluster | undefined;
  /** Former members that run as clusters of their own, with the cluster ID of this host. */
  readonly twins?: readonly OldMember[];
  /** What this host's damaged disk, or its interrupted rebuild, lists. That may be older or newer than any other list. */
  readonly staleMembers?: readonly OldMember[];
  /** Undefined if this host has no readable database of that cluster. */
  readonly own: DiskFacts | undefined;
  /** Set if this host has the data of another cluster of several members, and the stores have not accepted the running one. */
  readonly displaced?: { readonly clusterId: string; readonly revision: bigint } | undefined;
  /** The highest revision that a responding member reports. */
  readonly reported: bigint;
  /** The local member serves data that only its open files hold. */
  readonly runsOnDeletedFiles: boolean;
  readonly hasAlarm: boolean;
}

export interface ConfirmedRebuild {
  /** The source as the operator named it. Empty if the recovery chose it. */
  readonly named: string;
  readonly hadQuorum: boolean;
  /** Undefined for `--no-bump`, and if no client can have seen a later revision. */
  readonly bump?: string | undefined;
  readonly omitsLeaderKeys?: boolean;
  /** The cluster of this host comes first. */
  clusters: readonly OldCluster[];
  /** The names of the members that the operator declared off. */
  lost: readonly string[];
  /** The names of the members that have to be stopped first. */
  running: readonly string[];
  /** The IDs of the members that `--join` had stopped before. */
  readonly survivors?: readonly string[];
  /** The hosts of the members that the source lists, which may have left the cluster since. */
  readonly sourceHosts?: readonly string[];
  /** No etcd binary can run the new member at a private address, so its data is verified after its start. */
  readonly verifiesInPlace?: boolean | undefined;
  readonly controlPlane?: { readonly isNewHost: boolean; readonly leftovers?: readonly string[] } | undefined;
}

export interface Joining {
  /** As the operator gave it. */
  readonly host: string;
  /** The client URL of the recovered member. */
  readonly endpoint: string;
}

export interface RunProgress {
  /** The finished steps, including those of an undo. */
  done: RecoveryStepName[];
  state: 'running' | 'finished' | 'undoing' | 'undone';
  /** This run or an unfinished one before it has begun to stop the member or its clients. */
  wasStopped?: boolean;
  /** The ID of the new cluster. It is set before any data is moved. */
  successor?: string;
  /** The stores have yet to receive the succession and a backup, or the withdrawal. */
  owesStores?: boolean;
  /** A store may have the record of the new cluster. */
  isPublished?: boolean;
  /** Its undo leaves the data directory as it is. */
  keepsData?: boolean;
}

export interface PastRebuild extends RunProgress {
  readonly mode: 'rebuild';
  readonly rebuild: ConfirmedRebuild;
  /** The serial of the last claim or withdrawal that was sent to the stores. */
  claimSerial?: number;
  /** Set before the new member starts at its real address. Clients may have written to it since. */
  mayHaveServed?: boolean;
}

export interface PastJoin extends RunProgress {
  readonly mode: 'join';
  readonly joining: Joining;
}

/** What the journal of this host says. */
export type PastRun = PastRebuild | PastJoin;

/** `joinHost` is the value of `--join`. */
export type CommandMode = { readonly mode: 'recover' | 'undo' } | { readonly mode: 'join'; readonly joinHost: string };

export type Command = CommandMode & CommandOptions;

interface CommandOptions {
  /** The ID of the cluster after `--undo`. Without it, the last run on this host is meant. */
  readonly undone?: string | undefined;
  /** The source as the operator named it, or empty. */
  readonly named: string;
  /** The values of `--lost`. */
  readonly lost: readonly string[];
  /** The IDs of the members that `--survivor` shows to be stopped by `--join`. */
  readonly survivors: readonly string[];
}

export interface HostFacts {
  readonly name: string;
  /** As `--from-data-dir` takes it: for a pod, its PVC. */
  readonly dataDir: string;
  readonly isPod?: boolean;
  readonly hasData: boolean;
  /** Of the data that is in the directory now. */
  readonly clusterId: string | undefined;
  /** etcd is supposed to run, even if it crashes. */
  readonly isStarted: boolean;
  readonly forcesNewCluster: boolean;
  /** etcd cannot start on these files, even if all its data can be read from them. */
  readonly hasDamagedFiles?: boolean;
  /** `new`: a kubeadm host without an etcd manifest. `unusable`: its control plane cannot start as it is. */
  readonly controlPlane: 'new' | 'unusable' | undefined;
  /** The journal's run has moved data aside that is gone by now. */
  readonly hasLostOldData: boolean;
  /** The journal's rebuild is halfway, and something else has since replaced or removed the data that it built. */
  readonly isOvertaken?: boolean;
  /** Sentences with the commands that recover data which earlier attempts have moved aside. */
  readonly waysBack?: readonly string[];
  readonly hasStores: boolean;
  /** The ID of the backup that `--latest` means now. */
  readonly newestBackup?: string | undefined;
  /** The cluster IDs of the backups. Undefined if no store could be listed. */
  readonly backedUp: readonly string[] | undefined;
}

/** What runs at the address after `--join`. */
export type Target =
  | { readonly kind: 'unreachable'; readonly reason: string }
  | { readonly kind: 'same'; readonly clusterId: string }
  | { readonly kind: 'unrelated'; readonly clusterId: string; readonly predecessor: string | undefined }
  | {
      readonly kind: 'successor';
      /** The recovery that superseded the cluster of this member. */
      readonly succession: Succession;
      /** The recovery that built the cluster there. After a second attempt, it is a later one. */
      readonly origin: Succession;
      /** It does not follow the cluster of this member. Both were recovered from a common one. */
      readonly isParallel?: true;
    }
  | { readonly kind: 'barred'; readonly refusal: WardenError };

/** These facts cost time or load, so the decision requests each one when it needs it. */
export interface GatheredFacts {
  readonly situation: SituationFacts;
  /** The clusters that an unfinished rebuild supersedes. */
  readonly superseded: Observation;
  /** The cluster that the journal's run has built or joined. */
  readonly successor: Observation & { readonly hasRemovedMembers?: boolean | undefined };
  /** A running member of this cluster ID whose history differs from that of this host's data. */
  readonly history: { readonly differs: { readonly member: string; readonly reason: string } | undefined };
  /** What `member replace` finds wrong with this host's member. `replacing`: it is not listed, or its replacement has begun. */
  readonly health: 'healthy' | 'broken' | 'down' | 'replacing';
  /** What `doctor` finds on this host, if that keeps the member down although neither its data nor its peers are gone. */
  readonly diagnosis: { readonly fault: { readonly message: string; readonly fix: string } | undefined; readonly isDataGone?: boolean };
  /** A cluster that this host cannot reach, and from which a store has just received data. */
  readonly writes: { readonly writing: { readonly clusterId: string; readonly evidence: string } | undefined };
  /** The members that the chosen data lists, as they are now, and its cluster ID. */
  readonly source: { readonly clusterId: string | undefined; readonly members: readonly OldMember[] };
  readonly target: {
    readonly endpoint: string;
    readonly found: Target;
    /** A `recover` waits for the members of the cluster at that endpoint. */
    readonly isAnnounced: boolean;
    /** False while the other host is still given time. */
    readonly isFinal: boolean;
  };
}

export interface Facts extends Partial<GatheredFacts> {
  readonly command: Command;
  readonly host: HostFacts;
  readonly journal: PastRun | undefined;
}

export interface Gather {
  readonly action: 'gather';
  readonly fact: keyof GatheredFacts;
}

export interface RebuildDecision {
  readonly action: 'rebuild' | 'resume';
  readonly clusters: readonly OldCluster[];
  readonly quorum: 'yes' | 'no' | 'unknown';
  /** The members that have to stop, or that were asked to and did. */
  readonly running: readonly string[];
  /** The members that the operator has to declare off. */
  readonly undeclared: readonly OldMember[];
  /** The data is intact, and etcd is only stopped. */
  readonly startMaySuffice: boolean;
  /** The finished steps that run again. */
  readonly again: readonly RecoveryStepName[];
}

export interface JoinDecision {
  readonly action: 'join';
  readonly endpoint: string;
  /** `take-back`: an unfinished rebuild on this host is taken back first. */
  readonly start: 'new' | 'resume' | 'take-back';
  /** This member was left behind, so it may join a parallel recovery, even one that responds only later. */
  readonly mayJoinParallel: boolean;
  /** Undefined if the new cluster does not run yet. */
  readonly succession: Succession | undefined;
  readonly endsQuorum: boolean;
}

/** An undo takes back a bump that clients have seen. It is `optional` if the cluster works, and no host has begun the undo. */
export type BumpReversal = 'optional' | 'under-way';

export interface UndoDecision {
  readonly action: 'undo';
  /** The new cluster, if this host's member may still be a part of it. */
  readonly cluster: OldCluster | undefined;
  readonly undeclared: readonly OldMember[];
  readonly endsQuorum: boolean;
  /** The data in the directory is not that of the run, and stays. */
  readonly keepsData?: true;
  readonly revertsBump?: BumpReversal | undefined;
  readonly again: readonly RecoveryStepName[];
}

export interface RepairDecision {
  readonly action: 'repair';
  readonly startMaySuffice: boolean;
}

export interface NothingToDo {
  readonly action: 'none';
  /** `never-joined`: there is nothing to take back, but the old member may have to be started. */
  readonly why: 'healthy' | 'joined' | 'undone' | 'never-joined';
}

// The names of the steps of a recovery. JSON and journals contain them, and a restore plan has the same name for the same step.

type HostStopName = 'stop-clients' | 'stop-etcd';
export type HostStepName = HostStopName | 'start-clients' | 'restart-kubelet';
export type RebuildStepName =
  | HostStepName
  | ('stop-others' | 'control-plane' | 'restore' | 'configure' | 'check' | 'start-etcd' | 'record' | 'register-node')
  | ('publish' | 'backup');
export type JoinStepName = HostStepName | 'wait' | 'join';
export type UndoStepName = `undo-${HostStopName | 'leave' | 'restore' | 'withdraw' | 'start-etcd' | 'start-clients'}`;

export type PodStopName = 'pause-gitops' | 'keep-claims' | 'stop-etcd';
export type PodRebuildStepName =
  | PodStopName
  | ('replace-claims' | 'restore' | 'copy' | 'start-etcd' | 'check' | 'record' | 'publish' | 'resume-gitops' | 'backup');
export type PodUndoStepName = `undo-${PodStopName | 'restore' | 'withdraw' | 'start-etcd' | 'resume-gitops'}`;

export type RecoveryStepName = RebuildStepName | JoinStepName | UndoStepName | PodRebuildStepName | PodUndoStepName;
