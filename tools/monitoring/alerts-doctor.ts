/** Defines the alerts on doctor findings. */
import { BACKUP_FINDINGS } from '../../src/telemetry/findings/backups.ts';
import { CERTIFICATE_FINDINGS } from '../../src/telemetry/findings/certificates.ts';
import { FINDINGS, type FindingCode } from '../../src/telemetry/findings/findings.ts';
import { LEADERSHIP_FINDINGS } from '../../src/telemetry/findings/leadership.ts';
import { MEMBER_FINDINGS } from '../../src/telemetry/findings/members.ts';
import { QUOTA_FINDINGS } from '../../src/telemetry/findings/quota.ts';
import { reported } from './alerts-backups.ts';
import type { Alert, AlertGroup } from './types.ts';
import { RECOVERY_FINDINGS } from '../../src/telemetry/findings/recovery.ts';

const EXPIRES = 'etcd_warden_certificate_expires_timestamp_seconds';
const DAY_S = 86_400;

/**
 * The doctor decides what "soon" means for each certificate, based on its validity period. The thresholds here only
 * select which kind of certificate the alert names.
 */
function expiring(code: FindingCode, days: number, caDays: number): string {
  const soon = [`{certificate!="ca"}) - time() < ${days * DAY_S}`, `{certificate="ca"}) - time() < ${caDays * DAY_S}`];
  const series = soon.map((rest) => `min by (cluster, certificate) (${EXPIRES}${rest}`).join(' or ');
  return `(${series}) and on (cluster) max by (cluster) (etcd_warden_finding{code="${code}"}) == 1`;
}

const DOCTOR_HINT = '`etcd-warden doctor` shows the measurements, and suggests commands for this cluster.';

/** These findings have their own metric, so the alert has a value. */
const METRIC_ALERTS: readonly Alert[] = [
  {
    name: 'EtcdCertificateExpired',
    finding: 'certificate-expired',
    expr: `min by (cluster, certificate) (${EXPIRES}) <= time()`,
    severity: 'critical',
    summary: 'A certificate of cluster {{ $labels.cluster }} has expired ({{ $labels.certificate }})',
    check: DOCTOR_HINT,
  },
  {
    name: 'EtcdCertificateExpiresVerySoon',
    finding: 'certificate-expires-very-soon',
    expr: expiring('certificate-expires-very-soon', 8, 46),
    severity: 'critical',
    summary: 'A certificate of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }} ({{ $labels.certificate }})',
    check: DOCTOR_HINT,
  },
  {
    name: 'EtcdCertificateExpiresSoon',
    finding: 'certificate-expires-soon',
    expr: expiring('certificate-expires-soon', 31, 181),
    after: '1h',
    severity: 'warning',
    summary: 'A certificate of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }} ({{ $labels.certificate }})',
    check: DOCTOR_HINT,
  },
  {
    name: 'EtcdWardenLeaderChanges',
    finding: 'leader-changes',
    // Each daemon counts at most one change per minute, and excludes changes caused by its own maintenance.
    expr: 'max by (cluster) (increase(etcd_warden_etcd_leader_changes_total[1h])) >= 4',
    after: '5m',
    severity: 'warning',
    summary: 'The leader of cluster {{ $labels.cluster }} changed {{ $value | humanize }} times in an hour',
    check: DOCTOR_HINT,
  },
];

/** A standby may be the only daemon that sees the disk of a member, or uses the load balancer of its host. */
const ANY_HOST_ALERTS: readonly Alert[] = (['member-disk-low', 'member-disk-filling', 'endpoint-silent'] as const).map((code) => ({
  ...alertOn(code),
  expr: `max by (cluster) (etcd_warden_finding{code="${code}"}) == 1`,
  after: '5m',
}));

/** The daemon can report these findings. The others require `--upgrade`, or a manual run that tests the stores. */
const SCHEDULED_FINDINGS: readonly FindingCode[] = [
  ...keysOf(LEADERSHIP_FINDINGS),
  ...keysOf(MEMBER_FINDINGS),
  ...keysOf(RECOVERY_FINDINGS),
  ...keysOf(QUOTA_FINDINGS),
  ...keysOf(CERTIFICATE_FINDINGS),
  ...keysOf(BACKUP_FINDINGS).filter((code) => !['store-refuses', 'root-role-missing', 'writes-left-behind'].includes(code)),
  // Other causes on a host accompany a member that is down, which has its alert.
  'recovery-unfinished',
  'release-loses-data',
  'stored-members-differ',
];

/** These findings are about a daemon, not about one of its clusters. */
const PROCESS_FINDINGS: readonly FindingCode[] = ['store-hangs', 'clock-not-set', 'stopping'];

function keysOf<Code extends FindingCode>(topic: Readonly<Record<Code, unknown>>): Code[] {
  return Object.keys(topic) as Code[];
}

/** @param others the alerts that already cover a finding */
export function doctorAlerts(others: readonly Alert[]): AlertGroup {
  const known = new Set([...others, ...METRIC_ALERTS, ...ANY_HOST_ALERTS].flatMap((alert) => ('finding' in alert ? alert.finding : [])));
  const alerts = SCHEDULED_FINDINGS.filter((code) => !known.has(code)).map(alertOn);
  return {
    name: 'etcd-warden-doctor',
    title: 'Doctor findings',
    alerts: [...METRIC_ALERTS, ...ANY_HOST_ALERTS, ...alerts, ...PROCESS_FINDINGS.map(alertOnProcess)],
  };
}

function alertOn(code: FindingCode): Alert {
  const { verdict, title, urgent } = FINDINGS[code];
  return {
    name: `EtcdDoctor${code.replaceAll(/(?:^|-)(\w)/g, (_, letter: string) => letter.toUpperCase())}`,
    finding: code,
    expr: reported(code),
    ...(urgent === true ? {} : { after: verdict === 'bad' ? '5m' : '1h' }),
    severity: verdict === 'bad' ? 'critical' : 'warning',
    summary: `Cluster {{ $labels.cluster }}: ${title}`,
  };
}

function alertOnProcess(code: FindingCode): Alert {
  return {
    ...alertOn(code),
    expr: `max by (instance) (etcd_warden_finding{code="${code}"}) == 1`,
    summary: `etcd-warden on {{ $labels.instance }}: ${FINDINGS[code].title}`,
  };
}
