/** Selects the problems that the daemon notifies and exports as metrics, and those that it could not check. */
import { uncheckedOf } from '../../backup/advisory.ts';
import type { Config } from '../../config/types.ts';
import { isLeftToDoctor } from '../../doctor/assessment/assess.ts';
import { uncheckedCodesOf } from '../../doctor/assessment/unchecked.ts';
import { DEAD_VOTER_CODES, missingVotersOf } from '../../doctor/members/presence.ts';
import type { Finding } from '../../doctor/types.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { ReadyReport } from '../../http/types.ts';
import type { SentNotice } from '../../notify/sent-notice.ts';
import type { AbsentProblem, Condition } from '../../notify/types.ts';
import { codesNeeding, codesWhere, FINDINGS } from '../../telemetry/findings/findings.ts';
import type { FindingText } from '../../telemetry/findings/types.ts';
import type { Metrics } from '../../telemetry/metrics.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { deadEndpointFindings, deadVoterFindings, transientFindings } from './findings.ts';

const UNSENDABLE_CODES: ReadonlySet<string> = new Set(codesWhere(({ notify }) => notify === 'never'));
const IMMEDIATE_CODES: ReadonlySet<string> = new Set(codesWhere(({ notify }) => notify === 'at-once'));
const DELAYED_CODES: ReadonlySet<string> = new Set(codesWhere(({ notify }) => notify === 'if-lasting'));
const STANDBY_CODES: ReadonlySet<string> = new Set(codesWhere(({ standby }) => standby));
const STANDBY_ONLY_CODES: ReadonlySet<string> = new Set(codesWhere(({ foundBy }) => foundBy === 'standby'));

export function isCheckedByStandby(code: string): boolean {
  return STANDBY_CODES.has(code);
}

/**
 * @param findings per cluster, from `findingsOf`. They contribute the problems that do not affect readiness.
 * @param options.isFirstScanPending cluster discovery has no result yet, which is not a problem
 */
export function conditionsOf(
  clusters: readonly ClusterStatus[],
  report: ReadyReport,
  findings: Readonly<Record<string, readonly Finding[]>> = {},
  { isFirstScanPending = false } = {},
): Condition[] {
  // Until the stores are listed, the daemon does not know whether there are backups.
  const listed = new Set(clusters.filter(({ inventory }) => inventory !== undefined).map(({ cluster }) => cluster));
  const reasons = report.reasons
    .filter(({ cluster, code }) => code !== 'no-backup' || listed.has(cluster ?? ''))
    .filter(({ code }) => code !== 'watch-incomplete' || !isFirstScanPending)
    .map(({ cluster, code, message, unreached }): Condition => ({
      cluster,
      code,
      severity: severityOf(code),
      text: message,
      steps: findings[cluster ?? '']?.find((finding) => finding.code === code)?.steps,
      subjects: subjectsOf(findings[cluster ?? '']?.filter((finding) => finding.code === code) ?? []),
      ...(unreached && { isLocal: true }),
      ...delayOf(code),
    }));
  const warnings = clusters.flatMap((status) => {
    const { cluster } = status;
    const transient = transientFindings(status);
    const known = new Set(transient.map(({ code }) => code));
    // These have had their time to come back.
    const dead = [...deadVoterFindings(status), ...deadEndpointFindings(status)];
    const lasting = new Set(dead.map(({ code }) => code));
    const others = (findings[cluster] ?? []).filter(({ code }) => FINDINGS[code].unready !== true && !known.has(code));
    return [...transient, ...others].map((finding): Condition => {
      const { code, measured, steps } = finding;
      const condition = { cluster, code, severity: severityOf(code), text: measured, steps, subjects: subjectsOf([finding]) };
      if (STANDBY_ONLY_CODES.has(code)) return { ...condition, isFromStandby: true };
      return lasting.has(code) ? condition : { ...condition, ...delayOf(code) };
    });
  });
  return [...reasons, ...warnings].filter(({ code }) => !UNSENDABLE_CODES.has(code));
}

function delayOf(code: string): Pick<Condition, 'urgent' | 'transient'> {
  if (IMMEDIATE_CODES.has(code)) return { urgent: true };
  return DELAYED_CODES.has(code) ? { transient: true } : {};
}

/** Undefined unless each finding has a subject. A subject may list several members. */
function subjectsOf(findings: readonly Finding[]): string[] | undefined {
  if (findings.length === 0 || findings.some(({ subject }) => subject === undefined)) return undefined;
  return findings.flatMap(({ subject = '' }) => subject.split(', '));
}

function severityOf(code: string): Condition['severity'] {
  const texts: Readonly<Record<string, FindingText | undefined>> = FINDINGS;
  return texts[code]?.verdict === 'warn' ? 'warning' : 'critical';
}

// Decides which problems of a cluster could not be checked. Notifications and `etcd_warden_finding` do not resolve those.
// A check that the configuration turns off is not among them: its problems would never end. Pure.

type Problem = Omit<AbsentProblem, 'severity'>;

