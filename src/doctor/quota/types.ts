import type { ClusterState, Plan, Policy, QuotaWarning } from '../../maintenance/planner/types.ts';
import type { QuotaForecast } from '../../maintenance/status.ts';
import type { Setting } from '../rolling/rolling.ts';
import type { Finding } from '../types.ts';

/** What uses the space in the database, from the key index of a backup. It is plain JSON, which the daemon caches. */
export interface Contents {
  /** When the backup was taken, in ms since the Unix epoch. */
  readonly atMs: number;
  readonly liveBytes: number;
  /** The size of old revisions and tombstones, which a compaction can remove. */
  readonly historyBytes: number;
  /** Printable prefixes, the largest first. */
  readonly prefixes: readonly { readonly prefix: string; readonly bytes: number }[];
}

export interface QuotaFacts {
  readonly state: ClusterState;
  readonly policy: Policy;
  readonly forecast: QuotaForecast | undefined;
  /** Undefined if no backup has a readable key index, or the index was not needed. */
  readonly contents: Contents | undefined;
  /** A sentence about the largest writer, if the quota is at risk. */
  readonly writer?: string | undefined;
  readonly warnings?: readonly QuotaWarning[];
  /** What compacts the history. Undefined if that is unknown, or there is too little history to decide. */
  readonly compactor: 'kubernetes' | 'etcd' | 'none' | undefined;
  /** Whether an etcd-warden daemon maintains this cluster. */
  readonly maintained: boolean;
  /** That daemon's plan for the next round. */
  readonly plan: Pick<Plan, 'refusals' | 'complete'>;
}

/** A finding before its commands are complete. */
export interface QuotaFinding extends Omit<Finding, 'steps'> {
  /** The etcd-warden commands to run before the settings change. */
  readonly before?: readonly WardenStep[];
  /** The settings for a rolling change. */
  readonly change?: readonly Setting[];
  /** The names of the members that do not need the change. */
  readonly unchanged?: readonly string[];
  readonly after?: readonly WardenStep[];
}

export interface WardenStep {
  readonly title: string;
  readonly args: readonly string[];
}
