/** Decides which daemon ends a recorded problem: one that would find it, if it still existed. Pure. */
import { storeIdsOf } from '../../config/store-locations.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { type Host, isLocalProblem } from '../../notify/sent-notice.ts';
import { isAboutBackups } from '../../telemetry/findings/findings.ts';
import { isActive, type LeadershipState } from '../cluster/leader-election.ts';
import { isCheckedByStandby } from '../status/conditions.ts';
import { MAINTENANCE_CODES } from '../status/unchecked.ts';
import { DAEMON_SUFFIX, type Entry } from './records.ts';

export interface DaemonFacts {
  readonly config: Pick<Config, 'clusters' | 'stores'>;
  readonly cluster: ClusterConfig;
  readonly leadership: LeadershipState | undefined;
  readonly host: Host;
  /** All pods share their records, because their names change. */
  readonly inPod: boolean;
  readonly sender: string;
  readonly ownRecord: string;
  readonly receiverIds: readonly string[];
}

export function mayEnd(entry: Entry, daemon: DaemonFacts): boolean {
  const { record, notice } = entry;
  const { code, host } = notice;
  const { cluster, leadership, sender } = daemon;
  const isOwnRecord = record === daemon.ownRecord;
  // The active daemon also ends its own problems with work that was turned off since.
  if (!isWorkEnabled(code, cluster) && !(isOwnRecord && isActive(leadership))) return false;
  if (mayBeOfOtherStore(entry, daemon) || mayBeForOtherReceiver(entry, daemon)) return false;

  const isLocal = isLocalProblem({ cluster: cluster.name, code }, daemon.config);
  const isElected = leadership?.role === 'leader';
  const isOfOwnTimer = record === sender || record === `${sender}/backup`;
  if (!isOwnRecord && !isOfOwnTimer) {
    const isLeftToActiveDaemon = host === undefined && !isLocal && !isCheckedByStandby(code);
    return isElected && record.endsWith(DAEMON_SUFFIX) && isLeftToActiveDaemon;
  }

  // A backup on any node resolves `backup-failed`. The other node's directory and certificates cannot be checked from here.
  if (isOfOtherNode(entry, daemon)) return isElected && code === 'backup-failed';
  if (isActive(leadership)) return true;
  return !mayBeOfOtherPod(entry, daemon) && (isLocal || isCheckedByStandby(code));
}

/** Whether this daemon has sent the problem, or an earlier process in its place. */
export function isOwnEntry(entry: Entry, daemon: DaemonFacts): boolean {
  if (entry.record !== daemon.ownRecord || isOfOtherNode(entry, daemon)) return false;
  return isActive(daemon.leadership) || !mayBeOfOtherPod(entry, daemon);
}

export function isOfOtherNode(entry: Entry, daemon: DaemonFacts): boolean {
  return entry.notice.host !== undefined && mayBeOfOtherPod(entry, daemon);
}

function mayBeOfOtherPod({ notice }: Entry, { inPod, host }: DaemonFacts): boolean {
  return inPod && notice.host !== host.label;
}

/** A timer may back up the same cluster to stores that this daemon does not have. */
function mayBeOfOtherStore({ notice: { code, storeIds = [] } }: Entry, { cluster, config }: DaemonFacts): boolean {
  const ownIds = storeIdsOf(cluster.backup.stores, config.stores);
  return isAboutBackups(code) && storeIds.some((id) => !ownIds.includes(id));
}

/** A timer may notify a receiver that this daemon does not have. Only the timer's next run can tell it of the end. */
function mayBeForOtherReceiver({ record, notice: { receiverId } }: Entry, { receiverIds }: DaemonFacts): boolean {
  if (record.endsWith(DAEMON_SUFFIX)) return false;
  return receiverId === undefined || !receiverIds.includes(receiverId);
}

/** A timer may still take the backups beside a daemon that only maintains, or the other way round. */
function isWorkEnabled(code: string, { backup, maintenance }: ClusterConfig): boolean {
  if (isAboutBackups(code)) return backup.enabled && backup.schedule.cron !== undefined;
  return !MAINTENANCE_CODES.has(code) || maintenance.enabled;
}
