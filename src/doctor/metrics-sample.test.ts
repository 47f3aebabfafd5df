import { expect, test } from 'vitest';
import { clockAhead, metricsParser } from './metrics-sample.ts';
import { above, type Histogram, minus, quantile } from './leadership/histogram.ts';

/** An excerpt from the metrics of etcd 3.6.16. */
const PAGE = `etcd_server_id{server_id="a6058577ef85115b"} 1
etcd_server_quota_backend_bytes 2.147483648e+09
etcd_server_is_leader 1
etcd_server_leader_changes_seen_total 5
etcd_server_heartbeat_send_failures_total 2
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.064"} 90
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.128"} 98
etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"} 100
etcd_disk_wal_fsync_duration_seconds_sum 9.5
etcd_disk_wal_fsync_duration_seconds_count 100
etcd_network_peer_round_trip_time_seconds_sum{To="74eed332994754e8"} 0.5
etcd_network_peer_round_trip_time_seconds_count{To="74eed332994754e8"} 2
etcd_network_peer_round_trip_time_seconds_count{To="__proto__"} 2
etcd_network_disconnected_peers_total{Local="a6058577ef85115b",Remote="74eed332994754e8"} 3
process_start_time_seconds 1.79538706871e+09
process_open_fds 12
`;

test('a metrics page is parsed into plain JSON', () => {
  const parser = metricsParser();
  parser.push(PAGE);
  const sample = parser.end();
  const fsync = {
    count: 100,
    sum: 9.5,
    buckets: [
      [0.064, 90],
      [0.128, 98],
    ],
  };
  expect(sample).toEqual({
    memberId: 'a6058577ef85115b',
    quotaBytes: 2 * 1024 ** 3,
    openFiles: 12,
    leads: 1,
    leaderChanges: 5,
    lateHeartbeats: 2,
    startedSeconds: 1_795_387_068.71,
    fsync,
    roundTrips: { '74eed332994754e8': { count: 2, sum: 0.5, buckets: [] } },
    disconnects: { '74eed332994754e8': 3 },
  });
  expect(JSON.parse(JSON.stringify(sample))).toEqual(sample);
});

test('the metrics page of a different service yields no sample', () => {
  const parser = metricsParser();
  parser.push('process_start_time_seconds 1\n');
  expect(parser.end()).toBeUndefined();
});

test('histograms yield quantiles and counts of slow values, also for the interval between two samples', () => {
  const later = {
    count: 100,
    sum: 9,
    buckets: [
      [0.064, 50],
      [0.128, 98],
    ],
  } as const;
  expect(quantile(later, 0.5)).toBeCloseTo(0.064);
  // Beyond the last bucket, only its bound is known.
  expect(quantile(later, 0.99)).toBe(0.128);
  expect(above(later, 0.1)).toBe(2);
  expect(quantile({ count: 0, sum: 0, buckets: [] }, 0.5)).toBeUndefined();
  expect(minus(later, { count: 40, sum: 4, buckets: [[0.064, 40]] })).toEqual({
    count: 60,
    sum: 5,
    buckets: [
      [0.064, 10],
      [0.128, 98],
    ],
  });
});

test('a histogram from a different version is ignored', () => {
  const later = { count: 2, sum: 1, buckets: [] };
  expect(minus(later, { count: 1 } as Histogram)).toBe(later);
});

test('the clock offset of a member is only as large as its response proves', () => {
  const at = Date.parse('2026-12-21T05:00:10Z');
  const date = 'Mon, 21 Dec 2026 05:00:10 GMT';
  // The date may have been generated at 05:00:10.999, and 300 ms before it was received.
  expect(clockAhead(date, at + 100, at + 400)).toBe(0);
  expect(clockAhead(date, at + 900, at + 1_200)).toBe(0);
  expect(clockAhead(date, at - 5_300, at - 5_000)).toBe(5_000);
  expect(clockAhead(date, at + 8_000, at + 8_300)).toBe(-7_000);
  expect(clockAhead(undefined, at, at)).toBeUndefined();
  expect(clockAhead('yesterday', at, at)).toBeUndefined();
});
