import type { WardenError } from '../../errors.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Metrics } from '../../telemetry/metrics.ts';
import type { Clock } from '../clock.ts';
import type { JobQueue } from '../jobs/queue.ts';
import type { LeadershipState } from './leader-election.ts';

export interface ClusterContext {
  readonly queue: JobQueue;
  readonly clock: Clock;
  /** Adds the cluster name to each log line. */
  readonly logger: Logger;
  readonly metrics: Metrics;
  /** Undefined until the daemon knows whether it was elected. */
  readonly leadership: () => LeadershipState | undefined;
  /** Returns a number from 0 to 1. */
  readonly random: () => number;
  /** Makes the scheduler call `tick` now. */
  readonly wake: () => void;
  /** Returns the other clusters with this cluster's heartbeat URL that have failed, or are overdue. */
  readonly failingHeartbeatPeers?: () => readonly string[];
  /** Aborted when the daemon stops or the cluster is removed. No new work may start after that. */
  readonly stopping: AbortSignal;
}

export interface JobFailure {
  /** In Unix milliseconds. */
  readonly atMs: number;
  readonly code: string;
  readonly message: string;
  readonly hint: string | undefined;
}

export function failureAt(atMs: number, { code, message, hint }: WardenError): JobFailure {
  return { atMs, code, message, hint };
}