const LISTING_CODES: ReadonlySet<string> = new Set(codesNeeding('any-store', 'its-store', 'newest-backup'));
const AGE_CODES: ReadonlySet<string> = new Set(codesNeeding('newest-backup'));
const STORE_CODES: ReadonlySet<string> = new Set(codesNeeding('its-store'));
const MEMBER_CODES: ReadonlySet<string> = new Set(codesNeeding('every-voter'));

export const MAINTENANCE_CODES: ReadonlySet<string> = new Set(codesWhere(({ foundBy }) => foundBy === 'maintenance'));

interface Schedules {
  /** The configured clusters. A single run has none, because it schedules no doctor run. */
  readonly clusters?: Config['clusters'];
  readonly isFirstScanPending?: boolean;
  /** The disk of a store has neither responded to its first probe, nor been found hung. */
  readonly isDiskProbePending?: boolean;
}

export function uncheckedIn(
  statuses: readonly ClusterStatus[],
  { clusters = {}, isFirstScanPending = false, isDiskProbePending = false }: Schedules = {},
): (problem: Problem) => boolean {
  return (problem) => {
    if (problem.code === 'watch-incomplete') return isFirstScanPending;
    if (problem.code === 'store-hangs') return isDiskProbePending;
    const status = statuses.find(({ cluster }) => cluster === problem.cluster);
    if (status === undefined) return false;
    const isDoctorScheduled = clusters[status.cluster]?.doctor.schedule.cron !== undefined;
    return (
      isMissedByProbe(problem.code, status) ||
      mayBeDeadVoter(problem, status) ||
      (isDoctorScheduled && isMissedByDoctor(problem.code, status)) ||
      isMissedByRound(problem.code, status) ||
      isInUnlistedStore(problem, status) ||
      isMissedByAdvisoryStep(problem.code, status) ||
      awaitsFirstResult(problem, status)
    );
  };
}

/**
 * The further rules for a problem that another process has notified. Its record names no store or member, and the job
 * that found it may not have run here yet.
 */
export function awaitsRecheck({ code, severity, sentMs }: SentNotice, status: ClusterStatus): boolean {
  const { doctorRun, inventory, lastPruneMs, leadership, maintenance, nextSlotMs, observation } = status;
  const isAfterNotice = (timeMs: number | undefined): boolean => timeMs !== undefined && timeMs > sentMs;
  if (leadership === undefined) return true;
  // A newly elected daemon may have results from before the problem began.
  if (isLeftToDoctor(code) && doctorRun !== undefined && !isAfterNotice(doctorRun.atMs)) return true;
  const awaitsRound = maintenance.nextMs !== undefined && !isAfterNotice(maintenance.last?.atMs);
  if (MAINTENANCE_CODES.has(code)) return awaitsRound;
  if (DEAD_VOTER_CODES.has(code)) return observation?.view.members.some(({ presence }) => presence === 'unknown') === true;
  // A single run sends `live-data-grows` as `quota-soon`.
  if (code === 'quota-soon' || code === 'live-data-grows') {
    const isGrowing = maintenance.quotaWarnings?.some((warning) => warning.code === 'live-data-grows') === true;
    return isGrowing || awaitsRound;
  }

  const takesBackups = nextSlotMs !== undefined;
  if (!takesBackups) return false;
  if (code === 'backup-failed' || code === 'members-disagree') return !isBackedUpSince(sentMs, status);
  if (code === 'retention-failed') return !isAfterNotice(lastPruneMs);
  // The critical problem of this name is about the newest backup, which each listing checks.
  const isOfVerification = code === 'verification-failed' && severity === 'warning';
  return isOfVerification && !isAfterNotice(inventory?.verification.lastMs);
}

function isMissedByProbe(code: string, { isDiscovered, observation, failedProbe, maintenance }: ClusterStatus): boolean {
  // A watched cluster is never probed.
  if (isDiscovered === true) return false;
  // A failed probe shows by itself whether etcd is down or out of reach.
  if (code === 'cluster-unreachable' && failedProbe !== undefined) return false;
  // The endpoints still do not respond, and it takes a second probe to report that.
  if (code === 'endpoint-silent' && observation?.view.fallback !== undefined) return true;
  if (MAINTENANCE_CODES.has(code) && maintenance.enabled && observation === undefined) return true;
  return uncheckedCodesOf(observation?.view).includes(code);
}

function mayBeDeadVoter({ code, subjects = [] }: Problem, status: ClusterStatus): boolean {
  const view = status.observation?.view;
  if (view === undefined || !DEAD_VOTER_CODES.has(code)) return false;
  const unqueried = view.members.filter(({ presence }) => presence === 'unknown').map(labelOf);
  if (subjects.some((subject) => unqueried.includes(subject))) return true;
  if (missingVotersOf(view).length === 0) return false;
  // `no-spare-member` replaces `member-down` when it gets worse.
  return code === 'member-down' || deadVoterFindings(status).length === 0;
}

