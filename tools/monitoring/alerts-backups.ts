/** Defines the backup alerts. */
import type { FindingCode } from '../../src/telemetry/findings/findings.ts';
import { wasFiring } from './alert-state.ts';
import { SCRAPING_ALERTS } from './alerts-scraping.ts';
import type { AlertGroup } from './types.ts';

/** Several daemons may export metrics for the same cluster. This takes the maximum over the daemons that are currently active for it. */
export function maxOverActiveDaemons(series: string, by = 'cluster'): string {
  return `max by (${by}) (${series} and on (cluster, instance) etcd_warden_leader == 1)`;
}

/** Has a series for each cluster whose active daemon reports the finding. */
export function reported(code: FindingCode): string {
  return `${maxOverActiveDaemons(`etcd_warden_finding{code="${code}"}`)} == 1`;
}

/** Keeps an alert firing while the daemon reports a finding that hides its problem. */
export function firingWhile(name: string, code: FindingCode): string {
  return `(max by (cluster) (${wasFiring(name)}) and on (cluster) ${reported(code)})`;
}

const FAILURES = 'etcd_warden_backup_consecutive_failures';
const TWO_DAYS_S = 2 * 86_400;
const LAST_SUCCESS_TIME = 'max by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{store=""})';
/** A standby or a watcher may still export a backup that the active daemon has found to be lost. */
const ACTIVE_SUCCESS_TIME =
  'min by (cluster) (etcd_warden_backup_last_success_timestamp_seconds{store=""} and on (cluster, instance) etcd_warden_finding{code="too-old"} == 1 and on (cluster, instance) etcd_warden_leader == 1)';
const LAST_PROVED_TIME = maxOverActiveDaemons('etcd_warden_backup_last_proved_timestamp_seconds');

