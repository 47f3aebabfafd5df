/**
 * Derives the current problems from the daemon's in-memory state, without querying etcd or a store. /readyz,
 * notifications, metrics and the status page select from these findings.
 */
import { failureText } from '../doctor/backups/facts.ts';
import { judgeAttempts, judgeBackups } from '../doctor/backups/judge.ts';
import { forOwner } from '../doctor/backups/owner.ts';
import { conditionsOf } from '../doctor/members/judge.ts';
import { foreignMembers } from '../doctor/members/presence.ts';
import type { Examination, Finding } from '../doctor/types.ts';
import { EXPECTED_REFUSALS } from '../telemetry/limits.ts';
import { BACKUP_FINDINGS } from '../telemetry/findings/backups.ts';
import { DAEMON_FINDINGS } from '../telemetry/findings/daemon.ts';
import { FINDINGS, type FindingCode } from '../telemetry/findings/findings.ts';
import type { ClusterStatus } from './cluster-runner.ts';
import type { MaintenanceStatus } from './maintenance.ts';
import { judgeRecording } from './recording.ts';
import type { Observation } from './observer.ts';

/** Only a doctor run can find these backup problems. */
const EXAMINED_BACKUPS = new Set<string>([
  'store-refuses',
  'old-versions-stay',
  'shared-device',
] satisfies (keyof typeof BACKUP_FINDINGS)[]);
/** The daemon evaluates these itself, so the results of an older doctor run do not count. */
const JUDGED_HERE: ReadonlySet<string> = new Set([
  ...Object.keys(BACKUP_FINDINGS).filter((code) => !EXAMINED_BACKUPS.has(code)),
  ...Object.keys(DAEMON_FINDINGS),
  ...(['no-quorum', 'corrupt-alarm', 'no-space'] satisfies FindingCode[]),
]);

/**
 * One probe is enough to show these on the status page. Restarts cause some of them, so notifications and metrics wait
 * for a doctor run.
 */
const SEEN_AT_ONCE: ReadonlySet<FindingCode> = new Set<FindingCode>([
  'foreign-member',
  'removed-member',
  'member-down',
  'no-spare-member',
  'member-unstarted',
]);

/**
 * Returns all problems of a cluster, worst first: those that the daemon currently observes, and those from its last
 * doctor run.
 * @param at `once` also includes members that may only be restarting
 */
export function findingsOf(
  status: ClusterStatus & { readonly examination?: Examination | undefined; readonly observation?: Observation | undefined },
  nowMs: number,
  at: 'once' | 'last' = 'last',
): Finding[] {
  const examined = status.examination?.checks.flatMap(({ findings }) => findings) ?? [];
  const view = status.observation?.view;
  const isSeen = (code: FindingCode): boolean => view !== undefined && (at === 'once' ? SEEN_AT_ONCE.has(code) : code === 'foreign-member');
  const known = [
    ...currentFindings(status, nowMs),
    ...judgeRecording(status.recording, status.survey?.window, nowMs),
    ...maintenanceFindings(status.maintenance),
    ...(view === undefined ? [] : at === 'once' ? membersAtOnce(view) : foreignMembers(view)),
  ];
  const current = known.map((finding) => {
    // The doctor run may have a more specific remedy for this cluster.
    const same = examined.find(
      ({ code, subject }) => code === finding.code && (subject === finding.subject || finding.subject === undefined),
    );
    return same === undefined ? finding : { ...same, measured: finding.measured };
  });
  const all = [...current, ...examined.filter(({ code }) => !JUDGED_HERE.has(code) && !isSeen(code))];
  return all.toSorted((a, b) => Number(FINDINGS[b.code].verdict === 'bad') - Number(FINDINGS[a.code].verdict === 'bad'));
}

function membersAtOnce(view: Observation['view']): Finding[] {
  return conditionsOf(view).flatMap(({ finding }) => (SEEN_AT_ONCE.has(finding.code) ? [finding] : []));
}

/** Returns backup problems and active alarms. /readyz reports those marked `unready`. */
export function currentFindings(status: ClusterStatus, nowMs: number): Finding[] {
  const ofBackups = judgeBackups(status, nowMs);
  return [
    ...(status.isFound ? ofBackups.map((each) => forOwner(each, status.cluster, status.file)) : ofBackups),
    ...alarmFindings(status.maintenance),
  ];
}

/** Returns problems that often resolve without intervention. Does not depend on the time. */
export function passingFindings({ maintenance, ...status }: ClusterStatus): Finding[] {
  return [...judgeAttempts(status), ...maintenanceFindings(maintenance)];
}

function alarmFindings({ signals, last, error, enabled }: MaintenanceStatus): Finding[] {
  const findings: Finding[] = [];
  if (signals?.noQuorum === true) {
    const summary = 'the cluster has no quorum, or no member responds';
    findings.push({ code: 'no-quorum', measured: `${summary}: etcd accepts no writes`, summary });
  }
  if (signals?.corrupt === true)
    findings.push({
      code: 'corrupt-alarm',
      measured:
        'the CORRUPT alarm is active: members have different data; the daemon only takes backups until an operator has repaired the cluster',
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
  const refusal = last?.refusals.find(({ rule }) => !EXPECTED_REFUSALS.has(rule));
  return [
    ...(error === undefined
      ? []
      : [{ code: 'maintenance-failed' as const, measured: `the last maintenance failed: ${failureText(error)}` }]),
    ...(refusal === undefined
      ? []
      : [{ code: 'maintenance-refused' as const, measured: `maintenance is refused: ${refusal.message} (${refusal.rule})` }]),
  ];
}
