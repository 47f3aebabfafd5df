/**
 * Defines all metrics. docs/reference/metrics.md is generated from this table.
 *
 * Labels have bounded cardinality: names from the configuration, error codes, or the values listed in `values`. Never
 * use text that a server controls: a thousand different errors would become a thousand series.
 */
export interface MetricDefinition {
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly labels: readonly string[];
  readonly buckets?: readonly number[];
  /** The possible label values, for the documentation. */
  readonly values?: string | undefined;
}

function gauge<const Labels extends readonly string[]>(help: string, labels: Labels, values?: string) {
  return { type: 'gauge' as const, help, labels, values };
}

function counter<const Labels extends readonly string[]>(help: string, labels: Labels, values?: string) {
  return { type: 'counter' as const, help, labels, values };
}

function histogram<const Labels extends readonly string[]>(help: string, labels: Labels, buckets: readonly number[]) {
  return { type: 'histogram' as const, help, labels, buckets };
}

const JOB_BUCKETS_SECONDS = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 1800, 3600] as const;
/** The largest bucket covers a database of tens of gigabytes on a slow disk. */
const DEFRAG_BUCKETS_SECONDS = [0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 40, 80, 160, 320, 1200] as const;
const CLUSTER = ['cluster'] as const;
const CLUSTER_STORE = ['cluster', 'store'] as const;

