import { ALERT_GROUPS } from '../../tools/monitoring/alerts.ts';
import { isEveryVariantTested } from '../../tools/programs.ts';
import { FINDINGS } from '../../src/telemetry/findings/findings.ts';

/** Prometheus evaluates rules every minute by default. A longer interval is faster, but misses a short gap that would reset `for`. */
export const EVALUATION_INTERVAL = isEveryVariantTested() ? '1m' : '5m';

/** Each alert has series on which it fires and series on which it does not. They use promtool notation, with one sample per minute. */
type Series = Readonly<Record<string, string>>;

export interface AlertCase {
  readonly fires: Series;
  readonly quiet: Series;
  /** The evaluation time. The longest `for` is one day. */
  readonly at?: string;
}

const C = 'cluster="prod",instance="a:9378"';
const PROCESS = 'instance="a:9378"';
const E = 'job="etcd",instance="m1:2381"';
const LONG = 'x4500';

/** A gauge with one value that fires the alert and one that does not. */
function gauge(name: string, labels: string, bad: number, good: number): AlertCase {
  const series = `${name}{${labels}}`;
  return { fires: { [series]: `${bad}${LONG}` }, quiet: { [series]: `${good}${LONG}` } };
}

/** A cluster whose first member has these percentages of its quota. */
function databases(job: string, size: number, file: number, inUse: number): Series {
  const labelsOf = (number: number): string => `{job="${job}",instance="m${number}:2381"}`;
  return {
    ...Object.fromEntries(Array.from({ length: size }, (_, index) => [`up${labelsOf(index + 1)}`, `1${LONG}`])),
    [`etcd_mvcc_db_total_size_in_bytes${labelsOf(1)}`]: `${file}${LONG}`,
    [`etcd_mvcc_db_total_size_in_use_in_bytes${labelsOf(1)}`]: `${inUse}${LONG}`,
    [`etcd_server_quota_backend_bytes${labelsOf(1)}`]: `100${LONG}`,
  };
}

/** A cluster whose members are up (1) or down (0). */
function members(...states: readonly number[]): Series {
  const series = states.flatMap((up, index) => {
    const metrics = up === 1 ? ['up', 'etcd_server_has_leader'] : ['up'];
    return metrics.map((metric) => [`${metric}{job="etcd",instance="m${index}"}`, `${up}${LONG}`]);
  });
  return Object.fromEntries(series);
}

/** A histogram with one call per second, each taking up to the bound. */
function slow(histogram: string, labels: string, bound: string, quick: string): AlertCase {
  const buckets = (le: string): Series =>
    Object.fromEntries(
      [quick, bound, '+Inf'].map((each) => [
        `${histogram}_bucket{${labels},le="${each}"}`,
        each === '+Inf' || Number(each) >= Number(le) ? '0+60x4500' : `0${LONG}`,
      ]),
    );
  return { fires: buckets(bound), quiet: buckets(quick) };
}

const AGE = `etcd_warden_backup_max_age_seconds{${C}}`;
const LAST = `etcd_warden_backup_last_success_timestamp_seconds{${C}}`;

/** The alert names the kind of certificate that is about to expire, but only if the doctor reports the finding for it. */
function certificate(code: string, leftSeconds: number): AlertCase {
  const series = (left: number, found: number): Series => ({
    [`etcd_warden_certificate_expires_timestamp_seconds{${C},certificate="server"}`]: `${6 * 3600 + left}${LONG}`,
    [`etcd_warden_finding{${C},code="${code}",verdict="bad"}`]: `${found}${LONG}`,
  });
  return { fires: series(leftSeconds, 1), quiet: series(leftSeconds, 0) };
}

/** Alerts that only mirror a finding. An urgent one fires at the first evaluation. */
const FINDING_CASES = Object.fromEntries(
  ALERT_GROUPS.flatMap(({ alerts }) =>
    alerts.flatMap((alert) =>
      'finding' in alert && alert.check === undefined
        ? [
            [
              alert.name,
              {
                at: FINDINGS[alert.finding].urgent === true ? '0m' : '2h',
                ...gauge(
                  'etcd_warden_finding',
                  `${FINDINGS[alert.finding].behavior.scope.startsWith('daemon') ? PROCESS : C},code="${alert.finding}",verdict="warn"`,
                  1,
                  0,
                ),
              },
            ],
          ]
        : [],
    ),
  ),
);

