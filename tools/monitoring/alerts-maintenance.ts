/** Defines the alerts on maintenance and on the state of etcd. */
import { MAX_KEPT_FILE_SHARE } from '../../src/maintenance/planner/free-pages.ts';
import { ALMOST_FULL } from '../../src/maintenance/planner/thresholds.ts';
import { EXPECTED_REFUSALS } from '../../src/telemetry/thresholds.ts';
import { wasFiring } from './alert-state.ts';
import { firingWhile, maxOverActiveDaemons, reported } from './alerts-backups.ts';
import type { AlertGroup } from './types.ts';

const DAEMON = 'on (cluster, instance)';
const QUOTA_SHARE = 'etcd_warden_etcd_quota_share';
const QUOTA = 'etcd_warden_etcd_quota_bytes';
/** With one or two members, maintenance leaves the free pages of a file to new history. */
const KEEPS_FREE_PAGES = `${QUOTA_SHARE} < ${MAX_KEPT_FILE_SHARE} and ${DAEMON} etcd_warden_etcd_db_in_use_bytes <= ${DAEMON} group_left () ${ALMOST_FULL} * max by (cluster, instance) (${QUOTA}) and ${DAEMON} sum by (cluster, instance) (etcd_warden_etcd_members) <= 2`;
/** NOSPACE has its own alert. If this one fires already, its end would announce an improvement. */
const ONLY_NO_SPACE = `etcd_warden_etcd_alarms{alarm="nospace"} > 0 unless on (cluster) ${wasFiring('EtcdWardenQuotaNear')}`;
/** An assumed quota may be larger in fact. A doctor run knows better than these guesses. */
const NOT_NEAR_QUOTA = `(${KEEPS_FREE_PAGES} or ${QUOTA}{source="default"} or ${ONLY_NO_SPACE}) unless ${DAEMON} etcd_warden_finding{code="quota-near"} == 1`;

const FAILED_LATELY = 'increase(etcd_warden_maintenance_rounds_total{outcome="failed"}[15m]) > 0';

