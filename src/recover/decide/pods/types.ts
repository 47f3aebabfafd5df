/** The facts from which `recover --statefulset` decides, and its decisions. They are plain data, and IDs are in hex. */
import type { DiskLogins } from '../../../mvcc/login-types.ts';
import type { Evidence, History, LossAccount, Omission, OtherHistory } from '../../../restore/loss/account/types.ts';
import type { DataSource } from '../../../restore/candidates/types.ts';
import type { BumpReversal, Command, ConfirmedRebuild, Observation, OldCluster, PastRebuild, RecoveryStepName } from '../types.ts';

export interface VolumeData {
  readonly kind: 'data';
  readonly disk: DataSource;
  readonly fingerprints: readonly string[];
  readonly memberIds?: readonly string[];
  /** Undefined if they cannot be read. */
  readonly logins?: DiskLogins | undefined;
  /** What the stores say against it: the newest backup has another history, or a recovery has superseded this cluster. */
  readonly objection: 'other-history' | 'superseded' | undefined;
}

/** `absent`: the PVC does not exist, or has no volume yet. `unknown`: no pod could read it, so it may have any data. */
export type Volume = VolumeData | { readonly kind: 'absent' | 'empty' } | UnreadableVolume;

interface UnreadableVolume {
  readonly kind: 'unknown';
  readonly reason: string;
  /** Its node is known to work, so the fault is in the volume or its PVC. */
  readonly isNodeUp?: boolean;
}

export interface PodFacts {
  /** The name of its member. */
  readonly name: string;
  /** The PVC of the data directory. */
  readonly claim: string;
  readonly peerUrls: readonly string[];
  /** The other words by which an operator can name it: its pod, and the node of that pod. */
  readonly podName: string;
  readonly node: string | undefined;
  /** Its etcd container runs. */
  readonly isRunning: boolean;
  readonly volume: Volume;
  /** The data directories that restores and replacements have moved aside on its volume. */
  readonly moved: readonly string[];
}

/** What a volume had when the recovery stopped the pods. */
export interface VolumeBefore {
  readonly hasData: boolean;
  /** An etcd that could not join leaves files, but no revision. */
  readonly isEmpty: boolean;
  /** The end of its raft log. */
  readonly index: string | undefined;
  /** Older journals lack it. */
  readonly clusterId?: string | undefined;
  /** Undefined if its records cannot be read. Older journals lack it. */
  readonly history?: HistoryMark | undefined;
  /** Undefined if its logins cannot be read. Older journals lack it. */
  readonly hasAuth?: boolean | undefined;
  readonly movedBefore: readonly string[];
}

/** Tells a database from another one with the same IDs and the same raft index. */
export interface HistoryMark {
  readonly revision: string;
  /** The number of raft log entries after that revision. */
  readonly unapplied: number;
  readonly fingerprints: readonly string[];
}

/** The arguments of an account of given-up writes. They are plain JSON. */
export interface Histories {
  readonly kept: History;
  readonly others: readonly OtherHistory[];
  readonly omissions: readonly Omission[];
}

/** What the journal of a StatefulSet says. */
export interface PastPodRun extends PastRebuild {
  readonly rebuild: ConfirmedRebuild & { readonly source: { readonly kind: 'disk' | 'backup' | 'changes' | 'file' } };
  /** The member on whose volume the database is built. */
  readonly builder: string;
  /** The values of `--lost`. They may name a node, which no pod shows any more once it is stopped. */
  readonly lostAs: readonly string[];
  readonly hasStores: boolean;
  /** As of the confirmation. */
  readonly histories: Histories;
  /** What the last resume has given up. The next one no longer finds it on a volume that has the new data. */
  readonly resumeLoss?: LossAccount;
  /** What the undo gives up, for a run that continues it after the data was put back. */
  readonly undoLoss?: LossAccount;
  /** The `persistentVolumeClaimRetentionPolicy` to put back. */
  retention?: unknown;
  /** The GitOps objects that this recovery has paused, and has to resume. */
  paused: readonly string[];
  /** By member. It is set before any data is moved. A member that has got a new PVC since is left out. */
  before?: Readonly<Record<string, VolumeBefore>>;
  /** Set once the builder has the new data. */
  restoreRecord?: { readonly revision: string; readonly raisedFrom?: string };
  /** The members that have their new data, with the paths of the old data. */
  oldData: Record<string, readonly string[]>;
}

