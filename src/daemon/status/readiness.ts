/**
 * Decides whether the daemon is ready: each cluster has a recent backup, the next backup can be taken,
 * and no cluster is out of space or has members with different data.
 */
import { clusterText } from '../../util/names.ts';
import { plural } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import type { Assessment } from '../../doctor/assessment/assess.ts';
import { evaluateStuckProcesses } from '../../doctor/stuck-processes.ts';
import type { Finding } from '../../doctor/types.ts';
import type { ReadyReport, Reason } from '../../http/types.ts';
import { stepJson } from '../../step.ts';
import type { StuckProcess } from '../../disk/stuck-processes.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { assessStatus } from './findings.ts';
import { clockIsSet } from '../cluster/slots.ts';

export interface DaemonHealth {
  readonly nowMs: number;
  /** The time since the scheduler last ran, on the monotonic clock. */
  readonly sinceTickMs: number;
  readonly stopping: boolean;
  /** Configured clusters that have no status yet, because the probe endpoints respond before the daemon has loaded its state. */
  readonly pending?: readonly string[];
  /** Processes that are blocked on disks. */
  readonly stuck?: readonly StuckProcess[];
  readonly discoveryFindings?: readonly Finding[];
  readonly advise?: (findings: readonly Finding[], status: ClusterStatus) => readonly Finding[];
}

/** Three times the scheduler's maximum sleep. */
export const SCHEDULER_STUCK_MS = 90_000;

/** The first listing can take a while, because there may be hundreds of backups. */
const LISTING_MESSAGE = 'the stores are being listed, so the newest backup is not known yet';

export function readiness(clusters: readonly ClusterStatus[], health: DaemonHealth): ReadyReport {
  const { nowMs, pending = [], advise = (same) => same } = health;
  const assessed = clusters.map((status) => ({ status, assessment: assessStatus(status, nowMs) }));
  const reasons = [
    ...daemonFindings(health).map(reasonOf),
    ...assessed.flatMap(({ status, assessment }) => {
      return advise(assessment.unready, status).map((finding): Reason => {
        const isUnknown = finding.code === 'no-backup' && isListing(status);
        return { cluster: status.cluster, ...(isUnknown ? { code: finding.code, message: LISTING_MESSAGE } : reasonOf(finding)) };
      });
    }),
    ...pending.map((cluster): Reason => ({ cluster, code: 'no-backup', message: LISTING_MESSAGE })),
  ];
  const warnings = assessed.flatMap(({ status: { cluster }, assessment: { findings } }) =>
    findings.filter(({ code }) => FINDINGS[code].advisory === true).map((finding): Reason => ({ cluster, ...reasonOf(finding) })),
  );
  return {
    ready: reasons.length === 0,
    reasons,
    ...(warnings.length > 0 && { warnings }),
    clusters: Object.fromEntries(assessed.map(({ status, assessment }) => [status.cluster, summary(status, assessment, nowMs)])),
  };
}

function reasonOf({ code, measured, isUnreached, steps = [] }: Finding): Reason {
  return {
    code,
    message: measured,
    ...(isUnreached && { unreached: true }),
    ...(steps.length === 0 ? {} : { steps: steps.map(stepJson) }),
  };
}

export function daemonFindings({ nowMs, sinceTickMs, stopping, stuck = [], discoveryFindings = [] }: DaemonHealth): Finding[] {
  const findings: Finding[] = [...evaluateStuckProcesses(stuck, nowMs), ...discoveryFindings];
  if (stopping) findings.push({ code: 'stopping', measured: 'the daemon is shutting down' });
  if (sinceTickMs > SCHEDULER_STUCK_MS)
    findings.push({ code: 'scheduler-stuck', measured: `the scheduler has not run for ${formatDurationShort(sinceTickMs)}` });
  if (!clockIsSet(nowMs)) {
    const shown = new Date(nowMs).toISOString();
    findings.push({
      code: 'clock-not-set',
      measured: `the system clock is not set: it shows ${shown}; scheduled backups wait until it is set`,
    });
  }
  return findings;
}

function summary(
  { maxAgeMs, leadership, inventory, backupsOff }: ClusterStatus,
  { backups }: Assessment,
  nowMs: number,
): ReadyReport['clusters'][string] {
  const newestComplete = backups?.newestComplete;
  return {
    newestBackup: newestComplete === undefined ? null : new Date(newestComplete.timeMs).toISOString(),
    ageSeconds: newestComplete === undefined ? null : seconds(nowMs - newestComplete.timeMs),
    maxAgeSeconds: backupsOff === true ? null : seconds(maxAgeMs),
    role: leadership?.role ?? 'undecided',
    ...(inventory?.window === undefined ? {} : { window: inventory.window }),
  };
}

/** Returns one line for `systemctl status`. */
export function statusText(clusters: readonly ClusterStatus[], { reasons: [first] }: ReadyReport, nowMs: number): string {
  const [found, configured] = [clusters.filter(({ isDiscovered }) => isDiscovered), clusters.filter(({ isDiscovered }) => !isDiscovered)];
  const parts = configured.map((status) => {
    const { cluster } = status;
    return `${clusterText(cluster)}: ${backupText(status, nowMs)}${activity(status)}`;
  });
  if (found.length > 0) parts.push(`watching ${found.length} ${parts.length > 0 ? 'more' : plural(found.length, 'cluster')}`);
  const ready = clusters.every((status) => assessStatus(status, nowMs).protection.state === 'protected') ? 'protected' : 'ready';
  const state = first === undefined ? ready : `NOT READY (${first.code})`;
  return [first?.code === 'no-backup' && clusters.some(isListing) ? 'starting' : state, ...parts].join('; ');
}

function backupText(status: ClusterStatus, nowMs: number): string {
  if (status.backupsOff === true) return 'backups are off';
  if (isListing(status)) return 'listing its backups';
  const { backups, findings } = assessStatus(status, nowMs);
  if (backups?.newestComplete !== undefined) return `newest ${minutes(nowMs - backups.newestComplete.timeMs)} old`;
  return findings.some(({ code }) => code === 'backups-unknown') ? 'its backups cannot be listed' : 'no backup';
}

/** Whether the stores have not been listed since the start, or since a reload changed them. */
export function isListing({ inventory, listingError, newestComplete, backupsOff }: ClusterStatus): boolean {
  return backupsOff !== true && inventory === undefined && listingError === undefined && newestComplete === undefined;
}

/** Labels for the maintenance steps that affect members. */
const STEP_LABELS: Readonly<Record<string, string>> = {
  compact: 'compacting',
  'move-leader': 'transferring leadership to',
  defrag: 'defragmenting',
  disarm: 'disarming NOSPACE',
};

function activity({ running, isQueued, maintenance, leadership }: ClusterStatus): string {
  const { step = '', subject } = maintenance.running ?? {};
  const action = STEP_LABELS[step];
  if (action !== undefined) return `, ${action}${subject === undefined ? '' : ` ${subject}`}`;
  if (isQueued === true) return ', backup queued';
  if (running !== undefined) return ', backing up';
  return leadership?.role === 'standby' ? ', standby' : '';
}

function seconds(ms: number): number {
  return Math.round(ms / 1000);
}

function minutes(ms: number): string {
  const total = Math.max(0, Math.round(ms / 60_000));
  return total < 120 ? `${total} min` : `${Math.round(total / 60)} h`;
}