function isMissedByDoctor(code: string, { doctorRun }: ClusterStatus): boolean {
  if (!isLeftToDoctor(code)) return false;
  return doctorRun === undefined || doctorRun.unchecked?.includes(code) === true;
}

/** After a voter has returned, it takes another round to check it. */
function isMissedByRound(code: string, { maintenance }: ClusterStatus): boolean {
  const needsEveryVoter = MAINTENANCE_CODES.has(code) && MEMBER_CODES.has(code);
  return needsEveryVoter && maintenance.enabled && maintenance.last?.hasMissedVoter === true;
}

function isInUnlistedStore({ code, subjects = [] }: Problem, { backupsOff, inventory, newestComplete }: ClusterStatus): boolean {
  if (backupsOff === true || !LISTING_CODES.has(code)) return false;
  const stores = inventory?.stores ?? [];
  const listed = stores.filter(({ error }) => error === undefined).map(({ store }) => store);
  if (inventory !== undefined && listed.length === stores.length) return false;
  if (AGE_CODES.has(code)) return newestComplete === undefined;
  if (listed.length === 0) return true;
  const isAboutListedStores = subjects.length > 0 && subjects.every((subject) => listed.includes(subject));
  return STORE_CODES.has(code) && !isAboutListedStores;
}

function isMissedByAdvisoryStep(code: string, { newest, inventory }: ClusterStatus): boolean {
  const byBackup = newest?.unchecked ?? [];
  const byListing = uncheckedOf(inventory?.limits ?? []).unchecked ?? [];
  return byBackup.includes(code) || byListing.includes(code);
}

/** These problems are results of jobs, which a daemon does not have after a restart or an election. */
function awaitsFirstResult({ code, sinceMs = Infinity }: Problem, status: ClusterStatus): boolean {
  const { nextSlotMs, lastSuccessMs, maintenance, recording } = status;
  if (code === 'backup-failed') {
    // An operator who has fixed the cause takes a backup, and the next slot may be a day away.
    return nextSlotMs !== undefined && lastSuccessMs === undefined && !isBackedUpSince(sinceMs, status);
  }
  if (code === 'changes-behind') return recording !== undefined && (recording.report?.storedMs ?? -Infinity) < recording.sinceMs;
  return MAINTENANCE_CODES.has(code) && maintenance.nextMs !== undefined && maintenance.last === undefined;
}

function isBackedUpSince(sinceMs: number, { newestComplete, lastServedMs, lastSuccessMs }: ClusterStatus): boolean {
  return [newestComplete?.timeMs, lastServedMs, lastSuccessMs].some((timeMs) => timeMs !== undefined && timeMs > sinceMs);
}

type Labels = Readonly<Record<'cluster' | 'code' | 'verdict', string>>;
type Reported = Pick<Condition, 'cluster' | 'code' | 'subjects'>;

/** Exports the current findings as metrics. A series is removed when its problem is resolved, but not while it cannot be checked. */
export class FindingMetrics {
  readonly #metrics: Metrics;
  #exported = new Map<string, Labels>();
  #withShortfall: readonly string[] = [];
  #findings: ReadonlyMap<string, readonly Finding[]> = new Map();

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  /** @param findings per cluster; an empty name stands for the daemon itself */
  update(findings: ReadonlyMap<string, readonly Finding[]>, isUnchecked: (problem: Reported) => boolean = () => false): void {
    this.#findings = new Map(
      Array.from(findings, ([cluster, found]) => [cluster, [...found, ...this.#unchecked(cluster, found, isUnchecked)]]),
    );
    const current = new Map<string, Labels>();
    for (const [cluster, clusterFindings] of this.#findings) {
      for (const { code } of clusterFindings) current.set(`${code} ${cluster}`, { cluster, code, verdict: FINDINGS[code].verdict });
    }
    for (const [key, labels] of this.#exported) if (!current.has(key)) this.#metrics.remove('etcd_warden_finding', labels);
    for (const labels of current.values()) this.#metrics.set('etcd_warden_finding', labels, 1);
    this.#exported = current;
    this.#exportShortfalls();
  }

  /** A backup with a shortfall is not retried, so one must fire the alert, as one failed run of a timer does. */
  #exportShortfalls(): void {
    const code = 'backup-failed';
    const clusters = [...this.#findings].filter(([, found]) => found.some(({ isShortfall }) => isShortfall)).map(([cluster]) => cluster);
    for (const cluster of this.#withShortfall) this.#metrics.remove('etcd_warden_run_failed', { cluster, code });
    for (const cluster of clusters) this.#metrics.set('etcd_warden_run_failed', { cluster, code }, 1);
    this.#withShortfall = clusters;
  }

  /** Returns the earlier findings that are only absent because they cannot be checked. */
  #unchecked(cluster: string, found: readonly Finding[], isUnchecked: (problem: Reported) => boolean): Finding[] {
    const absent = this.#findings.get(cluster)?.filter(({ code }) => !found.some((finding) => finding.code === code)) ?? [];
    return absent.filter((finding) => isUnchecked({ cluster, code: finding.code, subjects: subjectsOf([finding]) }));
  }
}
