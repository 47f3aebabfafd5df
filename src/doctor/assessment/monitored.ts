/** Assesses what a daemon has observed over time, and merges it with the daemon's last doctor run. */
import type { ClusterView } from '../../etcd/types.ts';
import { codesWhere, FINDINGS } from '../../telemetry/findings/findings.ts';
import { EXPECTED_REFUSALS } from '../../telemetry/thresholds.ts';
import { failureText } from '../backups/facts.ts';
import { DEAD_VOTER_CODES } from '../members/presence.ts';
import { evaluateMembers } from '../members/evaluate.ts';
import { DISK_CODES, diskFindings, warningFinding } from '../quota/evaluate.ts';
import type { Finding } from '../types.ts';
import { evaluateLag } from './backups.ts';
import type { MaintenanceFacts, MonitoringFacts } from './facts.ts';
import { monitoredAlarms } from './alarms.ts';
import { monitoredOutage } from './outage.ts';

const LEFT_TO_DOCTOR: ReadonlySet<string> = new Set(
  codesWhere(({ foundBy }) => foundBy === 'doctor' || foundBy === 'probe-then-doctor' || foundBy === 'maintenance-or-doctor'),
);

/** Whether a daemon depends on its doctor runs to find this problem. */
export function isLeftToDoctor(code: string): boolean {
  return LEFT_TO_DOCTOR.has(code);
}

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
    const { foundBy } = FINDINGS[code].behavior;
    // Until a probe succeeds, the daemon keeps the foreign member that the doctor run has seen.
    if (code === 'foreign-member') return view !== undefined;
    if (!isLeftToDoctor(code)) return true;
    if (foundBy === 'maintenance-or-doctor') return maintenance.quotaWarnings !== undefined;
    if (view === undefined) return false;
    if (code === 'endpoint-silent') return view.silent.length === 0 || current.some((each) => each.code === code);
    if (DEAD_VOTER_CODES.has(code) && current.some((each) => DEAD_VOTER_CODES.has(each.code))) return true;
    return mode === 'immediate' && foundBy === 'probe-then-doctor';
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
  function isReported({ code }: Finding): boolean {
    const { foundBy } = FINDINGS[code].behavior;
    return foundBy === 'probe' || (mode === 'immediate' && foundBy === 'probe-then-doctor');
  }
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