export const BACKUP_ALERTS: AlertGroup = {
  name: 'etcd-warden-backups',
  title: 'Backups',
  alerts: [
    ...SCRAPING_ALERTS,
    {
      name: 'EtcdWardenBackupTooOld',
      finding: 'too-old',
      expr: `time() - ${LAST_SUCCESS_TIME} > on (cluster) max by (cluster) (etcd_warden_backup_max_age_seconds) or time() - ${ACTIVE_SUCCESS_TIME}`,
      after: '5m',
      severity: 'critical',
      summary: 'The newest complete backup of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old',
      check:
        '`etcd-warden status`, `etcd-warden list`, and the daemon log for the cause of each failure. If the cluster is only [watched](watch.md), check the host or CronJob that takes its backups.',
    },
    {
      name: 'EtcdWardenNoBackup',
      finding: 'no-backup',
      expr: `(max by (cluster) (etcd_warden_backup_max_age_seconds) unless on (cluster) ${LAST_SUCCESS_TIME} or on (cluster) ${reported('no-backup')}) unless on (cluster) ${reported('backups-unknown')} or on (cluster) ${firingWhile('EtcdWardenNoBackup', 'backups-unknown')}`,
      after: '1h',
      severity: 'critical',
      summary: 'There is no complete backup of cluster {{ $labels.cluster }}',
      check: 'The daemon log, and `etcd-warden list`.',
    },
    {
      name: 'EtcdWardenBackupsUnknown',
      finding: 'backups-unknown',
      expr: reported('backups-unknown'),
      after: '15m',
      severity: 'critical',
      summary: 'etcd-warden cannot list the backups of cluster {{ $labels.cluster }}',
      check: '`/readyz`, or the daemon log, shows the error of each store.',
    },
    {
      name: 'EtcdWardenBackupsLost',
      finding: 'backups-lost',
      // The daemon that found the loss may have become a standby since.
      expr: 'max by (cluster) (etcd_warden_finding{code="backups-lost"}) == 1',
      severity: 'warning',
      summary: 'Stored backups or changes of cluster {{ $labels.cluster }} were deleted or damaged',
      check: "`etcd-warden status` on the daemon's host shows what was lost, and what can be restored now.",
    },
    {
      name: 'EtcdWardenBackupsFail',
      finding: 'backup-failed',
      // The daemon yields after three failures. It keeps its count until it finds a newer backup.
      // A timer does not retry, so one failed run counts.
      expr: `max by (cluster) (${FAILURES} and on (cluster, instance) max_over_time(etcd_warden_leader[1h]) == 1) >= 3 or max by (cluster) (${FAILURES} and on (cluster, instance) etcd_warden_run_failed{code="backup-failed"} == 1)`,
      severity: 'warning',
      summary:
        'The last {{ if gt $value 1.0 }}{{ $value }} attempts{{ else }}attempt{{ end }} to back up cluster {{ $labels.cluster }} failed',
      check:
        'The daemon log, and the `code` label of `etcd_warden_backup_failures_total` ([codes](errors.md)). A daemon fires it after three attempts, and a timer after one run. One backup with a [shortfall](backups.md#shortfalls) fires it too: `etcd-warden status` names the cause.',
      ends: 'With the next successful backup. A timer with `--no-backups` keeps an earlier failure until you delete its metrics file.',
    },
    {
      name: 'EtcdWardenBackupUnproved',
      finding: 'backup-unproved',
      // This does not fire while there are no new backups, because another alert covers that.
      expr: `time() - ${LAST_PROVED_TIME} > ${TWO_DAYS_S} and on (cluster) ${LAST_SUCCESS_TIME} > on (cluster) ${LAST_PROVED_TIME}`,
      after: '1h',
      severity: 'warning',
      summary: 'No member has confirmed a backup of cluster {{ $labels.cluster }} for {{ $value | humanizeDuration }}',
      check: '`etcd-warden show latest` shows the reason.',
    },
    {
      name: 'EtcdWardenBackupSuspect',
      finding: 'newest-suspect',
      expr: `${maxOverActiveDaemons('etcd_warden_backup_suspect')} == 1`,
      severity: 'critical',
      summary: 'The newest backup of cluster {{ $labels.cluster }} does not match the data on the members',
      check: '`etcd-warden show latest`, then `etcd-warden status` for alarms and inconsistent members.',
    },
    {
      name: 'EtcdWardenCopiesMissing',
      finding: 'copies-missing',
      expr: `${maxOverActiveDaemons('etcd_warden_backup_copies_missing', 'cluster, store')} > 0`,
      after: '2h',
      severity: 'warning',
      summary: 'Store {{ $labels.store }} is missing {{ $value }} backups or change log segments of cluster {{ $labels.cluster }}',
      check: 'The daemon log, and `etcd-warden list`.',
    },
    {
      name: 'EtcdWardenVerifyFailed',
      finding: 'verification-failed',
      expr: `${maxOverActiveDaemons('etcd_warden_verify_failed', 'cluster, store')} == 1`,
      severity: 'critical',
      summary: 'The newest backup of cluster {{ $labels.cluster }} in store {{ $labels.store }} is damaged',
      check: '`etcd-warden verify latest` shows the first damaged location.',
    },
    {
      name: 'EtcdWardenChangesVerifyFailed',
      expr: `${maxOverActiveDaemons('etcd_warden_changes_verify_failed')} == 1`,
      severity: 'warning',
      summary: 'The change log of cluster {{ $labels.cluster }} did not pass its last verification',
      means: 'Segments or their base backups were damaged, or segments are unreadable, unsigned, or encrypted for a missing identity.',
      check: '`etcd-warden verify` shows whether the problem remains.',
      act: "Fix the cause that it names. The alert clears after the daemon's next verification.",
    },
    {
      name: 'EtcdWardenVerifyOverdue',
      expr: `time() - ${maxOverActiveDaemons('etcd_warden_verify_last_success_timestamp_seconds{level="stored"}', 'cluster, store')} > ${TWO_DAYS_S}`,
      after: '1h',
      severity: 'warning',
      summary:
        'No backup of cluster {{ $labels.cluster }} in store {{ $labels.store }} has been verified for {{ $value | humanizeDuration }}',
      means: 'Damage to the backups in this store would go undetected.',
      check: 'The daemon log, and `verify.schedule` in the configuration.',
      act: 'Run `etcd-warden verify latest`.',
    },
    {
      name: 'EtcdWardenDrillFailed',
      finding: 'drill-failed',
      expr: `${maxOverActiveDaemons('etcd_warden_drill_failed', 'cluster, store')} == 1`,
      severity: 'critical',
      summary: 'A restore drill of cluster {{ $labels.cluster }} from {{ $labels.store }} produced wrong data',
      check: 'Rerun `etcd-warden drill`: its output shows the difference.',
    },
    {
      name: 'EtcdWardenDrillOverdue',
      finding: 'drill-overdue',
      expr: `${maxOverActiveDaemons('etcd_warden_drill_overdue', 'cluster, store')} == 1`,
      after: '1h',
      severity: 'warning',
      summary: 'No restore drill of cluster {{ $labels.cluster }} from {{ $labels.store }} has succeeded recently',
      check: 'The daemon log for the cause, such as no free space or a missing etcd binary ([rules](../guides/report.md)).',
    },
    {
      name: 'EtcdWardenStoreUnreachable',
      finding: 'store-unreachable',
      expr: `${maxOverActiveDaemons('etcd_warden_store_reachable', 'cluster, store')} == 0`,
      after: '1h',
      severity: 'warning',
      summary: 'The daemon cannot list store {{ $labels.store }} of cluster {{ $labels.cluster }}',
      check: '`etcd-warden config check --connect` shows the cause.',
    },
    {
      name: 'EtcdWardenWatchIncomplete',
      finding: 'watch-incomplete',
      expr: 'max by (instance) (etcd_warden_finding{code="watch-incomplete"}) == 1',
      after: '1h',
      severity: 'warning',
      summary: 'etcd-warden on {{ $labels.instance }} cannot discover all clusters that it should watch',
      check: 'The daemon log, and `etcd-warden config check --connect`.',
    },
    {
      name: 'EtcdWardenChangesBehind',
      finding: 'changes-behind',
      expr: `${maxOverActiveDaemons('etcd_warden_changes_lag_seconds')} and on (cluster) max by (cluster) (etcd_warden_finding{code="changes-behind"}) == 1`,
      after: '5m',
      severity: 'warning',
      summary: 'The latest restorable point in time of cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }} old',
      check: 'The daemon log, and `etcd_warden_changes_waiting_bytes`: change log recording stops at `changes.limit`.',
    },
    {
      name: 'EtcdWardenGenerationUnaccepted',
      finding: 'generation-unaccepted',
      expr: `${maxOverActiveDaemons('etcd_warden_generation_unaccepted')} == 1`,
      after: '10m',
      severity: 'warning',
      summary: 'The history of cluster {{ $labels.cluster }} does not continue from its earlier backups',
      check: '`etcd-warden list` shows both generations.',
    },
    {
      name: 'EtcdWardenDiskFull',
      expr: `${maxOverActiveDaemons('etcd_warden_disk_full')} == 1`,
      severity: 'critical',
      summary: 'There is no space for backups of cluster {{ $labels.cluster }}',
      means: 'The last backup failed because a disk was full.',
      check: 'The daemon log shows which disk is full.',
      act: 'Free up space, or keep fewer backups: `etcd-warden prune --dry-run` shows which backups the retention rules keep.',
      ends: "With the daemon's next successful backup; `etcd-warden backup` does not count. To end it before the next scheduled backup, request one from the [API](api.md), or restart the daemon: `systemctl restart etcd-warden`. With a timer, start a run: `systemctl start etcd-warden-once`.",
    },
    {
      name: 'EtcdWardenRetentionFails',
      expr: 'sum by (instance) (increase(etcd_warden_jobs_total{verb="prune",outcome!="ok"}[1d])) > 0 or max by (instance) (etcd_warden_finding{code="retention-failed"}) == 1',
      finding: 'retention-failed',
      severity: 'warning',
      summary: 'The daemon cannot prune old backups',
      check: 'The daemon log, and `etcd-warden prune`. If a whole prune has failed, the alert lasts for a day.',
    },
    {
      name: 'EtcdWardenMessagesFail',
      expr: 'sum by (instance, receiver) (increase(etcd_warden_messages_total{outcome="failed"}[6h])) >= 3 unless sum by (instance, receiver) (increase(etcd_warden_messages_total{outcome="ok"}[6h])) > 0',
      severity: 'warning',
      summary: 'etcd-warden cannot deliver notifications to {{ $labels.receiver }}',
      means: 'All notifications in the last six hours failed. This receiver would not notify you of failed backups.',
      check: 'The daemon log, and `etcd-warden notify test`.',
      act: 'Fix the URL or the key of the [receiver](../guides/monitoring.md). The daemon keeps retrying.',
    },
    {
      name: 'EtcdWardenReloadRefused',
      expr: 'etcd_warden_config_reload_failed == 1',
      after: '5m',
      severity: 'warning',
      summary: 'The new etcd-warden configuration is invalid, so the daemon still uses the old one',
      means: 'The daemon would fail to restart with the new configuration.',
      check: '`etcd-warden config check` lists every error.',
      act: 'Fix the errors, then run `systemctl reload etcd-warden`.',
    },
    {
      name: 'EtcdWardenSchedulerStuck',
      finding: 'scheduler-stuck',
      expr: 'time() - etcd_warden_scheduler_last_tick_timestamp_seconds > 300 or ignoring (code, verdict) etcd_warden_finding{code="scheduler-stuck"} == 1',
      after: '5m',
      severity: 'critical',
      summary: 'The etcd-warden scheduler has stopped',
      check: 'The host load, and the daemon log.',
    },
  ],
};
