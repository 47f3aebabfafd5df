/** Thresholds shared by the Prometheus alerts, `doctor` and the daemon. */

/** The thresholds at which etcd counts as unhealthy. Durations are 99th percentiles. */
export const HEALTH_THRESHOLDS = {
  /** Other guides use 0.5 s. That is half the usual election timeout, and too late for a warning. */
  fsyncSeconds: 0.1,
  peerSeconds: 0.15,
  leaderChanges: { count: 4, minutes: 15 },
} as const;

/** Maintenance rules that need no attention: nothing is due, etcd or Kubernetes does the work, or the work is deferred. */
export const EXPECTED_REFUSALS: ReadonlySet<string> = new Set([
  'not-needed',
  'nothing-to-gain',
  'done',
  'cooldown',
  'outside-window',
  'kubernetes-compacts',
  'etcd-compacts',
  'compaction-off',
  'no-time-known',
  'keeps-everything',
  'not-armed',
]);
