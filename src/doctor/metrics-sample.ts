/** The metrics that the doctor reads from a member. They are plain JSON, because the daemon keeps them for the next run. */
import type { ClusterConfig } from '../config/types.ts';
import { asError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { createMetricsParser, type MetricsPage, type MetricsParser } from '../etcd/client/metrics-page.ts';
import { isDropped } from '../etcd/cluster/voters.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView, Member } from '../etcd/types.ts';
import { serverIdIn } from '../maintenance/observe/metrics-parser.ts';
import { openPages, type PageReader } from '../maintenance/observe/metrics.ts';
import type { Histogram } from './leadership/histogram.ts';

/** Counters start at zero when the member starts. */
export interface MetricsSample extends Partial<ParsedMetrics> {
  /** When the metrics were read, in ms since the Unix epoch. */
  readonly atMs: number;
  /**
   * The member's clock minus the local clock. The `Date` header has a resolution of one second and spends time in
   * transit, so this is the smallest offset that it proves, and 0 if the clock may be correct.
   */
  readonly clockAheadMs?: number | undefined;
  /** How long the member took to collect its metrics, excluding network time. */
  readonly busyMs?: number | undefined;
}

/** Samples by hex member ID. Members without readable metrics are omitted. */
export type SamplesByMember = Readonly<Record<string, MetricsSample>>;

/** A new connection needs up to four round trips: TCP, two for TLS, and the request. */
const ROUND_TRIPS = 4;

const failures = new WeakMap<ClusterView, ReadonlyMap<string, string>>();

/** @throws only when the signal aborts */
export async function readMetricsSamples(cluster: ClusterConfig, view: ClusterView, signal: AbortSignal): Promise<SamplesByMember> {
  const access = accessOf(cluster);
  const failed = new Map<string, string>();
  const read = async (member: Member, pages: PageReader): Promise<[string, MetricsSample][]> => {
    const { askedAt, status } = member;
    if (askedAt === undefined || isDropped(member.error)) return [];
    const id = hex(member.id);
    try {
      const page = await pages.read(askedAt, metricsParser, { signal, member: { id, isSilent: status === undefined } });
      const { memberId: _, ...sample } = page.content;
      return [[id, { ...sample, ...timesOf(page) }]];
    } catch (error) {
      signal.throwIfAborted();
      failed.set(id, asError(error).message);
      return [];
    }
  };
  const pages = openPages(access, cluster.maintenance.metrics);
  const found = await Promise.all(view.members.map((member) => read(member, pages)));
  failures.set(view, failed);
  return Object.fromEntries(found.flat());
}

/** Returns why the last sample lacks a member, by hex member ID. Members without an address are omitted. */
export function sampleFailuresOf(view: ClusterView): ReadonlyMap<string, string> {
  return failures.get(view) ?? new Map();
}

function timesOf({ date, sentMs, connectMs, responseMs }: MetricsPage<unknown>): Pick<MetricsSample, 'atMs' | 'clockAheadMs' | 'busyMs'> {
  const respondedMs = sentMs + responseMs;
  const busyMs = Math.max(0, Math.round(responseMs - ROUND_TRIPS * connectMs));
  return { atMs: Math.round(respondedMs), clockAheadMs: clockAhead(date, sentMs, respondedMs), busyMs };
}

/** The member generated the date between `sentMs` and `respondedMs`, and truncated it to whole seconds. */
export function clockAhead(date: string | undefined, sentMs: number, respondedMs: number): number | undefined {
  const seconds = Date.parse(date ?? '');
  if (Number.isNaN(seconds)) return undefined;
  const minOffsetMs = seconds - respondedMs;
  const maxOffsetMs = seconds + 1000 - sentMs;
  return Math.round(minOffsetMs > 0 ? minOffsetMs : Math.min(0, maxOffsetMs)) + 0;
}

// The series in a member's /metrics that show why the leader changes. All of them exist under the same names in etcd 3.4 to 3.7.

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

interface ParsedMetrics extends Readonly<Partial<Record<Counter, number>>>, Readonly<Partial<Record<HistogramName, Histogram>>> {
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
