/**
 * Settings that etcd releases have removed, taken from the flag sets in the source of 3.4.45, 3.5.35, 3.6.16 and 3.7.3,
 * and of the main branch after 3.8.0-alpha.0.
 */

export interface RemovedSetting {
  readonly flag: string;
  /** The first minor version without the setting. */
  readonly minor: number;
  /** Set if only this value was removed. */
  readonly value?: string;
  /** Set if etcd also rejects the setting in a configuration file, where it ignores other unknown settings. */
  readonly refusedInFile?: true;
  /** The replacement. Undefined if the setting must just be removed. */
  readonly instead?: string;
}

/** Since 3.6, these are feature gates. */
const GATES = {
  'compact-hash-check-enabled': 'CompactHashCheck',
  'enable-lease-checkpoint': 'LeaseCheckpoint',
  'enable-lease-checkpoint-persist': 'LeaseCheckpointPersist',
  'initial-corrupt-check': 'InitialCorruptCheck',
  'stop-grpc-service-on-defrag': 'StopGRPCServiceOnDefrag',
  'txn-mode-write-with-shared-buffer': 'TxnModeWriteWithSharedBuffer',
} as const;

/** Since 3.6, these have the same name without `experimental-`. */
const GRADUATED = [
  'bootstrap-defrag-threshold-megabytes',
  'compact-hash-check-time',
  'compaction-batch-limit',
  'compaction-sleep-interval',
  'corrupt-check-time',
  'distributed-tracing-address',
  'distributed-tracing-instance-id',
  'distributed-tracing-sampling-rate',
  'distributed-tracing-service-name',
  'downgrade-check-time',
  'enable-distributed-tracing',
  'memory-mlock',
  'peer-skip-client-san-verification',
  'snapshot-catchup-entries',
  'warning-apply-duration',
  'warning-unary-request-duration',
  'watch-progress-notify-interval',
];

const PROXY = ['proxy', 'proxy-dial-timeout', 'proxy-failure-wait', 'proxy-read-timeout', 'proxy-refresh-interval', 'proxy-write-timeout'];

export const REMOVED_SETTINGS: readonly RemovedSetting[] = [
  { flag: 'debug', minor: 5, instead: 'log-level=debug' },
  { flag: 'log-output', minor: 5, instead: 'log-outputs' },
  { flag: 'log-package-levels', minor: 5, instead: 'log-level' },
  { flag: 'logger', value: 'capnslog', minor: 5, instead: 'logger=zap', refusedInFile: true },
  { flag: 'experimental-backend-bbolt-freelist-type', minor: 5, instead: 'backend-bbolt-freelist-type' },
  { flag: 'next-cluster-version-compatible', minor: 5 },
  { flag: 'enable-v2', minor: 6 },
  { flag: 'experimental-enable-v2v3', minor: 6 },
  { flag: 'v2-deprecation', value: 'not-yet', minor: 6 },
  ...PROXY.map((flag) => ({ flag, minor: 6 })),
  { flag: 'discovery', minor: 7 },
  { flag: 'discovery-proxy', minor: 7 },
  ...GRADUATED.map((name) => ({ flag: `experimental-${name}`, minor: 7, instead: name })),
  ...Object.entries(GATES).map(([name, gate]) => ({ flag: `experimental-${name}`, minor: 7, instead: `feature-gates=${gate}=` })),
  { flag: 'max-snapshots', minor: 8 },
  { flag: 'v2-deprecation', minor: 8 },
];

/** @param from the minor version that is running now */
export function removedBetween(from: number, to: number): readonly RemovedSetting[] {
  return REMOVED_SETTINGS.filter(({ minor }) => minor > from && minor <= to);
}