export const METRICS = {
  etcd_warden_build_info: gauge('Always 1; the labels identify the running build.', ['version', 'node']),
  etcd_warden_config_loaded_timestamp_seconds: gauge('Time when the daemon loaded its current configuration.', []),
  etcd_warden_config_reload_failed: gauge('1 if the last reload failed and the daemon is still using the previous configuration.', []),
  etcd_warden_ready: gauge('1 while /readyz returns 200.', []),
  etcd_warden_scheduler_last_tick_timestamp_seconds: gauge('Time when the scheduler last checked the schedules.', []),
  etcd_warden_leader: gauge('1 while this daemon is the active daemon for the cluster, 0 while it is a standby.', CLUSTER),
  etcd_warden_coordinated: gauge(
    '1 while leader election in etcd selects the active daemon; 0 without quorum, under NOSPACE or with coordinate: false.',
    CLUSTER,
  ),

  etcd_warden_backup_last_success_timestamp_seconds: gauge(
    'Time of the newest verified backup in the store; with an empty store label, of the newest backup that is in all its stores.',
    CLUSTER_STORE,
    'store: a configured name, or empty',
  ),
  etcd_warden_backup_max_age_seconds: gauge('Maximum age of the newest backup before /readyz fails.', CLUSTER),
  etcd_warden_backup_interval_seconds: gauge('Interval between the next two scheduled backups; absent without a schedule.', CLUSTER),
  etcd_warden_backup_next_timestamp_seconds: gauge('Time of the next scheduled backup.', CLUSTER),
  etcd_warden_backups_total: counter(
    'Backup attempts by outcome. A backup with a shortfall counts as partial.',
    ['cluster', 'outcome'],
    'outcome: complete, partial, skipped, failed',
  ),
  etcd_warden_backup_failures_total: counter(
    'Failed backup attempts by error code.',
    ['cluster', 'code'],
    'code: docs/reference/errors.md',
  ),
  etcd_warden_backup_consecutive_failures: gauge(
    'Number of backup attempts that failed or had a shortfall since the last success.',
    CLUSTER,
  ),
  etcd_warden_backup_duration_seconds: histogram('Duration of complete and partial backups.', CLUSTER, JOB_BUCKETS_SECONDS),
  etcd_warden_backup_bytes: gauge(
    'Size of the newest backup.',
    ['cluster', 'kind'],
    'kind: plain (the database), stored (the file in a store)',
  ),
  etcd_warden_backup_last_revision: gauge('Revision of the newest backup.', CLUSTER),
  etcd_warden_backup_slots_total: counter(
    'Scheduled backups by outcome.',
    ['cluster', 'outcome'],
    'outcome: started, caught_up, skipped (the previous backup was still running), missed (no daemon was running), standby (another daemon was active)',
  ),
  etcd_warden_backup_repairs_total: counter(
    'Backups started outside the schedule, because the stored ones no longer protected the cluster.',
    ['cluster', 'reason'],
    'reason: no-backup, too-old, newest-lost, copy-failed, changes-broken',
  ),
  etcd_warden_backup_copies_missing: gauge(
    'Number of backups and change log segments that are missing or incomplete in the store.',
    CLUSTER_STORE,
  ),
  etcd_warden_backup_stores_deferred_total: counter(
    'Backups that did not wait for a slow store; the daemon copies them to that store later.',
    CLUSTER_STORE,
  ),
  etcd_warden_backup_suspect: gauge('1 while the newest backup is suspect: it differs from the members or is damaged.', CLUSTER),
  etcd_warden_backup_files_missing: gauge(
    'Number of paths in backup.files that are missing from the newest backup or could not be read correctly; absent without this option.',
    CLUSTER,
  ),
  etcd_warden_backup_last_proved_timestamp_seconds: gauge(
    'Time of the newest backup that was proved by a hash comparison with a member.',
    CLUSTER,
  ),
  etcd_warden_proofs_total: counter(
    'Hash comparisons between a backup and the cluster, by outcome.',
    ['cluster', 'outcome'],
    'outcome: proved, unproved (no member responded in time), inconclusive (a mismatch with no definite cause), differs (the backup is suspect)',
  ),
  etcd_warden_proofs_wanting: gauge('Number of unproved backups that the daemon has yet to compare with a member.', CLUSTER),
  etcd_warden_proof_stall_predicted_seconds: gauge(
    'Predicted write stall on the member for the last hash comparison; the daemon skips a comparison that would exceed proof.maxStall.',
    CLUSTER,
  ),
  etcd_warden_proof_stall_seconds: gauge('Time that the member took to respond to the last hash comparison.', CLUSTER),
  etcd_warden_members_disagree: gauge(
    '1 after two checks found different data on the members at the same revision, which means that a member is corrupt.',
    CLUSTER,
  ),
  etcd_warden_backups: gauge('Number of backups in the stores, by state.', ['cluster', 'state'], 'state: complete, partial, damaged'),
  etcd_warden_generation_unaccepted: gauge(
    '1 while new backups belong to an unaccepted generation; the daemon does not prune older backups in that state.',
    CLUSTER,
  ),
  etcd_warden_disk_full: gauge('1 after a backup failed because a disk was full, until the next success.', CLUSTER),
  etcd_warden_store_hangs: gauge(
    '1 while the disk of a local store is unresponsive; backups then go to the other stores.',
    ['store'],
    'store: a configured name',
  ),
  etcd_warden_store_reachable: gauge("1 if the daemon's last attempt to list the store succeeded.", CLUSTER_STORE),

  etcd_warden_verify_last_success_timestamp_seconds: gauge(
    'Time when the daemon last verified a backup in the store, at this level or a deeper one.',
    ['cluster', 'store', 'level'],
    'level: stored, content, proved',
  ),
  etcd_warden_verifications_total: counter(
    'Verifications of backup copies, by level and outcome.',
    ['cluster', 'store', 'level', 'outcome'],
    'level: stored, content, proved; outcome: ok, failed, inconclusive',
  ),
  etcd_warden_verify_failed: gauge('1 while the newest backup in the store fails verification.', CLUSTER_STORE),
  etcd_warden_changes_verify_failed: gauge(
    '1 if the last verification of the change log found new damage, or segments that the daemon cannot use.',
    ['cluster'],
  ),

  etcd_warden_drill_last_success_timestamp_seconds: gauge(
    'Time of the last successful drill from the store; level started runs etcd, and level offline only checks the restored files.',
    ['cluster', 'store', 'level'],
    'level: started, offline',
  ),
  etcd_warden_drills_total: counter(
    'Drills by outcome; an inconclusive drill counts as not run.',
    ['cluster', 'store', 'outcome'],
    'outcome: ok, failed, inconclusive',
  ),
  etcd_warden_drill_failed: gauge('1 if the last conclusive drill from the store failed.', CLUSTER_STORE),
  etcd_warden_drill_overdue: gauge(
    '1 while the last successful drill from the store is older than drill.maxAge; absent without a schedule.',
    CLUSTER_STORE,
  ),
  etcd_warden_drill_recovery_seconds: gauge(
    'Recovery time of the last successful drill, measured until clients could have connected.',
    CLUSTER_STORE,
  ),
  etcd_warden_drill_duration_seconds: gauge('Total duration of the last drill, excluding time in the queue.', CLUSTER_STORE),

  etcd_warden_retention_removed_total: counter('Backups that the daemon pruned.', CLUSTER),
  etcd_warden_retention_kept: gauge('Number of backups that the retention rules kept in the last run.', CLUSTER),
  etcd_warden_store_backups: gauge('Number of backups in the store.', CLUSTER_STORE),
  etcd_warden_store_backups_bytes: gauge('Stored size of the backups in the store.', CLUSTER_STORE),
  etcd_warden_store_backups_waiting: gauge('Number of backups that the store keeps only until another store has them.', CLUSTER_STORE),
  etcd_warden_store_backups_removed_total: counter('Backups that the daemon pruned from the store.', CLUSTER_STORE),
  etcd_warden_store_oldest_backup_timestamp_seconds: gauge('Time of the oldest verified backup in the store.', CLUSTER_STORE),
  etcd_warden_retention_failures_total: counter(
    'Failed attempts to prune backups, by error code.',
    ['cluster', 'code'],
    'code: docs/reference/errors.md',
  ),

  etcd_warden_changes_revision: gauge(
    'Last revision recorded in the change log; like all change log metrics, absent without changes.keep.',
    CLUSTER,
  ),
  etcd_warden_changes_recorded_timestamp_seconds: gauge('Time up to which all changes are recorded in the change log.', CLUSTER),
  etcd_warden_changes_stored_timestamp_seconds: gauge('Time up to which all changes are written to a store.', CLUSTER),
  etcd_warden_changes_lag_seconds: gauge('Age of the latest point in time that can be restored from the stores.', CLUSTER),
  etcd_warden_changes_waiting_bytes: gauge(
    'Size of the change log data in the local directory that has not yet reached all stores.',
    CLUSTER,
  ),
  etcd_warden_changes_window_start_timestamp_seconds: gauge(
    'Earliest point in time that can be restored, as of the last listing of the stores.',
    CLUSTER,
  ),
  etcd_warden_changes_window_gaps: gauge('Number of gaps in the point-in-time recovery window.', CLUSTER),
  etcd_warden_changes_breaks_total: counter(
    'Breaks in the change log that required a new backup, by reason.',
    ['cluster', 'reason'],
    'reason: jump (etcd skipped changes), compacted (before the changes were recorded), other-history (a different cluster, or an older state), no-backup, users-changed (or roles), folder-full',
  ),

  etcd_warden_run_exit_code: gauge('Exit code of the last run; only in the file of --metrics-file.', CLUSTER),
  etcd_warden_run_failed: gauge(
    '1 for each part that failed in the last run that tried it, in the file of --metrics-file. A taken lock is no failure. A daemon sets it only for the backup, while the newest backup has a shortfall.',
    ['cluster', 'code'],
    'code: backup-failed, maintenance-failed, maintenance-refused, verification-failed, copies-missing, retention-failed',
  ),

  etcd_warden_jobs_total: counter(
    'Jobs by kind (the verb label) and outcome.',
    ['verb', 'outcome'],
    'verb: backup, prune, verify and so on, each exported from startup; outcome: ok, failed, crashed, stalled, stopped',
  ),
  etcd_warden_jobs_given_up_total: counter(
    'Jobs that were abandoned because their process was blocked on an unresponsive disk and could not be killed. Their slots are freed for other jobs.',
    ['verb'],
    'verb: as above',
  ),
  etcd_warden_jobs_stuck: gauge(
    'Number of abandoned job processes that still exist. Until they exit, nothing is removed from the local stores that they may be blocked on.',
    [],
  ),
  etcd_warden_messages_total: counter(
    'Notifications and heartbeats by outcome; the daemon retries failed notifications.',
    ['receiver', 'outcome'],
    'receiver: the kind of a notification channel, such as slack, or heartbeat; outcome: ok, failed',
  ),
  etcd_warden_jobs_running: gauge('Number of running jobs.', []),
  etcd_warden_jobs_queued: gauge('Number of queued jobs.', []),

  etcd_warden_etcd_members: gauge(
    'Number of cluster members, by state. An unknown member cannot be queried from this host, but may be healthy.',
    ['cluster', 'state'],
    'state: reachable, unreachable, unknown',
  ),
  etcd_warden_etcd_member_info: gauge(
    'Always 1, for each member as of the last successful probe. It links the metrics of etcd to a cluster.',
    ['cluster', 'server_id'],
    'server_id: the member ID, as in etcd_server_id',
  ),
  etcd_warden_etcd_quorum: gauge('1 while a reachable member reports a leader. It is also 0 while no member can be queried.', CLUSTER),
  etcd_warden_etcd_db_size_bytes: gauge('Size of the largest database file among the reachable members.', CLUSTER),
  etcd_warden_etcd_db_in_use_bytes: gauge('Bytes in use in the largest database file.', CLUSTER),
  etcd_warden_etcd_quota_bytes: gauge(
    "Quota of the member that is closest to its quota, by source; absent without a quota. The API shows each member's quota.",
    ['cluster', 'source'],
    'source: status, metrics, configured, default',
  ),
  etcd_warden_etcd_quota_share: gauge(
    'Fraction of the quota used by the member that is closest to its quota; at 1, etcd rejects writes.',
    CLUSTER,
  ),
  etcd_warden_etcd_quota_reached_timestamp_seconds: gauge(
    'Predicted time when a member will reach its quota, at the growth rate of recent days; absent without growth.',
    CLUSTER,
  ),
  etcd_warden_etcd_alarms: gauge('Number of active alarms.', ['cluster', 'alarm'], 'alarm: nospace, corrupt'),

  etcd_warden_etcd_leader_changes_total: counter(
    "etcd leader changes, excluding the transfers of this daemon's own maintenance. A standby counts those too. The daemon polls once a minute; without the members' metrics, it counts at most one change per poll.",
    CLUSTER,
  ),

  etcd_warden_finding: gauge(
    '1 while this finding is active, or was and cannot be checked. Findings about the daemon itself have an empty cluster label.',
    ['cluster', 'code', 'verdict'],
    'code: docs/reference/findings.md; verdict: warn, bad',
  ),
  etcd_warden_doctor_last_timestamp_seconds: gauge('Time when the daemon last ran the doctor checks on the cluster.', CLUSTER),
  etcd_warden_certificate_expires_timestamp_seconds: gauge(
    'Earliest expiry time among the certificates of this kind.',
    ['cluster', 'certificate'],
    "certificate: server (presented by members to clients), peer (between members), ca, client (etcd-warden's own), apiserver (of the API server on the same host)",
  ),

  etcd_warden_maintenance_rounds_total: counter(
    'Maintenance rounds by outcome.',
    ['cluster', 'outcome'],
    'outcome: done, nothing (no work was due), refused (a rule blocked it), failed (a step had an unexpected result), error (planning failed)',
  ),
  etcd_warden_maintenance_failures_total: counter(
    'Failed maintenance rounds by error code.',
    ['cluster', 'code'],
    'code: docs/reference/errors.md',
  ),
  etcd_warden_maintenance_actions_total: counter(
    'Completed maintenance steps.',
    ['cluster', 'action'],
    'action: compact, await-snapshot, await-compaction, move-leader, defrag, disarm',
  ),
  etcd_warden_maintenance_last_timestamp_seconds: gauge(
    'Time when a step of this kind last completed; for compact, defrag and disarm, this includes steps run by other daemons and commands.',
    ['cluster', 'action'],
    'action: as above',
  ),
  etcd_warden_maintenance_refusals_total: counter(
    'Maintenance rounds in which the rule blocked a step.',
    ['cluster', 'rule'],
    'rule: docs/reference/maintenance.md',
  ),
  etcd_warden_maintenance_refused: gauge(
    '1 for each rule that blocked a step in the last round; other rules are absent.',
    ['cluster', 'rule'],
    'rule: docs/reference/maintenance.md',
  ),
  etcd_warden_maintenance_running: gauge('1 while a maintenance round is running.', CLUSTER),
  etcd_warden_maintenance_next_timestamp_seconds: gauge('Time of the next scheduled maintenance check.', CLUSTER),
  etcd_warden_defrag_seconds: histogram('Duration of defragmentations.', CLUSTER, DEFRAG_BUCKETS_SECONDS),
  etcd_warden_defrag_last_seconds: gauge('Duration of the last defragmentation.', CLUSTER),
  etcd_warden_defrag_pause_seconds: gauge('Longest time in which the member did not respond during the last defragmentation.', CLUSTER),
  etcd_warden_defrag_predicted_seconds: gauge('Predicted pause of the last defragmentation.', CLUSTER),
  etcd_warden_defrag_reclaimed_bytes_total: counter('Bytes reclaimed by defragmentation across all members.', CLUSTER),
  etcd_warden_defrag_overdue: gauge(
    '1 while a defragmentation exceeds its timeout; maintenance waits until the member responds again.',
    CLUSTER,
  ),

  process_resident_memory_bytes: gauge('Resident memory size of the daemon, excluding its jobs.', []),
  process_cpu_seconds_total: counter('Total user and system CPU time of the daemon.', []),
  process_start_time_seconds: gauge('Time when the daemon started.', []),
} satisfies Record<string, MetricDefinition>;

export type MetricName = keyof typeof METRICS;
