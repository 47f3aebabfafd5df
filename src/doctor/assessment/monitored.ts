/** Assesses what a daemon has observed over time, and merges it with the daemon's last doctor run. */
import type { ClusterView } from '../../etcd/types.ts';
import { BACKUP_FINDINGS } from '../../telemetry/findings/backups.ts';
import { DAEMON_FINDINGS } from '../../telemetry/findings/daemon.ts';
import { FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import { RECOVERY_FINDINGS } from '../../telemetry/findings/recovery.ts';
import { EXPECTED_REFUSALS } from '../../telemetry/thresholds.ts';
import { failureText } from '../backups/facts.ts';
import { DEAD_VOTER_CODES } from '../members/dead-voters.ts';
import { evaluateMembers } from '../members/evaluate.ts';
import { REPLICATION_FAULT_CODES } from '../members/replication.ts';
import { DISK_CODES, diskFindings } from '../quota/disk.ts';
import { QUOTA_WARNING_CODES, warningFinding } from '../quota/warnings.ts';
import type { Finding } from '../types.ts';
import { evaluateLag } from './change-log.ts';
import type { MaintenanceFacts, MonitoringFacts } from './facts.ts';
import { monitoredAlarms } from './alarms.ts';
import { monitoredOutage } from './outage.ts';

/** Only a doctor run can find these backup problems. */
const DOCTOR_ONLY_BACKUP_CODES = new Set<string>([
  'store-refuses',
  'backups-hidden',
  'old-versions-stay',
  'shared-device',
  'store-ephemeral',
  'writes-left-behind',
] satisfies (keyof typeof BACKUP_FINDINGS)[]);
/** The daemon evaluates these itself, so the results of an older doctor run do not count. */
const DAEMON_EVALUATED_CODES: ReadonlySet<string> = new Set([
  ...Object.keys(BACKUP_FINDINGS).filter((code) => !DOCTOR_ONLY_BACKUP_CODES.has(code)),
  ...Object.keys(DAEMON_FINDINGS),
  ...Object.keys(RECOVERY_FINDINGS),
  ...REPLICATION_FAULT_CODES,
  ...Object.values(DISK_CODES),
  ...(['no-quorum', 'cluster-unreachable', 'corrupt-alarm', 'no-space'] satisfies FindingCode[]),
]);

/** Whether a daemon depends on its doctor runs to find this problem. */
export function isLeftToDoctor(code: string): boolean {
  return code in FINDINGS && !DAEMON_EVALUATED_CODES.has(code) && code !== 'foreign-member';
}

/**
 * One probe is enough to show these on the status page. Restarts cause some of them, so notifications and metrics wait
 * for a doctor run, or until a voter counts as dead.
 */
const IMMEDIATE_CODES: ReadonlySet<FindingCode> = new Set<FindingCode>([
  'foreign-member',
  'removed-member',
  'member-down',
  'no-spare-member',
  'member-unstarted',
]);

/** No restart causes these. */
const CONFIRMED_CODES: ReadonlySet<FindingCode> = new Set<FindingCode>([...REPLICATION_FAULT_CODES, 'foreign-member']);

export function monitoredFindings(monitoring: MonitoringFacts, view: ClusterView | undefined, nowMs: number): Finding[] {
  const { mode, maintenance, recording } = monitoring;
  return [
    ...monitoredOutage(monitoring),
    ...monitoredAlarms(maintenance),
    ...memberFindings(view, mode),
    ...evaluateLag(recording, nowMs),
    ...maintenanceFindings(maintenance),
  ];
}

/** Adds what only a doctor run finds. Where the daemon has newer facts, the doctor run contributes only its remedy. */
export function withDoctorRun(
  current: readonly Finding[],
  { mode, maintenance, doctorFindings }: MonitoringFacts,
  view: ClusterView | undefined,
): Finding[] {
  function hasNewerFacts({ code }: Finding): boolean {
    if (DAEMON_EVALUATED_CODES.has(code)) return true;
    if (QUOTA_WARNING_CODES.has(code)) return maintenance.quotaWarnings !== undefined;
    if (view === undefined) return false;
    if (code === 'endpoint-silent') return view.silent.length === 0 || current.some((each) => each.code === code);
    if (DEAD_VOTER_CODES.has(code) && current.some((each) => DEAD_VOTER_CODES.has(each.code))) return true;
    return mode === 'immediate' ? IMMEDIATE_CODES.has(code) : code === 'foreign-member';
  }
  const updated = current.map((finding) => withRemedyOf(doctorFindings, finding));
  const remembered = doctorFindings.filter((finding) => !hasNewerFacts(finding));
  const warnings = maintenance.quotaWarnings?.map(warningFinding) ?? [];
  // The assessment puts the causes first.
  return [...updated, ...warnings, ...remembered].filter(({ role }) => role !== 'cause');
}

function withRemedyOf(doctorFindings: readonly Finding[], finding: Finding): Finding {
  // The doctor run may have met a different cause.
  if (finding.code === 'cluster-unreachable' || finding.code === 'endpoint-silent') return finding;
  const same = doctorFindings.find(
    ({ code, subject }) => code === finding.code && (subject === finding.subject || finding.subject === undefined),
  );
  return same === undefined ? finding : { ...same, measured: finding.measured };
}

function memberFindings(view: ClusterView | undefined, mode: MonitoringFacts['mode']): Finding[] {
  if (view === undefined) return [];
  const isReported = ({ code }: Finding): boolean => CONFIRMED_CODES.has(code) || (mode === 'immediate' && IMMEDIATE_CODES.has(code));
  return evaluateMembers(view).filter(isReported);
}

export function maintenanceFindings({ enabled, last, error }: MaintenanceFacts): Finding[] {
  if (!enabled) return [];
  const refusal = last?.refusals.find(({ rule }) => !EXPECTED_REFUSALS.has(rule) && !(rule in DISK_CODES));
  return [
    ...diskFindings(last?.refusals ?? []),
    ...(error === undefined
      ? []
      : [{ code: 'maintenance-failed' as const, measured: `the last maintenance round failed: ${failureText(error)}` }]),
    ...(refusal === undefined
      ? []
      : [{ code: 'maintenance-refused' as const, measured: `a safety rule blocks maintenance: ${refusal.message} (${refusal.rule})` }]),
  ];
}
