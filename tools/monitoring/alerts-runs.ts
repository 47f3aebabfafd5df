/** Defines the alerts on the parts of a run without a daemon. Each waits as long as the daemon's alert on the same problem. */
import type { FindingCode } from '../../src/telemetry/findings/findings.ts';
import type { AlertGroup } from './types.ts';

function failed(code: FindingCode): string {
  return `max by (cluster) (etcd_warden_run_failed{code="${code}"}) == 1`;
}

const check = 'The summary of the run: `journalctl -u etcd-warden-once`.';

export const RUN_ALERTS: AlertGroup = {
  name: 'etcd-warden-runs',
  title: 'Timers and CronJobs',
  introduction: `With a timer, give \`run --once\` or \`backup\` a [\`--metrics-file\`](../guides/monitoring.md#metrics-without-a-daemon). The file changes only with a run. To end an alert after a fix, start one: \`systemctl start etcd-warden-once\`. **A run with \`--no-backups\` keeps what the file says about backups,** including an old failure, until you delete the file. The chart's CronJob has [other alerts](../guides/kubernetes.md#jobs), on the metrics of kube-state-metrics.

| problem | [exit code](once.md#exit-codes) | timer | CronJob of the chart |
|---|---|---|---|
| no run, or no complete backup | | \`EtcdWardenBackupTooOld\`, \`EtcdWardenNoBackup\`, \`EtcdWardenGone\` | \`EtcdWardenJobBackupTooOld\`, \`EtcdWardenJobNotStarted\`, \`EtcdWardenJobSuspended\`, \`EtcdWardenJobGone\` |
| the backup failed | 1, 2, 12 | \`EtcdWardenBackupsFail\`, \`EtcdWardenDiskFull\` | \`EtcdWardenJobFails\` |
| it has a [shortfall](backups.md#shortfalls) | 3 | \`EtcdWardenBackupsFail\` | \`EtcdWardenJobFails\` |
| some stores lack it | 3 | \`EtcdWardenRunCopiesMissing\` | \`EtcdWardenJobFails\`, unless a retry succeeds |
| the lock is taken | 11 | none | \`EtcdWardenJobFails\`, unless a retry succeeds |
| the backup is suspect | 13 | \`EtcdWardenBackupSuspect\`, \`EtcdMembersDisagree\` | \`EtcdWardenJobFails\` |
| etcd has lost data, or is another cluster | 14 | \`EtcdDoctorWritesLeftBehind\`, \`EtcdWardenGenerationUnaccepted\` | \`EtcdWardenJobFails\` |
| another part failed | 16 to 19 | the alerts below | \`EtcdWardenJobPartFails\` |
| a Job without backups fails, or does not start | | | \`EtcdWardenMaintenanceJobFails\`, \`EtcdWardenMaintenanceJobNotRunning\` |

The file of \`run --once\` also has the findings about the stored backups and the disks of the members. That of \`backup\` has only \`store-filling\`, \`backups-lost\` and \`store-ephemeral\`. **Neither shows quorum, members, the quota or certificates.** Scrape etcd for the first three. In \`cronjob\` mode, the chart installs none of the rules on this page.`,
  alerts: [
    {
      name: 'EtcdWardenRunCopiesMissing',
      expr: failed('copies-missing'),
      after: '2h',
      severity: 'warning',
      summary: 'A store lacks backups of cluster {{ $labels.cluster }}, or cannot be listed',
      means: 'The last run could not bring every store up to date.',
      check,
      act: 'Fix the access to the store: `etcd-warden config check --connect` shows the cause. The next `run --once` copies what is missing.',
    },
    {
      name: 'EtcdWardenRunMaintenanceFailed',
      finding: 'maintenance-failed',
      expr: failed('maintenance-failed'),
      after: '1h',
      severity: 'warning',
      summary: 'The maintenance of cluster {{ $labels.cluster }} failed in the last run',
      check,
    },
    {
      name: 'EtcdWardenRunMaintenanceRefused',
      finding: 'maintenance-refused',
      expr: failed('maintenance-refused'),
      after: '1d',
      severity: 'warning',
      summary: 'A safety rule has blocked the maintenance of cluster {{ $labels.cluster }} for a day',
      check,
    },
    {
      name: 'EtcdWardenRunVerifyFailed',
      expr: failed('verification-failed'),
      severity: 'warning',
      summary: 'A stored backup of cluster {{ $labels.cluster }} is damaged or unreadable',
      means: 'A run could not verify a stored backup. It may have replaced that copy from another store.',
      check,
      act: 'Run `etcd-warden verify latest`, and check the disk or the bucket.',
      ends: 'With the next run that verifies backups, as `verify.schedule` says.',
    },
    {
      name: 'EtcdWardenRunRetentionFails',
      finding: 'retention-failed',
      expr: failed('retention-failed'),
      severity: 'warning',
      summary: 'The last run could not prune old backups of cluster {{ $labels.cluster }}',
      check,
    },
  ],
};
