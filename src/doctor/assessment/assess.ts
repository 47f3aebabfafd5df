/**
 * The one assessment of a cluster. `status`, `doctor`, the probes, the metrics, the status page and the notifications only
 * select from its result. It uses no clock, disk or network.
 */
import type { SuccessionState } from '../../backup/succession/verdict.ts';
import { knownQuorum, QUORUM_UNKNOWN } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { CERTIFICATE_FAULT_CODES, isCertificateFault } from '../../telemetry/findings/certificates.ts';
import { codesWhere, FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import { RECOVERY_FINDINGS } from '../../telemetry/findings/members.ts';
import { EXPECTED_REFUSALS } from '../../telemetry/thresholds.ts';
import { command } from '../../util/quote.ts';
import { failureText, type BackupFacts } from '../backups/facts.ts';
import type { HostReport } from '../host/examine.ts';
import { deferToCauses, withHost } from '../host/symptoms.ts';
import { evaluateMembers, REPLICATION_FAULT_CODES } from '../members/evaluate.ts';
import { DEAD_VOTER_CODES } from '../members/presence.ts';
import { deferToSuccession } from '../members/succession.ts';
import { DISK_CODES, diskFindings, evaluateQuota, warningFinding } from '../quota/evaluate.ts';
import type { QuotaFacts } from '../quota/types.ts';
import type { CheckContext, CheckReport, Finding } from '../types.ts';
import { alarmFinding, monitoredAlarms, probedAlarm } from './alarms.ts';
import { assessBackups, evaluateLag } from './backups.ts';
import type { ClusterFacts, MaintenanceFacts, MonitoringFacts } from './facts.ts';
import { isOutage, monitoredOutage } from './outage.ts';
import { type Protection, protectionOf } from './protection.ts';

export interface Assessment {
  /** Causes on this host and rival clusters come first. Any other cause precedes its symptoms. */
  readonly findings: readonly Finding[];
  /** The findings that make a daemon unready. */
  readonly unready: readonly Finding[];
  /** The backups as they count on this host. Undefined if they are off or unknown. */
  readonly backups: BackupFacts | undefined;
  readonly protection: Protection;
}

export function assessCluster(facts: ClusterFacts, nowMs: number): Assessment {
  const backups = facts.backups && assessBackups(facts.backups, nowMs);
  const observed = observedFindings(facts, backups?.findings ?? [], nowMs);
  const { view, succession, causes = [] } = facts;
  const all = [...causes, ...(succession?.findings ?? []), ...causesFirst(observed)];
  const findings = explainFindings(all, { view, state: succession?.state, causes });
  return {
    findings,
    unready: findings.filter(({ code }) => FINDINGS[code].unready === true),
    backups: backups?.counted,
    protection: protectionOf(findings, backups?.counted, nowMs),
  };
}

/** The assessment of a doctor run, by check. The checks apply the same rules to more facts, such as metrics and key indexes. */
export function assessChecks(checked: readonly CheckReport[], host: HostReport, { by, view, succession }: CheckContext): CheckReport[] {
  const reports = withHost(checked, host, { by, view });
  const causes = reports.flatMap(({ findings }) => findings).filter(({ role }) => role === 'cause');
  return reports.map((report) => ({ ...report, findings: explainFindings(report.findings, { view, state: succession, causes }) }));
}

/** A command reports what its one probe shows. A daemon first waits whether a problem of the members lasts. */
function observedFindings(
  { view, quota, monitoring, checked = [] }: ClusterFacts,
  ofBackups: readonly Finding[],
  nowMs: number,
): Finding[] {
  if (monitoring === undefined) return [...probedFindings(view), ...checked, ...urgentQuotaFindings(quota), ...ofBackups];
  const current = [...ofBackups, ...monitoredFindings(monitoring, view, nowMs), ...checked];
  return withDoctorRun(current, monitoring, view);
}

/** A bad certificate can explain an outage, and an outage explains failed and missing backups. */
function causesFirst(findings: readonly Finding[]): readonly Finding[] {
  const outages = findings.filter(isOutage);
  if (outages.length === 0) return findings;
  const certificates = findings.filter(isCertificateFault);
  return [...new Set([...certificates, ...outages, ...findings])];
}

interface Explanations extends Pick<ClusterFacts, 'view'> {
  readonly state: SuccessionState | undefined;
  readonly causes: readonly Finding[];
}

/** A symptom gets the advice of its cause. While two clusters run, no advice may change the members. */
function explainFindings(findings: readonly Finding[], { view, state, causes }: Explanations): Finding[] {
  const deferred = deferToCauses(findings, causes);
  return view === undefined ? deferred : deferToSuccession(deferred, view, state);
}

// Assesses the members and their quota from a single probe.

/** @param view must include the results of linearizable reads */
function probedFindings(view: ClusterView | undefined): Finding[] {
  return view === undefined ? [] : [...evaluateMembers(view), ...probedAlarm('NOSPACE', view)];
}

/** Reports what will raise the next NOSPACE alarm, or keep it from being cleared. `doctor` adds the less urgent findings. */
function urgentQuotaFindings(quota: QuotaFacts | undefined): Finding[] {
  if (quota === undefined) return [];
  const urgent = evaluateQuota(quota)
    .filter(({ code }) => ['quota-near', 'defrag-lacks-space', 'defrag-paused'].includes(code))
    .map(({ before = [], change: _change, after: _after, ...finding }) => ({
      ...finding,
      steps: before.map(({ title, args }) => ({ title, commands: [command('etcd-warden', ...args)] })),
    }));
  return [...urgent, ...(quota.warnings ?? []).map(warningFinding)];
}

// Selects the reasons why `status` fails. Other findings are warnings.

/** A reason for exit code 1. */
export interface Fault {
  /** The findings that explain this fault. */
  readonly codes: readonly FindingCode[];
  /** The message to print if none of those findings is present. */
  readonly otherwise: string;
  /** An outage, or a cause on this host, explains it too. */
  readonly followsOutage?: true;
}

/** The finding for a member can be more specific than "unhealthy". */
export const UNHEALTHY_CODES = ['member-down', 'no-spare-member', 'foreign-member', 'removed-member', 'endpoint-silent'] as const;
/** These explain a probe that reached no member. */
const UNPROBED_CODES = [...CERTIFICATE_FAULT_CODES, 'cluster-unreachable', 'no-quorum'] as const;

/** @param unhealthy the names of the members whose probe failed */
export function clusterFaults({ findings }: Assessment, view: ClusterView | undefined, unhealthy: readonly string[]): Fault[] {
  const faults = findings.filter(failsCluster).map(faultOf);
  if (view === undefined) return [...faults, { codes: UNPROBED_CODES, otherwise: 'the members cannot be queried', followsOutage: true }];

  const quorum = knownQuorum(view);
  if (quorum === undefined) faults.push({ codes: [], otherwise: QUORUM_UNKNOWN });
  if (quorum === false) faults.push({ codes: ['no-quorum'], otherwise: 'no quorum' });

  const alarms = new Set(view.alarms.map(({ type }) => type));
  if (alarms.has('CORRUPT')) faults.push(faultOf(alarmFinding('CORRUPT')));
  if (alarms.has('NOSPACE')) faults.push(faultOf(alarmFinding('NOSPACE')));
  return [...faults, ...memberFaults(view, unhealthy)];
}

/** A shortfall fails `status` as it fails `backup`, also if the cluster stays partly protected. */
export function backupFaults({ findings, protection }: Assessment): Fault[] {
  const faulty = new Set([...protection.causes, ...findings.filter(({ isShortfall }) => isShortfall)]);
  return [...faulty].map(faultOf);
}

function failsCluster({ code, role }: Finding): boolean {
  const hasRival = code in RECOVERY_FINDINGS && FINDINGS[code].verdict === 'bad';
  return role === 'cause' || hasRival || REPLICATION_FAULT_CODES.some((each) => each === code);
}

/** A member that its peers are connected to is up, even if this host cannot reach it. */
function memberFaults({ members }: ClusterView, unhealthy: readonly string[]): Fault[] {
  const presenceOf = (name: string): Member['presence'] => members.find((member) => member.name === name)?.presence;
  const unreached = unhealthy.filter((name) => presenceOf(name) === 'unknown');
  const down = unhealthy.filter((name) => presenceOf(name) !== 'unknown' && presenceOf(name) !== 'connected');
  const faults: Fault[] = [];
  if (unreached.length > 0) faults.push({ codes: [], otherwise: `${unreached.join(', ')} cannot be queried from this host` });
  if (down.length > 0) faults.push({ codes: UNHEALTHY_CODES, otherwise: `unhealthy members: ${down.join(', ')}`, followsOutage: true });
  return faults;
}

function faultOf({ code, measured }: Finding): Fault {
  return { codes: [code], otherwise: measured };
}

// Assesses what a daemon has observed over time, and merges it with the daemon's last doctor run.

const LEFT_TO_DOCTOR: ReadonlySet<string> = new Set(
  codesWhere(({ foundBy }) => foundBy === 'doctor' || foundBy === 'probe-then-doctor' || foundBy === 'maintenance-or-doctor'),
);

/** Whether a daemon depends on its doctor runs to find this problem. */
export function isLeftToDoctor(code: string): boolean {
  return LEFT_TO_DOCTOR.has(code);
}

function monitoredFindings(monitoring: MonitoringFacts, view: ClusterView | undefined, nowMs: number): Finding[] {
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
function withDoctorRun(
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
  return same === undefined ? finding : { ...same, measured: finding.measured, cause: finding.cause };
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
