/**
 * The one assessment of a cluster. `status`, `doctor`, the probes, the metrics, the status page and the notifications only
 * select from its result. It uses no clock, disk or network.
 */
import type { SuccessionState } from '../../backup/succession/verdict.ts';
import { knownQuorum, QUORUM_UNKNOWN } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import { BACKUP_FINDINGS } from '../../telemetry/findings/backups.ts';
import { CERTIFICATE_FAULT_CODES, isCertificateFault } from '../../telemetry/findings/certificates.ts';
import { FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import { RECOVERY_FINDINGS } from '../../telemetry/findings/members.ts';
import { command } from '../../util/quote.ts';
import { evaluateRejections } from '../backups/evaluate.ts';
import type { BackupFacts } from '../backups/facts.ts';
import type { HostReport } from '../host/examine.ts';
import { deferToCauses, withHost } from '../host/symptoms.ts';
import { evaluateMembers, REPLICATION_FAULT_CODES } from '../members/evaluate.ts';
import { deferToSuccession } from '../members/succession.ts';
import { evaluateQuota, warningFinding } from '../quota/evaluate.ts';
import type { QuotaFacts } from '../quota/types.ts';
import type { CheckContext, CheckReport, Finding } from '../types.ts';
import { alarmFinding, probedAlarm } from './alarms.ts';
import { assessBackups } from './backups.ts';
import type { ClusterFacts } from './facts.ts';
import { monitoredFindings, withDoctorRun } from './monitored.ts';
import { isOutage } from './outage.ts';

export interface Assessment {
  /** Causes on this host and rival clusters come first. Any other cause precedes its symptoms. */
  readonly findings: readonly Finding[];
  /** The findings that make a daemon unready. */
  readonly unready: readonly Finding[];
  /** The backups as they count on this host. Undefined if they are off or unknown. */
  readonly backups: BackupFacts | undefined;
  readonly isProtected: boolean;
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
    isProtected: backups !== undefined && !findings.some(endsProtection),
  };
}

/** The assessment of a doctor run, by check. The checks apply the same rules to more facts, such as metrics and key indexes. */
export function assessChecks(checked: readonly CheckReport[], host: HostReport, { by, view, succession }: CheckContext): CheckReport[] {
  const reports = withHost(checked, host, { by, view });
  const causes = reports.flatMap(({ findings }) => findings).filter(({ role }) => role === 'cause');
  return reports.map((report) => ({ ...report, findings: explainFindings(report.findings, { view, state: succession, causes }) }));
}

/** Problems with etcd itself do not count: they may be serious, but the backups exist. */
export function endsProtection({ code }: Pick<Finding, 'code'>): boolean {
  return code in BACKUP_FINDINGS && FINDINGS[code].verdict === 'bad' && FINDINGS[code].unready === true;
}

/** Whether a restore would fail or lack data although the backups are intact. A finding explains why. */
export function hasCaveat({ findings, backups }: Assessment): boolean {
  const limits = backups?.inventory?.limits?.map(({ code }) => code) ?? [];
  const caveats = new Set<string>([...REPLICATION_FAULT_CODES, ...limits, 'writes-left-behind', 'files-stale']);
  // These limits leave the newest backup as it is.
  caveats.delete('backup-unproved');
  caveats.delete('backups-dropped');
  caveats.delete('lifecycle-conflict');
  caveats.delete('retention-failed');
  caveats.delete('store-filling');
  return findings.some(({ code, isShortfall }) => isShortfall === true || caveats.has(code));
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
}

const ALWAYS_FAILING: ReadonlySet<FindingCode> = new Set([
  ...REPLICATION_FAULT_CODES,
  'backups-hidden',
  'identity-mismatch',
  'writes-left-behind',
]);
/** With a recent backup in another store, these only mean that one store is behind, unless it has been for too long. */
const ONE_STORE_CODES: ReadonlySet<FindingCode> = new Set(['no-backup', 'backups-unknown', 'too-old', 'store-missing']);
/** The finding for a member can be more specific than "unhealthy". */
const UNHEALTHY_CODES = ['member-down', 'no-spare-member', 'foreign-member', 'removed-member', 'endpoint-silent'] as const;
/** These explain a probe that reached no member. */
const UNPROBED_CODES = [...CERTIFICATE_FAULT_CODES, 'cluster-unreachable', 'no-quorum'] as const;

/** @param unhealthy the names of the members whose probe failed */
export function clusterFaults({ findings }: Assessment, view: ClusterView | undefined, unhealthy: readonly string[]): Fault[] {
  const faults = findings.filter(failsCluster).map(faultOf);
  if (view === undefined) return [...faults, { codes: UNPROBED_CODES, otherwise: 'the members cannot be queried' }];

  const quorum = knownQuorum(view);
  if (quorum === undefined) faults.push({ codes: [], otherwise: QUORUM_UNKNOWN });
  if (quorum === false) faults.push({ codes: ['no-quorum'], otherwise: 'no quorum' });

  const alarms = new Set(view.alarms.map(({ type }) => type));
  if (alarms.has('CORRUPT')) faults.push(faultOf(alarmFinding('CORRUPT')));
  if (alarms.has('NOSPACE')) faults.push(faultOf(alarmFinding('NOSPACE')));
  return [...faults, ...memberFaults(view, unhealthy)];
}

export function backupFaults({ findings, backups }: Assessment, nowMs: number): Fault[] {
  if (backups === undefined) return [];
  const verified = backups.inventory?.newestVerified;
  const hasRecentCopy = verified !== undefined && nowMs - verified.timeMs <= backups.maxAgeMs;
  const isOnlyBehind = hasRecentCopy && evaluateRejections(backups, nowMs).length === 0;
  const failing = findings.filter(endsProtection).filter(({ code }) => !isOnlyBehind || !ONE_STORE_CODES.has(code));
  const shortfalls = findings.filter(({ isShortfall }) => isShortfall);
  const faults = [...failing, ...shortfalls].map(faultOf);
  if (backups.foreign !== undefined) faults.push({ codes: [], otherwise: 'the backups do not belong to this cluster' });
  return faults;
}

function failsCluster({ code, role }: Finding): boolean {
  const hasRival = code in RECOVERY_FINDINGS && FINDINGS[code].verdict === 'bad';
  return role === 'cause' || hasRival || ALWAYS_FAILING.has(code);
}

/** A member that its peers are connected to is up, even if this host cannot reach it. */
function memberFaults({ members }: ClusterView, unhealthy: readonly string[]): Fault[] {
  const presenceOf = (name: string): Member['presence'] => members.find((member) => member.name === name)?.presence;
  const unreached = unhealthy.filter((name) => presenceOf(name) === 'unknown');
  const down = unhealthy.filter((name) => presenceOf(name) !== 'unknown' && presenceOf(name) !== 'connected');
  const faults: Fault[] = [];
  if (unreached.length > 0) faults.push({ codes: [], otherwise: `${unreached.join(', ')} cannot be queried from this host` });
  if (down.length > 0) faults.push({ codes: UNHEALTHY_CODES, otherwise: `unhealthy members: ${down.join(', ')}` });
  return faults;
}

function faultOf({ code, measured }: Finding): Fault {
  return { codes: [code], otherwise: measured };
}
