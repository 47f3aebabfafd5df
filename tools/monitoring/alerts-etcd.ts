/** Defines the alerts on etcd's own metrics. */
import { MAX_KEPT_FILE_SHARE } from '../../src/maintenance/planner/free-pages.ts';
import { HEALTH_THRESHOLDS } from '../../src/telemetry/thresholds.ts';
import { JOB, MEMBERS_UP, NOT_SCRAPED } from './etcd-targets.ts';
import type { AlertGroup } from './types.ts';

/** These gRPC codes indicate server failures rather than client errors. */
const SERVER_ERROR_CODES = 'Unknown|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded';
/** These services wait for other clients by design, and report a client that gives up as a failure. */
const WAITING_SERVICES = 'v3lockpb.Lock|v3electionpb.Election';

/** These releases have bugs that cause data loss or inconsistency between members. */
export const BAD_RELEASES = '3[.]4[.][0-3]|3[.]5[.][0-5]';

function p99(histogram: string, labels = JOB, by = 'job, instance'): string {
  return `histogram_quantile(0.99, sum by (${by}, le) (rate(${histogram}_bucket{${labels}}[5m])))`;
}

function quotaShare(bytes: string): string {
  return `${bytes}{${JOB}} / on (job, instance) etcd_server_quota_backend_bytes{${JOB}}`;
}

const FILE_SHARE = quotaShare('etcd_mvcc_db_total_size_in_bytes');
/** With one or two voters, maintenance leaves the free pages of a file to new history. */
const KEEPS_FREE_PAGES = `${quotaShare('etcd_mvcc_db_total_size_in_use_in_bytes')} <= 0.95 and ${FILE_SHARE} < ${MAX_KEPT_FILE_SHARE} and on (job) count by (job) (up{${JOB}}) <= 2`;

/** A gRPC proxy exports the gauges of a member too. It never has a leader, or a database. */
const HAS_LEADER = `etcd_server_has_leader{${JOB}} unless on (job, instance) etcd_mvcc_db_total_size_in_bytes{${JOB}} == 0`;

/** Streams are left out, because etcd counts one that its client has closed as failed. */
function requestRate(matchers: string): string {
  return `rate(grpc_server_handled_total{${JOB},grpc_type!~".*_stream",${matchers}}[5m])`;
}

const METHOD = 'job, grpc_service, grpc_method';
const SERVER_ERRORS = requestRate(`grpc_service!~"${WAITING_SERVICES}",grpc_code=~"${SERVER_ERROR_CODES}"`);
/** In other services, this code is a regular response, such as "authentication is not enabled" or "user name already exists". */
const REFUSED_KEY_REQUESTS = requestRate('grpc_service="etcdserverpb.KV",grpc_code="FailedPrecondition"');

