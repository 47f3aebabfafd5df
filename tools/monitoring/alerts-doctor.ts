/** Defines the alerts on doctor findings. */
import { type Behavior, hasAlert } from '../../src/telemetry/findings/types.ts';
import { codesWhere, FINDINGS, type FindingCode } from '../../src/telemetry/findings/findings.ts';
import { reported } from './alerts-backups.ts';
import type { Alert, AlertGroup } from './types.ts';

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

const EXPIRED = `min by (cluster, certificate) (${EXPIRES}) <= time()`;
const EXPIRES_VERY_SOON = expiring('certificate-expires-very-soon', 8, 46);

const DOCTOR_HINT = '`etcd-warden doctor` shows the measurements, and suggests commands for this cluster.';

/** These alerts have their own metric, or a twin on the metrics of etcd. */
const EXPLAINED_ALERTS: readonly Alert[] = [
  {
    name: 'EtcdCertificateExpired',
    finding: 'certificate-expired',
    expr: EXPIRED,
    severity: 'critical',
    summary: 'A certificate of cluster {{ $labels.cluster }} has expired ({{ $labels.certificate }})',
    check: DOCTOR_HINT,
  },
  {
    name: 'EtcdCertificateExpiresVerySoon',
    finding: 'certificate-expires-very-soon',
    expr: `${EXPIRES_VERY_SOON} unless ${EXPIRED}`,
    severity: 'critical',
    summary: 'A certificate of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }} ({{ $labels.certificate }})',
    check: DOCTOR_HINT,
  },
  {
    name: 'EtcdCertificateExpiresSoon',
    finding: 'certificate-expires-soon',
    expr: `${expiring('certificate-expires-soon', 31, 181)} unless (${EXPIRES_VERY_SOON}) unless ${EXPIRED}`,
    after: '1h',
    severity: 'warning',
    summary: 'A certificate of cluster {{ $labels.cluster }} expires in {{ $value | humanizeDuration }} ({{ $labels.certificate }})',
    check: DOCTOR_HINT,
  },
  {
    name: 'EtcdWardenLeaderChanges',
    finding: 'leader-changes',
    // A daemon excludes the transfers of its own maintenance, but a standby counts them.
    expr: 'max by (cluster) (increase(etcd_warden_etcd_leader_changes_total[1h])) >= 4',
    after: '5m',
    severity: 'warning',
    summary: 'The leader of cluster {{ $labels.cluster }} changed {{ $value | humanize }} times in an hour',
    check: DOCTOR_HINT,
  },
  {
    name: 'EtcdWardenBadRelease',
    finding: 'release-loses-data',
    expr: reported('release-loses-data'),
    after: '1h',
    severity: 'warning',
    summary: 'Cluster {{ $labels.cluster }} runs an etcd release that may lose data',
    check: DOCTOR_HINT,
  },
];

/** @param others the alerts that already cover a finding with the metrics of the daemon */
export function doctorAlerts(others: readonly Alert[]): AlertGroup {
  const known = new Set([...others, ...EXPLAINED_ALERTS].flatMap((alert) => ('finding' in alert ? alert.finding : [])));
  const uncovered = (matches: (behavior: Behavior) => boolean): FindingCode[] => codesWhere(matches).filter((code) => !known.has(code));
  const isOfProcess = ({ scope }: Behavior): boolean => scope === 'daemon' || scope === 'daemon-host';

  const ofHosts = uncovered(({ alert, scope }) => alert === 'any-daemon' && scope === 'host');
  const seenByAnyHost = uncovered((each) => each.alert === 'any-daemon' && each.scope !== 'host' && !isOfProcess(each));
  const seenByActive = uncovered((each) => each.alert === 'active-daemon' && !isOfProcess(each));
  const ofProcess = uncovered((each) => hasAlert(each) && isOfProcess(each));
  return {
    name: 'etcd-warden-doctor',
    title: 'Doctor findings',
    alerts: [
      ...EXPLAINED_ALERTS,
      ...ofHosts.map(alertOnHost),
      ...seenByAnyHost.map(alertOnAnyDaemon),
      ...seenByActive.map(alertOn),
      ...ofProcess.map(alertOnProcess),
    ],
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

function alertOnAnyDaemon(code: FindingCode): Alert {
  return { ...alertOn(code), expr: `max by (cluster) (etcd_warden_finding{code="${code}"}) == 1`, after: '5m' };
}

function alertOnHost(code: FindingCode): Alert {
  const alert = alertOnAnyDaemon(code);
  const { verdict, behavior } = FINDINGS[code];
  const canWait = verdict === 'warn' && behavior.notify === 'if-lasting';
  return canWait ? { ...alert, after: '1h' } : alert;
}

function alertOnProcess(code: FindingCode): Alert {
  return {
    ...alertOn(code),
    expr: `max by (instance) (etcd_warden_finding{code="${code}"}) == 1`,
    summary: `etcd-warden on {{ $labels.instance }}: ${FINDINGS[code].title}`,
  };
}