export const MAINTENANCE_ALERTS: AlertGroup = {
  name: 'etcd-warden-maintenance',
  title: 'Maintenance',
  alerts: [
    {
      name: 'EtcdWardenNoQuorum',
      finding: 'no-quorum',
      // The alerts on etcd's own metrics are silent if etcd is not scraped.
      expr: `${reported('no-quorum')} or on (cluster) ${firingWhile('EtcdWardenNoQuorum', 'cluster-unreachable')}`,
      after: '5m',
      severity: 'critical',
      summary: 'Cluster {{ $labels.cluster }} has no quorum, or no member responds',
      check: "`etcd-warden doctor` on the daemon's host, and on the host of a member.",
    },
    {
      name: 'EtcdWardenClusterUnreachable',
      finding: 'cluster-unreachable',
      expr: reported('cluster-unreachable'),
      after: '5m',
      severity: 'critical',
      summary: 'etcd-warden cannot query cluster {{ $labels.cluster }}, so it gets no backups; etcd may be healthy',
      check: "`/readyz`, or `etcd-warden status` on the daemon's host, shows the error.",
    },
    {
      name: 'EtcdWardenMemberDown',
      finding: 'member-down',
      // The daemon has already waited for longer than a reboot takes.
      expr: reported('member-down'),
      after: '5m',
      delay: '[about 20 minutes](#when-a-member-dies) after the failure',
      severity: 'warning',
      summary: 'A member of cluster {{ $labels.cluster }} is down',
      check:
        '`etcd-warden status` names the member. If no other member may fail, [`EtcdDoctorNoSpareMember`](findings.md#no-spare-member) fires instead.',
    },
    {
      name: 'EtcdWardenQuotaNear',
      finding: 'quota-near',
      // The share is newer than the finding, which lasts until the next doctor run.
      expr: `${maxOverActiveDaemons(`(${QUOTA_SHARE} > ${ALMOST_FULL} unless ${DAEMON} (${NOT_NEAR_QUOTA}))`)} or ${reported('quota-near')} unless on (cluster) ${QUOTA_SHARE}`,
      after: '10m',
      severity: 'critical',
      summary: 'Cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of its quota',
      check: '`etcd-warden status` shows the member, the next maintenance step and what it is waiting for.',
    },
    {
      name: 'EtcdNoSpace',
      finding: 'no-space',
      expr: `${maxOverActiveDaemons('etcd_warden_etcd_alarms{alarm="nospace"}')} > 0`,
      after: '5m',
      severity: 'critical',
      summary: 'Cluster {{ $labels.cluster }} is out of space and accepts no writes',
      check: 'The first lines of `etcd-warden status` show the cause and what the daemon is waiting for.',
    },
    {
      name: 'EtcdCorrupt',
      finding: 'corrupt-alarm',
      expr: `${maxOverActiveDaemons('etcd_warden_etcd_alarms{alarm="corrupt"}')} > 0`,
      severity: 'critical',
      summary: 'etcd detected inconsistent data between the members of cluster {{ $labels.cluster }}',
      check:
        'The hashes in `etcd-warden member replace NAME --dry-run` show which member is corrupt. Run `etcdctl alarm disarm` only when all hashes match.',
    },
    {
      name: 'EtcdMembersDisagree',
      finding: 'members-disagree',
      expr: `${maxOverActiveDaemons('etcd_warden_members_disagree')} == 1`,
      severity: 'critical',
      summary: 'The members of cluster {{ $labels.cluster }} have different data',
      check: 'Two checks found different hashes at the same revision. `etcd-warden show latest` names the members.',
    },
    {
      name: 'EtcdQuotaSoonReached',
      finding: 'quota-soon',
      expr: `min by (cluster) (etcd_warden_etcd_quota_reached_timestamp_seconds) - time() < ${3 * 86_400}`,
      after: '1h',
      severity: 'warning',
      summary:
        'Cluster {{ $labels.cluster }} will reach its quota {{ if gt $value 0.0 }}in {{ $value | humanizeDuration }}{{ else }}at any moment{{ end }}',
      check: '`etcd-warden changes --summary` shows the top writers, and `etcd-warden keys latest --summary` shows the largest prefixes.',
    },
    {
      name: 'EtcdFullOfLiveData',
      finding: 'full-of-data',
      // The doctor determines how much of the data is history that compaction would remove.
      expr: `${maxOverActiveDaemons('etcd_warden_etcd_quota_share')} and on (cluster) max by (cluster) (etcd_warden_finding{code="full-of-data"}) == 1`,
      after: '1h',
      severity: 'warning',
      summary: 'Cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of its quota, and defragmentation cannot help',
      check: '`etcd-warden keys latest --summary` shows how much is live data and how much is history.',
    },
    {
      name: 'EtcdLiveDataGrows',
      finding: 'live-data-grows',
      // A flood can reach the quota within a minute, so the alert does not wait.
      expr: reported('live-data-grows'),
      severity: 'warning',
      summary: 'Live data is filling the quota of cluster {{ $labels.cluster }}',
      check: "`etcd-warden status` on the daemon's host names the top writer, and the time left.",
    },
    {
      name: 'EtcdWardenMaintenanceFails',
      finding: 'maintenance-failed',
      // The finding is about a round without a plan. If a step keeps failing, failed rounds alternate with delays.
      expr: `${reported('maintenance-failed')} or ${maxOverActiveDaemons(`(${FAILED_LATELY} or etcd_warden_maintenance_refused{rule="backing-off"} == 1)`)}`,
      after: '1h',
      severity: 'warning',
      summary: 'The maintenance of cluster {{ $labels.cluster }} keeps failing',
      check: '`etcd-warden status`, and the daemon log.',
    },
    {
      name: 'EtcdWardenMaintenanceRefused',
      finding: 'maintenance-refused',
      expr: `${maxOverActiveDaemons(`etcd_warden_maintenance_refused{rule!~"${[...EXPECTED_REFUSALS].join('|')}"}`, 'cluster, rule')} == 1`,
      after: '1d',
      severity: 'warning',
      summary: 'The rule {{ $labels.rule }} has blocked maintenance of cluster {{ $labels.cluster }} for a day',
      check: '`etcd-warden status` shows the member and the reason. The [maintenance reference](maintenance.md#rules) explains each rule.',
    },
  ],
};
