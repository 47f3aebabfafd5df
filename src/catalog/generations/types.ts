import type { HistoryComparison } from '../../format/history-comparison.ts';
import type { Manifest } from '../../format/types.ts';

/** Each generation has exactly one state. Those that are neither `clone` nor `unaccepted` are *accepted*. */
export type GenerationState =
  /** It holds all snapshots of other tools, whose history is unknown. */
  | 'imported'
  /** An earlier generation took a backup after this one had started, so this one did not replace it. */
  | 'clone'
  /** It does not continue the generation before it, and no operator, restore or recovery has explained why. */
  | 'unaccepted'
  /** It is the right cluster, and nothing has ended it. It may be running, even if a later generation has started. */
  | 'active'
  /** It is the past of a later generation: it was replaced by an operator or a recovery, released, or accepted only with that one. */
  | 'ended';

/**
 * The backups of one history. A catalog lists the imported generation first, then the clones, and then the others in the
 * order in which they took over. The last one is the *current* generation.
 */
export interface Generation {
  readonly id: string;
  readonly clusterId: string;
  readonly firstId: string;
  readonly state: GenerationState;
  /** An operator has given up its last backup. Like the hold of a backup, this is possible in every state. */
  readonly isReleased: boolean;
  /** False if a later generation may actually be older: the timestamps are uncertain, and no manifest records the order. */
  readonly isOrderKnown: boolean;
}

/** The cluster that a process works for, and whose retention rules it has. */
export type Owner =
  /** It is taken to be the cluster of the current generation, because no measurement says otherwise. That is the usual case. */
  | { readonly kind: 'assumed' }
  /**
   * The cluster at the endpoints continues this generation, or starts it with the backup in progress. That is tentative
   * while the backup has compared only IDs and counters.
   */
  | { readonly kind: 'identified'; readonly generationId: string; readonly isTentative?: true }
  /** It has no generation, and evidence shows that the backups belong to another cluster. */
  | { readonly kind: 'stranger'; readonly evidence: 'endpoints' | 'refusal'; readonly reason: string }
  /** Several clusters use the name, and the endpoints lead to none that has a generation. Its rules remove no cluster's backups. */
  | { readonly kind: 'unknown' };

/** See generations.ts. */
export interface Discontinuity {
  readonly id: string;
  readonly generationId: string;
  readonly asOfMs: number;
  /** An operator has accepted this backup, or a later generation. */
  readonly accepted: boolean;
}

/** The ID and the counters of a running cluster. Within one history, the counters never decrease. */
export interface ObservedCluster {
  readonly clusterId: string;
  readonly revision: bigint;
  readonly raftTerm: bigint;
  readonly raftIndex: bigint;
}

/** The highest counters of all members that respond. Without a quorum, all of them may be lagging. */
export interface ObservedMembers extends ObservedCluster {
  readonly hasQuorum: boolean;
}

/** A cluster with a quorum. A lone member of an old cluster does not show that it is in use. */
export interface LiveCluster extends ObservedCluster {
  /** The member whose records are compared. */
  readonly endpoint: string;
  readonly compareRecords: (manifest: Manifest) => Promise<HistoryComparison>;
}