export const ETCD_ALERTS: AlertGroup = {
  name: 'etcd',
  title: 'etcd',
  alerts: [
    {
      name: 'EtcdNoLeader',
      finding: 'no-quorum',
      // A stopped member exports no series, so the expression also uses `up`.
      expr: `max by (job) (${HAS_LEADER}) == 0 or count by (job) (${MEMBERS_UP} == 0) unless on (job) max by (job) (etcd_server_has_leader{${JOB}}) == 1 unless on (job) ${NOT_SCRAPED}`,
      after: '1m',
      severity: 'critical',
      summary: '{{ $labels.job }} has no leader and accepts no writes, or no member can be scraped',
      check: '`etcd-warden member list` shows which members are missing. It works without a leader.',
    },
    {
      name: 'EtcdInsufficientMembers',
      finding: 'no-quorum',
      expr: `sum by (job) ${MEMBERS_UP} < (count by (job) ${MEMBERS_UP} + 1) / 2 unless on (job) ${NOT_SCRAPED}`,
      after: '3m',
      severity: 'critical',
      summary: 'Only {{ $value }} members of {{ $labels.job }} can be scraped',
      check: '`etcd-warden member list`, and the hosts of the missing members.',
    },
    {
      name: 'EtcdMemberDown',
      finding: 'member-down',
      expr: `${MEMBERS_UP} == 0 unless on (job) ${NOT_SCRAPED}`,
      after: '10m',
      severity: 'warning',
      summary: '{{ $labels.instance }} of {{ $labels.job }} is down, or cannot be scraped',
      check:
        '`etcd-warden member list`: if the member is started, only Prometheus cannot reach it. Otherwise the etcd log on this host. If no other member may fail, the twin is [`EtcdDoctorNoSpareMember`](findings.md#no-spare-member).',
    },
    {
      name: 'EtcdNotScraped',
      expr: NOT_SCRAPED,
      after: '10m',
      severity: 'warning',
      summary: 'Prometheus cannot scrape any member of {{ $labels.job }}: check the scraping, and whether etcd is running',
      means:
        'No daemon reports a lost quorum, so the fault is probably in the scraping. But the job may belong to a cluster that no daemon reports, and that cluster may be down. Meanwhile, the alerts on etcd metrics cannot fire.',
      check:
        "`etcd-warden member list` for the cluster of this job, and the error of the targets in Prometheus. kubeadm's etcd serves metrics on 127.0.0.1 only.",
      act: "If the members are started, do not restore anything. Add the node's address to `--listen-metrics-urls` of each member, one member at a time, or scrape through a proxy on the node. Otherwise, follow [no-quorum](findings.md#no-quorum).",
    },
    {
      name: 'EtcdLeaderChanges',
      finding: 'leader-changes',
      expr: `increase(max by (job) (etcd_server_leader_changes_seen_total{${JOB}})[${HEALTH_THRESHOLDS.leaderChanges.minutes}m:1m]) >= ${HEALTH_THRESHOLDS.leaderChanges.count}`,
      after: '5m',
      severity: 'warning',
      summary: 'The leader of {{ $labels.job }} changed {{ $value | humanize }} times in 15 minutes',
      check: '`EtcdSlowFsync`, `EtcdSlowPeers`, and the load on the hosts.',
    },
    {
      name: 'EtcdSlowFsync',
      expr: `${p99('etcd_disk_wal_fsync_duration_seconds')} > ${HEALTH_THRESHOLDS.fsyncSeconds}`,
      after: '10m',
      severity: 'warning',
      summary: 'WAL fsync on {{ $labels.instance }} takes {{ $value | humanizeDuration }}',
      means: 'Every write waits for the disk. Latencies of half a second or more cause leader elections.',
      check: '`iotop`, for other processes that write to this disk, such as backups and container image pulls.',
      act: 'Move those processes to a different disk, or move etcd to a faster disk.',
    },
    {
      name: 'EtcdSlowCommit',
      expr: `${p99('etcd_disk_backend_commit_duration_seconds')} > 0.25`,
      after: '10m',
      severity: 'warning',
      summary: 'Database commits on {{ $labels.instance }} take {{ $value | humanizeDuration }}',
      means: 'The disk is slow, or the database is large and fragmented.',
      check: '`EtcdSlowFsync`, and the free space inside the database in `etcd-warden status`.',
      act: 'Use a faster disk, or try `etcd-warden defrag --dry-run`.',
    },
    {
      name: 'EtcdFailedProposals',
      expr: `sum by (job) (rate(etcd_server_proposals_failed_total{${JOB}}[15m])) > 0.1`,
      after: '15m',
      severity: 'warning',
      summary: '{{ $labels.job }} has {{ $value | humanize }} failed proposals per second',
      means: 'Writes fail because they are not accepted by a majority of the members.',
      check: '`EtcdNoLeader`, `EtcdLeaderChanges` and `EtcdSlowPeers`.',
      act: 'Fix the causes that these alerts report.',
    },
    {
      name: 'EtcdSlowPeers',
      // Members measure this only twice in 30 s, so a one-minute window would yield the slowest single sample.
      // A hung member responds as slowly to its peers as to Prometheus. EtcdMemberDown covers that case.
      expr: `${p99('etcd_network_peer_round_trip_time_seconds', JOB, 'job, instance, To')} > ${HEALTH_THRESHOLDS.peerSeconds} unless on (job) (min by (job) (min_over_time(up{${JOB}}[10m])) == 0)`,
      after: '10m',
      severity: 'warning',
      summary: 'The round trip from {{ $labels.instance }} to member {{ $labels.To }} takes {{ $value | humanizeDuration }}',
      means: 'The network between two members is slow, or one of them is overloaded.',
      check: 'Whether all alerts name the same member.',
      act: 'Fix the network, or reduce the load on that member.',
    },
    {
      name: 'EtcdRequestsFail',
      expr: `sum by (${METHOD}) (${SERVER_ERRORS} or ${REFUSED_KEY_REQUESTS}) / sum by (${METHOD}) (rate(grpc_server_handled_total{${JOB}}[5m])) > 0.05`,
      after: '5m',
      severity: 'critical',
      summary: '{{ $value | humanizePercentage }} of {{ $labels.grpc_method }} requests to {{ $labels.job }} fail',
      means:
        'etcd could not serve these requests. Streams, locks and elections do not count, and neither does a login while authentication is off.',
      check: 'The other alerts, and the etcd log.',
      act: 'Fix the cause that they report.',
    },
    {
      name: 'EtcdSlowRequests',
      // Defragmentation and hashing are slow by design.
      expr: `${p99('grpc_server_handling_seconds', `${JOB},grpc_type="unary",grpc_service!~"${WAITING_SERVICES}",grpc_method!~"Defragment|HashKV|Hash"`, 'job, instance, grpc_method')} > 0.5`,
      after: '10m',
      severity: 'warning',
      extensive: true,
      summary: '{{ $labels.grpc_method }} takes {{ $value | humanizeDuration }} on {{ $labels.instance }}',
      means: 'Clients have to wait for these responses.',
      check: '`EtcdSlowFsync`, `EtcdSlowCommit`, and clients that read many keys in one request.',
      act: 'Use a faster disk, or make clients read fewer keys per request (`--limit`).',
    },
    {
      name: 'EtcdQuotaNear',
      finding: 'quota-near',
      expr: `${FILE_SHARE} > 0.95 unless (${KEEPS_FREE_PAGES})`,
      after: '10m',
      severity: 'critical',
      summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota',
      check:
        '`etcd-warden status` shows the next maintenance step and what it is waiting for. With [one or two members](../guides/maintenance.md#one-or-two-members), the alert goes by the bytes in use until the file reaches 99 %.',
    },
    {
      name: 'EtcdBadRelease',
      finding: 'release-loses-data',
      expr: `count by (job, server_version) (etcd_server_version{${JOB},server_version=~"${BAD_RELEASES}"}) > 0`,
      after: '1h',
      severity: 'warning',
      summary: '{{ $labels.job }} runs etcd {{ $labels.server_version }}, which may lose data',
      check: 'The [maintenance reference](maintenance.md#known-etcd-bugs) lists the bugs.',
    },
  ],
};
