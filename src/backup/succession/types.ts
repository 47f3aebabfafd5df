import type { NewestPoint } from '../../changes/newest-point.ts';
import type { Succession } from '../../format/succession.ts';

/** One cluster of a recovery, as far as its members respond. IDs are in hex. */
export interface Side {
  readonly clusterId: string;
  readonly members: readonly { readonly name: string; readonly endpoint: string }[];
  /** Undefined if no member reports its status. */
  readonly quorum: boolean | undefined;
  readonly revision: bigint | undefined;
}

/** One cluster of a dispute. It is plain JSON. */
export interface Party {
  readonly clusterId: string;
  /** The members that respond. */
  readonly members: Side['members'];
  /** Undefined if no member reports its status. */
  readonly revision: string | undefined;
  /** Its data came from a snapshot, so an operator has created it on purpose. */
  readonly isRestored: boolean;
}

/** `taken`: a member of the selected cluster runs at its address. */
export interface RivalVoter {
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly state: 'responds' | 'taken' | 'absent';
  /** Its endpoint neither responds nor refuses connections. */
  readonly mayHang: boolean;
}

/** The endpoints have selected one cluster, but a rival may be the real one, and no recovery relates the two. */
export interface Dispute {
  readonly selected: Party;
  readonly rival: Party;
  /** Empty if the rival does not return its member list. */
  readonly rivalVoters: readonly RivalVoter[];
  /** What shows that the rival is the real cluster. Undefined if nothing decides. */
  readonly evidence: 'stores' | 'revision' | undefined;
}

/** What a running cluster, its former peers and the stores know about its recoveries. */
export interface SuccessionState {
  readonly clusterId: string;
  /** The merged records that concern the cluster, oldest first. Empty if it never took part in a recovery. */
  readonly records: readonly Succession[];
  /** The IDs of records whose old cluster has a quorum and may have kept it. They count as contested, but that is not recorded. */
  readonly uncertain: readonly string[];
  /** This cluster, and those of its predecessors and successors that respond. */
  readonly sides: readonly Side[];
  /** The sides whose key in etcd lacks something that the records say. */
  readonly uninformed: readonly string[];
  /** Addresses of other clusters whose key shows that they have nothing to do with this one. */
  readonly unrelated: readonly string[];
  readonly disputes?: readonly Dispute[];
  /** The newest data of each of these clusters in the stores, by cluster ID. Undefined if the stores were not listed. */
  readonly stored?: Readonly<Record<string, NewestPoint>> | undefined;
  /** Set while the cluster has fewer voters than before its restore, and no operator has accepted that. */
  readonly voters?: { readonly now: number; readonly before: number } | undefined;
}
