/** The series in a member's /metrics that show why the leader changes. All of them exist under the same names in etcd 3.4 to 3.7. */
import { createMetricsParser, type MetricsParser } from '../../etcd/client/metrics-page.ts';
import { serverIdIn } from '../../maintenance/observe/metrics-parser.ts';
import type { Histogram } from './histogram.ts';

const COUNTERS = {
  // The value of --quota-backend-bytes. A negative value means no quota.
  etcd_server_quota_backend_bytes: 'quotaBytes',
  process_start_time_seconds: 'startedSeconds',
  process_cpu_seconds_total: 'cpuSeconds',
  process_open_fds: 'openFiles',
  process_max_fds: 'maxFiles',
  etcd_server_is_leader: 'leads',
  // Incremented whenever the member learns of a leader, including after it starts and after it lost contact.
  etcd_server_leader_changes_seen_total: 'leaderChanges',
  // Incremented once per follower when the leader sends a heartbeat after more than two intervals. The network does not affect it.
  etcd_server_heartbeat_send_failures_total: 'lateHeartbeats',
  etcd_server_proposals_failed_total: 'failedWrites',
  etcd_server_proposals_pending: 'waitingWrites',
  etcd_server_slow_read_indexes_total: 'slowReads',
  etcd_server_read_indexes_failed_total: 'failedReads',
  etcd_server_slow_apply_total: 'slowApplies',
} as const;

const HISTOGRAMS = {
  etcd_disk_wal_fsync_duration_seconds: 'fsync',
  etcd_disk_backend_commit_duration_seconds: 'commit',
} as const;

/** etcd smooths this value, and records it twice every 30 s. */
const ROUND_TRIP = 'etcd_network_peer_round_trip_time_seconds';
const DISCONNECTS = 'etcd_network_disconnected_peers_total';

type Counter = (typeof COUNTERS)[keyof typeof COUNTERS];
type HistogramName = (typeof HISTOGRAMS)[keyof typeof HISTOGRAMS];

export interface ParsedMetrics extends Readonly<Partial<Record<Counter, number>>>, Readonly<Partial<Record<HistogramName, Histogram>>> {
  /** Round-trip times by hex peer ID. */
  readonly roundTrips: Readonly<Record<string, Histogram>>;
  /** Disconnect counts by hex peer ID. */
  readonly disconnects: Readonly<Record<string, number>>;
}

interface MutableHistogram {
  count: number;
  sum: number;
  readonly buckets: [number, number][];
}

export function metricsParser(): MetricsParser<ParsedMetrics & { readonly memberId: string | undefined }> {
  const counters = new Map<string, number>();
  const histograms = new Map<string, MutableHistogram>();
  const roundTrips = new Map<string, MutableHistogram>();
  const disconnects = new Map<string, number>();
  let memberId: string | undefined;

  function histogram(into: Map<string, MutableHistogram>, key: string, part: string, labels: string, value: number): void {
    const one = into.get(key) ?? { count: 0, sum: 0, buckets: [] };
    into.set(key, one);
    const upTo = Number(/\ble="([^"]+)"/.exec(labels)?.[1]);
    if (part === 'count' || part === 'sum') one[part] = value;
    else if (Number.isFinite(upTo)) one.buckets.push([upTo, value]);
  }

  return createMetricsParser({
    wanted: /^(?:etcd_(?:server|disk|network)_|process_(?:start|cpu|open_fds|max_fds))/,
    series(name, labels, value) {
      if (name === 'etcd_server_id') memberId = serverIdIn(labels);
      const [, base = name, part = ''] = /^(.+)_(bucket|sum|count)$/.exec(name) ?? [];
      const other = /\b(?:To|Remote)="([0-9a-f]{1,16})"/.exec(labels)?.[1];
      if (Object.hasOwn(COUNTERS, name)) counters.set(COUNTERS[name as keyof typeof COUNTERS], value);
      else if (Object.hasOwn(HISTOGRAMS, base)) histogram(histograms, HISTOGRAMS[base as keyof typeof HISTOGRAMS], part, labels, value);
      else if (base === ROUND_TRIP && other !== undefined) histogram(roundTrips, other, part, labels, value);
      else if (name === DISCONNECTS && other !== undefined) disconnects.set(other, value);
    },
    end() {
      if (!counters.has('leaderChanges') && !counters.has('quotaBytes')) return undefined;
      return {
        memberId,
        ...Object.fromEntries(counters),
        ...Object.fromEntries(histograms),
        roundTrips: Object.fromEntries(roundTrips),
        disconnects: Object.fromEntries(disconnects),
      };
    },
  });
}
