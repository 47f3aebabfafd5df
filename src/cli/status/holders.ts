/** Reports which etcd-warden processes are working on a cluster, for `status`. */
import type { WorkReport } from '../../doctor/holders.ts';
import { describeHolder, type Holder, isStuck } from '../../etcd/coordination/leased-key.ts';
import { isBackupLockPurpose } from '../../format/stored-texts.ts';
import { command } from '../../util/quote.ts';
import type { Text } from '../output/text.ts';
import type { DaemonView } from './schedule.ts';

/** A newly elected daemon lists the stores before it takes a backup. */
const STARTUP_GRACE_MS = 2 * 60_000;

/**
 * For a cluster without backups, returns since when a process has been taking the first backup, or a daemon has been
 * about to, in Unix milliseconds. Returns undefined if neither is known.
 */
export function firstBackupSince({ elected, lock }: WorkReport, nowMs: number): number | undefined {
  const sinceOf = (holder: Holder | undefined): number | undefined => {
    const sinceMs = Date.parse(holder?.since ?? '');
    return Number.isNaN(sinceMs) ? undefined : Math.min(sinceMs, nowMs);
  };
  if (lock !== undefined && !isStuck(lock) && isBackupLockPurpose(lock.purpose)) return sinceOf(lock);
  const electedMs = sinceOf(elected);
  return electedMs !== undefined && nowMs - electedMs < STARTUP_GRACE_MS ? electedMs : undefined;
}

/** Returns the JSON fields that docs/reference/json.md describes. */
export function describeWork({ elected, lock, error }: WorkReport): Record<'elected' | 'lock' | 'error', string | undefined> {
  return { elected: elected && describeHolder(elected), lock: lock && describeHolder(lock), error };
}

export interface DaemonSetup extends Pick<DaemonView, 'enabledUnit'>, Partial<Pick<DaemonView, 'isStopped'>> {
  /** How to start the daemon. */
  readonly startAdvice: string;
}

/** `recent` also means that no daemon is known to have stopped. */
type BackupState = 'recent' | 'lacking' | 'off';

/** @param setup undefined unless the configuration has a schedule */
export function workText(work: WorkReport, setup: DaemonSetup | undefined, backups: BackupState): Text {
  const { elected, lock, error } = describeWork(work);
  if (error !== undefined) return setup !== undefined && `daemon: unknown: ${error}`;
  const daemon = elected ?? (setup && noDaemonText(setup, backups));
  return [daemon !== undefined && `daemon: ${daemon}`, lock !== undefined && lockText(lock, work.lock?.stuckWith)];
}

function lockText(holder: string, stuckWith: string | undefined): string {
  if (stuckWith === undefined) return `cluster lock held by: ${holder}`;
  return `cluster lock is stuck: its key has ${stuckWith} (its value: ${holder}). Defragmentations and member changes are refused until \`lock\` under the key prefix is deleted`;
}

function noDaemonText({ startAdvice, enabledUnit, isStopped = false }: DaemonSetup, backups: BackupState): string {
  if (enabledUnit?.kind === 'timer' && isStopped)
    return `none, and THE TIMER IS STOPPED: ${enabledUnit.name} is enabled, but starts no run until the next boot. Run \`${command('systemctl', 'start', enabledUnit.name)}\``;
  if (enabledUnit?.kind === 'timer')
    return `none; this host uses a timer instead. \`${command('systemctl', 'list-timers', enabledUnit.name)}\` shows its next run`;
  if (backups === 'off')
    return `none is active. Unless a timer or a CronJob runs \`etcd-warden maintain\`, the cluster gets no maintenance: ${startAdvice}`;
  if (backups === 'recent' && enabledUnit === undefined) return 'none; backups continue only if a timer or a CronJob takes them';
  return `NONE IS ACTIVE. Unless a daemon has just started, no scheduled backups are taken, except by a timer or a CronJob: ${startAdvice}, or schedule \`etcd-warden run --once\``;
}
