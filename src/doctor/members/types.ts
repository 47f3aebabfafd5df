import type { ClusterView } from '../../etcd/types.ts';
import { MINUTE_MS } from '../../util/units.ts';
import type { MetricsSample } from '../metrics-sample.ts';
import type { NewSetting } from '../../platform/settings.ts';
import type { Finding } from '../types.ts';

export interface MembersObservation {
  readonly view: ClusterView;
  /** Metrics samples by hex member ID. Members without a sample are omitted. */
  readonly samples: ReadonlyMap<string, Pick<MetricsSample, 'quotaBytes' | 'clockAheadMs' | 'openFiles' | 'maxFiles' | 'failedWrites'>>;
}

export interface Condition {
  /** Identifies the condition for as long as it lasts. */
  readonly key: string;
  readonly finding: Finding;
  /**
   * The grace period: restarts, additions and upgrades cause the same condition for this long, so a scheduled run
   * reports it only afterward.
   */
  readonly graceMs: number;
  /** Set if only its duration distinguishes the condition from a change in progress. A single probe does not report it. */
  readonly needsTime?: true;
  /** The etcd settings that fix the condition. */
  readonly settings?: readonly NewSetting[];
  /** The names of the members that have these settings already. */
  readonly unchanged?: readonly string[];
}

/** The grace period for a host restart. With a 15-minute schedule, a condition is reported when it is observed twice. */
export const RESTART_GRACE_MS = 10 * MINUTE_MS;
/** The grace period for an upgrade or a member replacement. */
export const CHANGE_GRACE_MS = 24 * 60 * MINUTE_MS;
