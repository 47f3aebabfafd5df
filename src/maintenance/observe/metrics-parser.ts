/**
 * Extracts about twenty values from the 2 000 lines of a member's /metrics as they stream in.
 * test/integration/maintenance/observation.test.ts checks which etcd version has which series.
 */
import { createMetricsParser, type MetricsParser } from '../../etcd/client/metrics-page.ts';
import type { MemberStatus } from '../../etcd/types.ts';
import { DEFAULT_QUOTA, quotaBytesOf } from '../../platform/quota-setting.ts';
import type { Quota } from '../planner/types.ts';

/** Each value is the sum over its series, or undefined if the member has no such series. */
type MetricValues = Readonly<Record<(typeof SERIES_FIELDS)[number][1], number | undefined>>;

export interface MetricsReading extends Partial<MetricValues> {
  /** The member ID in lower-case hex. */
  readonly memberId: string | undefined;
}

const SERIES_FIELDS = [
  // The value of --quota-backend-bytes. Negative means no quota; 0 means that the member has not applied its default yet.
  ['etcd_server_quota_backend_bytes', 'quotaBytes'],
  // Sampled at the last commit. etcd itself keeps one open, and each snapshot needs one.
  ['etcd_mvcc_db_open_read_transactions', 'openReads'],
  ['etcd_disk_defrag_inflight', 'defragInflight'],
  ['etcd_server_snapshot_apply_in_progress_total', 'snapshotsApplied'],
  // There is one series per peer, after the first transfer.
  ['etcd_network_snapshot_send_inflights_total', 'snapshotsSent'],
  ['etcd_network_snapshot_receive_inflights_total', 'snapshotsReceived'],
  ['process_start_time_seconds', 'startedSeconds'],
  // Counts compactions that have finished the index and started to delete records.
  ['etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count', 'compactionsBegun'],
  ['etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count', 'compactionsEnded'],
  ['etcd_debugging_mvcc_compact_revision', 'compactRevision'],
  // Includes deleted keys until they are compacted.
  ['etcd_debugging_mvcc_keys_total', 'keys'],
  // Running calls, by method.
  ['Snapshot', 'snapshotCalls'],
  // Includes calls that are queued behind another defragmentation.
  ['Defragment', 'defragmentCalls'],
  // Both read the whole database.
  ['Hash', 'hashCalls'],
  ['HashKV', 'hashCalls'],
] as const;
const FIELD_BY_SERIES: ReadonlyMap<string, keyof MetricValues> = new Map(SERIES_FIELDS);

export function metricsParser(): MetricsParser<MetricsReading> {
  const sums = new Map<keyof MetricValues, number>();
  let memberId: string | undefined;
  return createMetricsParser({
    wanted: /^(?:etcd_|grpc_server_(?:started|handled)_total|process_start)/,
    series(name, labels, value) {
      if (name === 'etcd_server_id') memberId = serverIdIn(labels);
      const field = FIELD_BY_SERIES.get(name.startsWith('grpc') ? (/grpc_method="(\w+)"/.exec(labels)?.[1] ?? '') : name);
      if (field === undefined) return;
      // etcd counts calls when they start, and again when they finish.
      sums.set(field, (sums.get(field) ?? 0) + value * (name === 'grpc_server_handled_total' ? -1 : 1));
    },
    end() {
      if (!sums.has('openReads') && !sums.has('quotaBytes')) return undefined;
      // A call may finish between two lines of the page, which can make the sum negative.
      const values = Array.from(sums, ([field, sum]) => [field, field.endsWith('Calls') ? Math.max(0, sum) : sum]);
      return { memberId, ...Object.fromEntries(values) };
    },
  });
}

export function serverIdIn(labels: string): string | undefined {
  return /server_id="([0-9a-f]+)"/.exec(labels)?.[1];
}

/**
 * Returns a member's quota from the best available source.
 * @param status reports the quota since 3.6.6
 * @param metrics report it in every version; 0 until the member has applied its default
 * @param configured the fallback for members that report it in neither
 */
export function quotaOf(
  status: Pick<MemberStatus, 'dbSizeQuota'> | undefined,
  metrics: Pick<MetricsReading, 'quotaBytes'> | undefined,
  configured: number | undefined,
): Quota {
  const reported = status?.dbSizeQuota;
  if (reported !== undefined) return { bytes: bytesOf(reported), source: 'status' };
  if (metrics?.quotaBytes !== undefined) return { bytes: bytesOf(metrics.quotaBytes), source: 'metrics' };
  if (configured !== undefined) return { bytes: bytesOf(configured), source: 'configured' };
  return { bytes: DEFAULT_QUOTA, source: 'default' };
}

/** @returns undefined if the quota is off */
function bytesOf(flag: number): number | undefined {
  const bytes = quotaBytesOf(flag);
  return bytes === Infinity ? undefined : bytes;
}