const SLOW_PEERS = slow('etcd_network_peer_round_trip_time_seconds', `${E},To="2a"`, '0.8192', '0.0008').fires;

export const ALERT_CASES: Readonly<Record<string, AlertCase>> = {
  ...FINDING_CASES,
  EtcdCertificateExpired: gauge('etcd_warden_certificate_expires_timestamp_seconds', `${C},certificate="server"`, 3600, 900_000),
  EtcdCertificateExpiresVerySoon: certificate('certificate-expires-very-soon', 5 * 86_400),
  EtcdCertificateExpiresSoon: certificate('certificate-expires-soon', 20 * 86_400),
  EtcdWardenLeaderChanges: {
    fires: { [`etcd_warden_etcd_leader_changes_total{${C}}`]: '0+0.1x4500' },
    quiet: { [`etcd_warden_etcd_leader_changes_total{${C}}`]: `9${LONG}` },
  },
  EtcdWardenChangesBehind: {
    fires: {
      [`etcd_warden_changes_lag_seconds{${C}}`]: `900${LONG}`,
      [`etcd_warden_finding{${C},code="changes-behind",verdict="warn"}`]: `1${LONG}`,
    },
    quiet: { [`etcd_warden_changes_lag_seconds{${C}}`]: `20${LONG}` },
  },
  EtcdWardenGone: {
    at: '15m',
    fires: { 'up{job="etcd-warden"}': `0${LONG}` },
    quiet: { 'etcd_warden_build_info{version="1"}': `1${LONG}` },
  },
  EtcdWardenTargetDown: {
    at: '15m',
    fires: { 'up{job="etcd-warden"}': '0x20' },
    quiet: { 'up{job="etcd-warden"}': '1x20', 'up{job="vaultwarden"}': '0x20' },
  },
  EtcdWardenRunCopiesMissing: gauge('etcd_warden_run_failed', `${C},code="copies-missing"`, 1, 0),
  EtcdWardenRunMaintenanceFailed: gauge('etcd_warden_run_failed', `${C},code="maintenance-failed"`, 1, 0),
  EtcdWardenRunMaintenanceRefused: { at: '25h', ...gauge('etcd_warden_run_failed', `${C},code="maintenance-refused"`, 1, 0) },
  EtcdWardenRunVerifyFailed: { at: '0m', ...gauge('etcd_warden_run_failed', `${C},code="verification-failed"`, 1, 0) },
  EtcdWardenRunRetentionFails: { at: '0m', ...gauge('etcd_warden_run_failed', `${C},code="retention-failed"`, 1, 0) },
  EtcdWardenMaintenanceFails: { at: '2h', ...gauge('etcd_warden_finding', `${C},code="maintenance-failed",verdict="warn"`, 1, 0) },
  EtcdWardenMemberDown: gauge('etcd_warden_finding', `${C},code="member-down",verdict="warn"`, 1, 0),
  EtcdWardenBadRelease: gauge('etcd_warden_finding', `${C},code="release-loses-data",verdict="warn"`, 1, 0),
  EtcdWardenQuotaNear: gauge('etcd_warden_etcd_quota_share', C, 0.96, 0.94),
  EtcdWardenBackupTooOld: { fires: { [AGE]: `7200${LONG}`, [LAST]: `0${LONG}` }, quiet: { [AGE]: `7200${LONG}`, [LAST]: '0+60x4500' } },
  EtcdWardenNoBackup: { fires: { [AGE]: `7200${LONG}` }, quiet: { [AGE]: `7200${LONG}`, [LAST]: '0+60x4500' } },
  EtcdWardenBackupsLost: { at: '0m', ...gauge('etcd_warden_finding', `${C},code="backups-lost",verdict="warn"`, 1, 0) },
  EtcdWardenNoQuorum: gauge('etcd_warden_finding', `${C},code="no-quorum",verdict="bad"`, 1, 0),
  EtcdWardenClusterUnreachable: gauge('etcd_warden_finding', `${C},code="cluster-unreachable",verdict="bad"`, 1, 0),
  EtcdWardenBackupsUnknown: gauge('etcd_warden_finding', `${C},code="backups-unknown",verdict="bad"`, 1, 0),
  EtcdWardenBackupsFail: gauge('etcd_warden_backup_consecutive_failures', C, 3, 2),
  EtcdWardenBackupUnproved: {
    at: '60h',
    fires: { [`etcd_warden_backup_last_proved_timestamp_seconds{${C}}`]: `0${LONG}`, [LAST]: '0+60x4500' },
    // The cluster is unreachable, which has its own alert.
    quiet: { [`etcd_warden_backup_last_proved_timestamp_seconds{${C}}`]: `0${LONG}`, [LAST]: `0${LONG}` },
  },
  EtcdWardenBackupSuspect: gauge('etcd_warden_backup_suspect', C, 1, 0),
  EtcdWardenCopiesMissing: gauge('etcd_warden_backup_copies_missing', `${C},store="s3"`, 2, 0),
  EtcdWardenVerifyFailed: gauge('etcd_warden_verify_failed', `${C},store="s3"`, 1, 0),
  EtcdWardenChangesVerifyFailed: gauge('etcd_warden_changes_verify_failed', C, 1, 0),
  EtcdWardenVerifyOverdue: {
    at: '60h',
    fires: { [`etcd_warden_verify_last_success_timestamp_seconds{${C},store="s3",level="stored"}`]: `0${LONG}` },
    quiet: { [`etcd_warden_verify_last_success_timestamp_seconds{${C},store="s3",level="stored"}`]: '0+60x4500' },
  },
  EtcdWardenDrillFailed: gauge('etcd_warden_drill_failed', `${C},store="s3"`, 1, 0),
  EtcdWardenDrillOverdue: gauge('etcd_warden_drill_overdue', `${C},store="s3"`, 1, 0),
  EtcdWardenStoreUnreachable: gauge('etcd_warden_store_reachable', `${C},store="s3"`, 0, 1),
  EtcdWardenWatchIncomplete: gauge('etcd_warden_finding', 'instance="a:9378",code="watch-incomplete",verdict="warn"', 1, 0),
  EtcdWardenGenerationUnaccepted: gauge('etcd_warden_generation_unaccepted', C, 1, 0),
  EtcdWardenDiskFull: gauge('etcd_warden_disk_full', C, 1, 0),
  // The first failure counts, because the counter starts at 0.
  EtcdWardenRetentionFails: {
    fires: { 'etcd_warden_jobs_total{instance="a:9378",verb="prune",outcome="failed"}': '0x100 1x4000' },
    quiet: { 'etcd_warden_jobs_total{instance="a:9378",verb="prune",outcome="failed"}': `1${LONG}` },
  },
  EtcdWardenMessagesFail: {
    fires: {
      'etcd_warden_messages_total{instance="a:9378",receiver="slack",outcome="failed"}': '0+1x4500',
      'etcd_warden_messages_total{instance="a:9378",receiver="slack",outcome="ok"}': `5${LONG}`,
    },
    quiet: {
      'etcd_warden_messages_total{instance="a:9378",receiver="slack",outcome="failed"}': '0+1x4500',
      'etcd_warden_messages_total{instance="a:9378",receiver="slack",outcome="ok"}': '0+1x4500',
    },
  },
  EtcdWardenReloadRefused: gauge('etcd_warden_config_reload_failed', 'instance="a:9378"', 1, 0),
  EtcdWardenSchedulerStuck: {
    fires: { 'etcd_warden_scheduler_last_tick_timestamp_seconds{instance="a:9378"}': `0${LONG}` },
    quiet: { 'etcd_warden_scheduler_last_tick_timestamp_seconds{instance="a:9378"}': '0+60x4500' },
  },
  EtcdNoSpace: gauge('etcd_warden_etcd_alarms', `${C},alarm="nospace"`, 1, 0),
  EtcdCorrupt: gauge('etcd_warden_etcd_alarms', `${C},alarm="corrupt"`, 1, 0),
  EtcdMembersDisagree: gauge('etcd_warden_members_disagree', C, 1, 0),
  EtcdQuotaSoonReached: gauge('etcd_warden_etcd_quota_reached_timestamp_seconds', C, 250_000, 900_000),
  EtcdLiveDataGrows: gauge('etcd_warden_finding', `${C},code="live-data-grows",verdict="warn"`, 1, 0),
  EtcdFullOfLiveData: {
    fires: {
      [`etcd_warden_etcd_quota_share{${C}}`]: `0.9${LONG}`,
      [`etcd_warden_finding{${C},code="full-of-data",verdict="warn"}`]: `1${LONG}`,
    },
    quiet: { [`etcd_warden_etcd_quota_share{${C}}`]: `0.9${LONG}` },
  },
  EtcdWardenMaintenanceRefused: {
    at: '30h',
    fires: { [`etcd_warden_maintenance_refused{${C},rule="member-down"}`]: `1${LONG}` },
    quiet: { [`etcd_warden_maintenance_refused{${C},rule="not-needed"}`]: `1${LONG}` },
  },
  // One of three members is paused: it has no series, and the other two have a leader.
  EtcdNoLeader: {
    at: '15m',
    fires: { [`up{${E}}`]: `1${LONG}`, [`etcd_server_has_leader{${E}}`]: `0${LONG}`, 'up{job="etcd",instance="m2:2381"}': `0${LONG}` },
    quiet: { [`up{${E}}`]: `1${LONG}`, [`etcd_server_has_leader{${E}}`]: `1${LONG}`, 'up{job="etcd",instance="m2:2381"}': `0${LONG}` },
  },
  EtcdInsufficientMembers: {
    at: '15m',
    fires: members(1, 0, 0),
    quiet: members(1, 1, 0),
  },
  EtcdMemberDown: { at: '15m', ...gauge('up', E, 0, 1) },
  EtcdNotScraped: {
    at: '15m',
    fires: { [`up{${E}}`]: `0${LONG}`, [`etcd_warden_etcd_quorum{${C}}`]: `1${LONG}` },
    quiet: { [`up{${E}}`]: `1${LONG}`, [`etcd_warden_etcd_quorum{${C}}`]: `1${LONG}` },
  },
  EtcdLeaderChanges: {
    fires: { [`etcd_server_leader_changes_seen_total{${E}}`]: '1+1x4500' },
    quiet: { [`etcd_server_leader_changes_seen_total{${E}}`]: `9${LONG}` },
  },
  EtcdSlowFsync: slow('etcd_disk_wal_fsync_duration_seconds', E, '0.512', '0.008'),
  EtcdSlowCommit: slow('etcd_disk_backend_commit_duration_seconds', E, '1.024', '0.008'),
  EtcdFailedProposals: {
    fires: { [`etcd_server_proposals_failed_total{${E}}`]: '0+60x4500' },
    quiet: { [`etcd_server_proposals_failed_total{${E}}`]: `5${LONG}` },
  },
  EtcdSlowPeers: {
    fires: { ...SLOW_PEERS, [`up{${E}}`]: `1${LONG}` },
    // A hung member is not a network fault.
    quiet: { ...SLOW_PEERS, [`up{${E}}`]: `1${LONG}`, 'up{job="etcd",instance="m2:2381"}': `0${LONG}` },
  },
  EtcdRequestsFail: {
    fires: {
      [`grpc_server_handled_total{${E},grpc_service="KV",grpc_method="Txn",grpc_code="Unavailable"}`]: '0+60x4500',
      [`grpc_server_handled_total{${E},grpc_service="KV",grpc_method="Txn",grpc_code="OK"}`]: '0+60x4500',
    },
    quiet: {
      [`grpc_server_handled_total{${E},grpc_service="KV",grpc_method="Txn",grpc_code="Unavailable"}`]: `7${LONG}`,
      [`grpc_server_handled_total{${E},grpc_service="KV",grpc_method="Txn",grpc_code="OK"}`]: '0+60x4500',
    },
  },
  EtcdSlowRequests: slow('grpc_server_handling_seconds', `${E},grpc_type="unary",grpc_method="Range"`, '2.5', '0.005'),
  EtcdQuotaNear: {
    fires: databases('etcd', 3, 96, 70),
    quiet: { ...databases('etcd', 3, 90, 90), ...databases('single-etcd', 1, 97, 70) },
  },
  EtcdBadRelease: {
    fires: { [`etcd_server_version{${E},server_version="3.5.2"}`]: `1${LONG}` },
    quiet: { [`etcd_server_version{${E},server_version="3.5.21"}`]: `1${LONG}` },
  },
};

/** Two daemons export metrics for one cluster. The second is a standby and reports the same values. */
export function seriesOf(series: Series): { readonly series: string; readonly values: string }[] {
  const own = Object.entries(series).flatMap(([name, values]) =>
    name.includes(C)
      ? [
          [name, values],
          [name.replace('a:9378', 'b:9378'), values],
        ]
      : [[name, values]],
  );
  const leaders = [
    [`etcd_warden_leader{${C}}`, `1${LONG}`],
    [`etcd_warden_leader{${C.replace('a:9378', 'b:9378')}}`, `0${LONG}`],
  ];
  return [...own, ...leaders].map(([name, values]) => ({ series: name!, values: values! }));
}