export interface SetShape {
  readonly name: string;
  readonly replicas: number;
  /** A scale-down deletes the PVCs. */
  readonly deletesPvcs: boolean;
  /** Argo CD or Flux manages it, and can be paused. */
  readonly hasGitOps: boolean;
}

export interface RebuildVerdict {
  readonly action: 'rebuild';
  readonly clusters: readonly OldCluster[];
  readonly quorum: 'yes' | 'no' | 'unknown';
  /** Without the volumes of the other members. */
  readonly histories: Histories;
  /** By member: how its records compare with those on the volume of this one. */
  readonly comparisons: Readonly<Record<string, Evidence>>;
}

/** What the rules for a host say about one member. Its helper pod applies them. */
export type Verdict =
  | RebuildVerdict
  | { readonly action: 'repair'; readonly loss: LossAccount }
  /** `broken` names the other members that do not work. */
  | { readonly action: 'none'; readonly broken: readonly string[] }
  /** Its data seemed to be the newest, but a full read has shown that another member has better data. */
  | { readonly action: 'skip'; readonly reason: string };

/** What the stores and the members' addresses show about the clusters of the journal. */
export interface Surroundings extends Observation {
  /** The backups and the change log of the cluster that the journal's run has built. */
  readonly stored: readonly OtherHistory[];
}

/** What one member of the new cluster says about the keys that clients have changed. No omission means that they have changed none. */
export type Written = { readonly kind: 'counted'; readonly omissions: readonly Omission[] } | { readonly kind: 'unknown' };

export interface SetCommand extends Pick<Command, 'named' | 'lost'> {
  readonly mode: 'recover' | 'undo';
  /** The value of `--from-data-dir` or `--member`. */
  readonly wanted: string | undefined;
  readonly acceptsNoAuth?: boolean | undefined;
}

export interface SetFacts {
  readonly command: SetCommand;
  readonly set: SetShape;
  readonly journal: PastPodRun | undefined;
  /** The other facts cost time or load, so the decision requests each one when it needs it. */
  readonly pods?: readonly PodFacts[];
  readonly surroundings?: Surroundings;
  readonly written?: Written;
  /** By member. */
  readonly verdicts: ReadonlyMap<string, Verdict>;
}

export type SetGather =
  | { readonly action: 'gather'; readonly fact: 'pods' | 'surroundings' }
  | { readonly action: 'gather'; readonly fact: 'written'; readonly member: string }
  /** The data of the members in `skipped` does not count. */
  | { readonly action: 'gather'; readonly fact: 'verdict'; readonly member: string; readonly skipped: readonly string[] };

/** What every plan that changes something has. */
interface Change {
  /** The pods that the steps stop or write to. */
  readonly touched: readonly PodFacts[];
  readonly loss: LossAccount;
}

export interface SetRebuild extends Change {
  readonly action: 'rebuild';
  readonly member: string;
  readonly skipped: readonly string[];
  readonly clusters: readonly OldCluster[];
  readonly histories: Histories;
  /** Most volumes are intact, and the StatefulSet is only scaled to 0. */
  readonly startMaySuffice: boolean;
}

export interface SetRepair extends Change {
  readonly action: 'repair';
  readonly member: string;
}

export interface SetResume extends Change {
  readonly action: 'resume';
  /** Those of the journal, and the rivals that the operator declares lost. */
  readonly clusters: readonly OldCluster[];
  /** The finished steps that run again. */
  readonly again: readonly RecoveryStepName[];
}

export interface SetUndo extends Omit<SetResume, 'action'> {
  readonly action: 'undo';
  /** The pods whose old data was removed, so that they stay down. */
  readonly cleaned: readonly PodFacts[];
  readonly revertsBump: BumpReversal | undefined;
}

/** Later events have overtaken the run, so its undo only puts back the settings that it has changed. */
export interface SetRelease extends Change {
  readonly action: 'release';
  readonly reason: string;
}

export type SetChange = SetRebuild | SetRepair | SetResume | SetUndo | SetRelease;

export type SetPlan =
  | SetChange
  | { readonly action: 'none'; readonly why: 'undone' }
  | { readonly action: 'none'; readonly why: 'healthy'; readonly member: string };
