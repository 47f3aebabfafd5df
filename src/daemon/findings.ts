/**
 * The problems that the daemon knows now, from its memory alone: it asks neither etcd nor a store.
 * /readyz, messages, metrics and the status page select from these.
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

/** Only an examination can find these problems of the backups. */
const EXAMINED_BACKUPS = new Set<string>([
  'store-refuses',
  'old-versions-stay',
  'shared-device',
] satisfies (keyof typeof BACKUP_FINDINGS)[]);
/** The daemon judges these itself, so an older examination does not count. */
const JUDGED_HERE: ReadonlySet<string> = new Set([
  ...Object.keys(BACKUP_FINDINGS).filter((code) => !EXAMINED_BACKUPS.has(code)),
  ...Object.keys(DAEMON_FINDINGS),
  ...(['no-quorum', 'corrupt-alarm', 'no-space'] satisfies FindingCode[]),
]);

/** One look is enough to show these on the page. Restarts cause some of them, so messages and metrics wait for the examination. */
const SEEN_AT_ONCE: ReadonlySet<FindingCode> = new Set<FindingCode>([
  'foreign-member',
  'removed-member',
  'member-down',
  'no-spare-member',
  'member-unstarted',
]);

/**
 * All problems of a cluster, the worst first: those that the daemon sees now, and those of its last
 * examination.
 * @param at `once`: also members that may only be restarting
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
    // The examination may know better what to do in this cluster.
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

/** Problems of the backups, and armed alarms. Those with `unready` are the reasons of /readyz. */
export function currentFindings(status: ClusterStatus, nowMs: number): Finding[] {
  const ofBackups = judgeBackups(status, nowMs);
  return [
    ...(status.isFound ? ofBackups.map((each) => forOwner(each, status.cluster, status.file)) : ofBackups),
    ...alarmFindings(status.maintenance),
  ];
}

/** Problems that often end by themselves. Needs no clock. */
export function passingFindings({ maintenance, ...status }: ClusterStatus): Finding[] {
  return [...judgeAttempts(status), ...maintenanceFindings(maintenance)];
}

function alarmFindings({ signals, last, error, enabled }: MaintenanceStatus): Finding[] {
  const findings: Finding[] = [];
  if (signals?.noQuorum === true) {
    const summary = 'the cluster has no quorum, or no member answers';
    findings.push({ code: 'no-quorum', measured: `${summary}: etcd accepts no writes`, summary });
  }
  if (signals?.corrupt === true)
    findings.push({
      code: 'corrupt-alarm',
      measured: 'CORRUPT is armed: members have different data; until a person has repaired the cluster, the daemon only takes backups',
    });
  if (signals?.noSpace === true) {
    const obstacle = error ?? (last?.noSpace === true ? (last.failure ?? last.refusals[0]) : undefined);
    const why = !enabled ? '; maintenance is switched off' : obstacle === undefined ? '' : `; not cured yet: ${obstacle.message}`;
    findings.push({ code: 'no-space', measured: `NOSPACE is armed: etcd accepts no writes${why}` });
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
