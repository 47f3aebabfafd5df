/** Selects the facts about the backups from the daemon's state. */
import type { BackupTaker, HostBackupFacts, RecordingFacts } from '../../doctor/assessment/facts.ts';
import type { BackupFacts } from '../../doctor/backups/facts.ts';
import type { LeadershipState } from './leader-election.ts';

/** The part of `ClusterStatus` that is about the backups. */
export interface BackupStatus extends BackupFacts {
  readonly cluster: string;
  readonly leadership: LeadershipState | undefined;
  readonly recording?: RecordingFacts | undefined;
  readonly isDiscovered?: true;
  readonly file?: string | undefined;
}

export function backupFactsOf(status: BackupStatus): HostBackupFacts {
  const { leadership, recording } = status;
  const isKeptFromBackups = leadership?.role === 'standby' && leadership.stopsBackups === true;
  const idleDaemon = isKeptFromBackups ? { name: leadership.leader, hasStandby: true } : undefined;
  return { ...status, takenBy: backupTakerOf(status), idleDaemon, changesKeepMs: recording?.keepMs };
}

function backupTakerOf({ cluster, leadership, isDiscovered, file }: BackupStatus): BackupTaker {
  if (isDiscovered === true) return { kind: 'watched', cluster, file };
  return leadership?.role === 'standby' ? { kind: 'other-host', daemon: leadership.leader } : { kind: 'this-process' };
}
