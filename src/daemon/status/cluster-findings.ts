/**
 * Derives the current problems from the daemon's in-memory state, without querying etcd or a store. /readyz,
 * notifications, metrics and the status page select from these findings.
 */
import { failureText } from '../../doctor/backups/facts.ts';
import { evaluateAttempts, evaluateBackups } from '../../doctor/backups/evaluate.ts';
import { forWatchedCluster } from '../../doctor/backups/watched-cluster.ts';
import { deferToCauses } from '../../doctor/host/symptoms.ts';
import { conditionsOf } from '../../doctor/members/evaluate.ts';
import { CUT_OFF, foreignMembers } from '../../doctor/members/presence.ts';
import type { DoctorRun, Finding } from '../../doctor/types.ts';
import { EXPECTED_REFUSALS } from '../../telemetry/thresholds.ts';
import { BACKUP_FINDINGS } from '../../telemetry/findings/backups.ts';
import { DAEMON_FINDINGS } from '../../telemetry/findings/daemon.ts';
import { FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import type { MaintenanceStatus } from '../cluster/maintenance-schedule.ts';
import { evaluateRecording } from '../cluster/recorder-supervisor.ts';
import type { Observation } from '../cluster/observer.ts';
import { deferToSuccession } from '../../doctor/members/succession.ts';
import { RECOVERY_FINDINGS } from '../../telemetry/findings/recovery.ts';
import { SICKNESS_CODES, sicknessOf } from '../../doctor/members/sickness.ts';
import { DISK_CODES, diskFindings } from '../../doctor/quota/disk.ts';

/** Only a doctor run can find these backup problems. */
const DOCTOR_ONLY_BACKUP_CODES = new Set<string>([
  'store-refuses',
  'backups-hidden',
  'old-versions-stay',
  'shared-device',
] satisfies (keyof typeof BACKUP_FINDINGS)[]);
/** The daemon evaluates these itself, so the results of an older doctor run do not count. */
const DAEMON_EVALUATED_CODES: ReadonlySet<string> = new Set([
  ...Object.keys(BACKUP_FINDINGS).filter((code) => !DOCTOR_ONLY_BACKUP_CODES.has(code)),
  ...Object.keys(DAEMON_FINDINGS),
  ...Object.keys(RECOVERY_FINDINGS),
  ...SICKNESS_CODES,
  ...Object.values(DISK_CODES),
  ...(['no-quorum', 'corrupt-alarm', 'no-space'] satisfies FindingCode[]),
]);

/**
 * One probe is enough to show these on the status page. Restarts cause some of them, so notifications and metrics wait
 * for a doctor run.
 */
const IMMEDIATE_CODES: ReadonlySet<FindingCode> = new Set<FindingCode>([
  'foreign-member',
  'removed-member',
  'member-down',
  'no-spare-member',
  'member-unstarted',
]);

/**
 * Returns all problems of a cluster, worst first: those that the daemon currently observes, and those from its last
 * doctor run.
 * @param mode `immediate` also includes members that may only be restarting
 */
export function findingsOf(
  status: ClusterStatus & { readonly doctorRun?: DoctorRun | undefined; readonly observation?: Observation | undefined },
  nowMs: number,
  mode: 'immediate' | 'confirmed' = 'confirmed',
): Finding[] {
  const doctorFindings = status.doctorRun?.checks.flatMap(({ findings }) => findings) ?? [];
  const view = status.observation?.view;
  const isObserved = (code: FindingCode): boolean =>
    view !== undefined && (mode === 'immediate' ? IMMEDIATE_CODES.has(code) : code === 'foreign-member');
  const known = [
    ...currentFindings(status, nowMs),
    ...evaluateRecording(status.recording, status.inventory?.window, nowMs),
    ...maintenanceFindings(status.maintenance),
    ...(view === undefined ? [] : mode === 'immediate' ? immediateMemberFindings(view) : foreignMembers(view)),
  ];
  const current = known.map((finding) => {
    // The doctor run may have a more specific remedy for this cluster.
    const same = doctorFindings.find(
      ({ code, subject }) => code === finding.code && (subject === finding.subject || finding.subject === undefined),
    );
    return same === undefined ? finding : { ...same, measured: finding.measured, ...(finding.isCutOff && CUT_OFF) };
  });
  const all = [
    ...(status.succession?.findings ?? []),
    ...deferred([...current, ...doctorFindings.filter(({ code }) => !DAEMON_EVALUATED_CODES.has(code) && !isObserved(code))], status),
  ];
  const causes = causesOf(status);
  const others = deferToCauses(all, causes).filter(({ role }) => role !== 'cause');
  return [...causes, ...others.toSorted((a, b) => Number(FINDINGS[b.code].verdict === 'bad') - Number(FINDINGS[a.code].verdict === 'bad'))];
}

function deferred(findings: readonly Finding[], { observation, succession }: ClusterStatus): Finding[] {
  return observation === undefined ? [...findings] : deferToSuccession(findings, observation.view, succession?.state);
}

function immediateMemberFindings(view: Observation['view']): Finding[] {
  return conditionsOf(view).flatMap(({ finding }) => (IMMEDIATE_CODES.has(finding.code) ? [finding] : []));
}

/** Returns backup problems, active alarms and sick members. /readyz reports those marked `unready`. */
export function currentFindings(status: ClusterStatus, nowMs: number): Finding[] {
  const backupFindings = status.backupsOff === true ? [] : evaluateBackups(status, nowMs);
  const findings = [
    ...(status.isDiscovered ? backupFindings.map((each) => forWatchedCluster(each, status.cluster, status.file)) : backupFindings),
    ...alarmFindings(status.maintenance),
    ...(status.observation === undefined ? [] : sicknessOf(status.observation.view)),
  ];
  return deferToCauses(deferred(findings, status), causesOf(status));
}

function causesOf({ doctorRun }: ClusterStatus): Finding[] {
  return doctorRun?.checks.flatMap(({ findings }) => findings.filter(({ role }) => role === 'cause')) ?? [];
}

/** Returns problems that often resolve without intervention. Does not depend on the time. */
export function transientFindings({ maintenance, ...status }: ClusterStatus): Finding[] {
  return [...(status.backupsOff === true ? [] : evaluateAttempts(status)), ...maintenanceFindings(maintenance)];
}

function alarmFindings({ signals, last, error, enabled }: MaintenanceStatus): Finding[] {
  const findings: Finding[] = [];
  if (signals?.noQuorum === true && signals.isCutOff === true) {
    const summary = 'no member responds';
    findings.push({ code: 'no-quorum', measured: `${summary}: this host cannot reach the endpoints`, summary, ...CUT_OFF });
  } else if (signals?.noQuorum === true) {
    const summary = 'the cluster has no quorum, or no member responds';
    findings.push({ code: 'no-quorum', measured: `${summary}: etcd accepts no writes`, summary });
  }
  if (signals?.corrupt === true)
    findings.push({
      code: 'corrupt-alarm',
      measured:
        'the CORRUPT alarm is active: members have different data, so maintenance is suspended until an operator has repaired the cluster',
    });
  if (signals?.noSpace === true) {
    const obstacle = error ?? (last?.noSpace === true ? (last.failure ?? last.refusals[0]) : undefined);
    const why = !enabled ? '; maintenance is disabled' : obstacle === undefined ? '' : `; not recovered yet: ${obstacle.message}`;
    findings.push({ code: 'no-space', measured: `the NOSPACE alarm is active: etcd accepts no writes${why}` });
  }
  return findings;
}

function maintenanceFindings({ enabled, last, error }: MaintenanceStatus): Finding[] {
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
