/**
 * Decides which problems of a cluster could not be checked. Notifications and `etcd_warden_finding` do not resolve those.
 * A check that the configuration turns off is not among them: its problems would never end.
 */
import { uncheckedOf } from '../../backup/advisory.ts';
import type { Config } from '../../config/types.ts';
import { isLeftToDoctor } from '../../doctor/assessment/assess.ts';
import { uncheckedCodesOf } from '../../doctor/assessment/unchecked.ts';
import { DEAD_VOTER_CODES, missingVotersOf } from '../../doctor/members/presence.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import type { SentNotice } from '../../notify/sent-notice.ts';
import type { AbsentProblem } from '../../notify/types.ts';
import { codesNeeding, codesWhere } from '../../telemetry/findings/findings.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { deadVoterFindings } from './findings.ts';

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
