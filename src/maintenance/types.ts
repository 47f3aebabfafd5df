/** Types shared across the maintenance code. The planner has its own types. */
import type { Caveats } from './observe/caveats.ts';
import type { Action, ClusterState, Growth, Notice, Plan, Quota, QuotaWarning, RevisionMark, Work } from './planner/types.ts';

export interface MaintainRequest {
  readonly cluster: string;
  /** Members can be given by name, ID or endpoint. */
  readonly work: Work;
  /** The active daemon may act without the lock, which etcd does not grant under NOSPACE. */
  readonly elected: boolean;
  /** A manually started command waits until another process has finished its work. */
  readonly manual?: boolean;
  /** No daemon samples the cluster, so the round records the current revision. Later rounds then know its age. */
  readonly withoutDaemon?: boolean;
  readonly growth?: Growth | undefined;
  /** Counts the live keys even far from the quota. */
  readonly countsLiveData?: boolean;
  /** How fast the daemon has seen a file grow although it has free pages. */
  readonly fileBytesPerSecond?: number | undefined;
  /** For how long the daemon has seen each voter cut off from its peers, by member ID. */
  readonly partitionedMs?: Readonly<Record<string, number>> | undefined;
}

export interface Observation {
  readonly state: ClusterState;
  /** Warnings to show to the user. */
  readonly notes: readonly string[];
  readonly caveats?: Caveats;
}

export interface ActionResult {
  readonly action: Action['kind'];
  readonly member: string | undefined;
  readonly tookMs: number;
  /** This field and the next four are set only for a defragmentation. It is the longest time in which the member did not respond. */
  readonly pausedMs?: number;
  readonly beforeBytes?: number;
  readonly afterBytes?: number;
  readonly predictedMs?: number;
  /** The pause or the call took much longer than predicted. */
  readonly overdue?: boolean;
  readonly revision?: string;
  readonly message: string;
}

/** When each kind of step last ran, in ms since the Unix epoch. */
export type LastDone = Readonly<Partial<Record<'compact' | 'defrag' | 'disarm', number>>>;

export interface RoundResult {
  readonly cluster: string;
  /**
   * `done`: all requested steps ran. `nothing`: no step was due. `refused`: a rule stopped the round. `failed`: an
   * unexpected result stopped the round.
   */
  readonly outcome: 'done' | 'nothing' | 'refused' | 'failed';
  readonly actions: readonly ActionResult[];
  readonly plan: Plan;
  /** The last maintenance of the cluster by any etcd-warden process. */
  readonly last?: LastDone;
  readonly notices?: readonly Notice[];
  /** What the first probe of the round could not measure. */
  readonly caveats?: Caveats | undefined;
  /** The warnings that hold after the round. */
  readonly quotaWarnings?: readonly QuotaWarning[];
  /** How long a compaction takes. Set only by the daemon's cuts, which must begin that much earlier. */
  readonly stepMs?: number;
  readonly failure: { readonly code: string; readonly message: string; readonly hint: string | undefined } | undefined;
}

export interface Samples {
  /** The cluster ID in hex, or empty if there are no samples. */
  readonly clusterId: string;
  /** Oldest first, one every few minutes, for two days at most. */
  readonly marks: readonly RevisionMark[];
  readonly sizes: readonly {
    readonly timeMs: number;
    readonly member: string;
    readonly dbSize: number;
    readonly dbSizeInUse: number;
    readonly quota: Quota;
  }[];
}
