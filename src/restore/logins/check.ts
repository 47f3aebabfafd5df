/** Finds what a restore or a recovery does to logins, and refuses one that would turn authentication off. */
import { newestFor } from '../../catalog/choice.ts';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { refused, type WardenError } from '../../errors.ts';
import { releaseOf } from '../../mvcc/head.ts';
import type { DiskLogins, Logins } from '../../mvcc/login-types.ts';
import { readDiskLogins } from '../from-member/logins.ts';
import type { PreparedRestore, RestoreInputs } from '../prepare/types.ts';
import { type LoginChanges, loginChangesOf, type LoginCopy } from './changes.ts';
import type { RunningMembers } from './running.ts';
import { findNewestWithAuth, readBackupSummary } from './stored.ts';

export const ACCEPT_NO_AUTH = 'add --accept-no-auth. Then add the users and run `etcdctl auth enable`, before clients can reach etcd';

export interface LoginSource {
  readonly name: string;
  /** Undefined if they cannot be read. */
  readonly logins: Logins | undefined;
  /** The etcd release of its data. */
  readonly release: string | undefined;
  /** With a change log, its base. */
  readonly backup: Backup | undefined;
  readonly hasChangeLog: boolean;
}

/** The data whose place the source takes. */
export interface OldLogins {
  readonly disks: readonly DataPaths[];
  /** Disks that other pods have read. */
  readonly elsewhere?: readonly DiskLogins[] | undefined;
  readonly running: RunningMembers | undefined;
}

export interface LoginCheck {
  /** Undefined if nothing differs, or nothing could be compared. */
  readonly changes: LoginChanges | undefined;
  /** The name of old data that has authentication, unless the source is known to have it too. */
  readonly unprotects: string | undefined;
}

export function loginSourceOf({ request: { source }, logins, summary, chosen }: PreparedRestore): LoginSource {
  const base = chosen?.recoveryPoint?.backup;
  const backup = base ?? source.backup;
  const name = backup === undefined ? source.name : `backup ${backup.id}`;
  return { name, logins, release: summary && releaseOf(summary.head), backup, hasChangeLog: base !== undefined };
}

/** @throws only when the signal aborts */
export async function checkLogins(source: LoginSource, old: OldLogins, inputs: RestoreInputs, context: JobContext): Promise<LoginCheck> {
  const { signal } = context;
  const { logins, release } = source;
  const hasSourceUsers = logins !== undefined && logins.users.length + logins.roles.length > 0;
  const running = old.running && (await readMembers(old.running, hasSourceUsers, signal));
  const ownDisks = await Promise.all(old.disks.map((paths) => readDiskLogins(paths, signal)));
  const disks = [...ownDisks.filter((disk) => disk !== undefined), ...(old.elsewhere ?? [])];
  const present = [...(running === undefined ? [] : [running]), ...disks.map(copyOf)];
  const copies = running === undefined ? [...present, ...(await readLaterBackup(source, disks, inputs, context))] : present;

  // A backup can show that a disk lags. Without any old data, it only informs.
  const guarded = present.length === 0 ? undefined : copies.find(({ isEnabled }) => isEnabled);
  const hasOwnSalts = release?.startsWith('3.4') === true;
  return {
    changes: logins && loginChangesOf({ logins, hasOwnSalts }, copies),
    unprotects: logins?.isEnabled === true ? undefined : guarded?.name,
  };
}

/** Most restores find no running member, and need no etcd client. */
async function readMembers(running: RunningMembers, hasSourceUsers: boolean, signal: AbortSignal): Promise<LoginCopy | undefined> {
  const { readRunningLogins } = await import('./running.ts');
  return readRunningLogins(running, hasSourceUsers, signal);
}

function copyOf({ name, logins }: Pick<DiskLogins, 'name' | 'logins'>): LoginCopy {
  return { name, isEnabled: logins.isEnabled, logins };
}

/** Returns the newest backup if it is ahead of all disks, or without a disk, ahead of the source. */
async function readLaterBackup(
  source: LoginSource,
  disks: readonly DiskLogins[],
  inputs: RestoreInputs,
  context: JobContext,
): Promise<LoginCopy[]> {
  const newest = newestFor('lost-writes', inputs.catalog?.backups ?? []);
  if (newest === undefined) return [];
  const { clusterId, history } = newest.manifest;
  const isAheadOf = (disk: DiskLogins): boolean => disk.clusterId === clusterId && Number(history?.raftIndex ?? 0) > disk.raftIndex;
  const isAfterSource = source.backup === undefined ? disks.length > 0 : newest.asOfMs > source.backup.asOfMs;
  if (!isAfterSource || !disks.every(isAheadOf)) return [];
  const logins = (await readBackupSummary(newest, inputs, context))?.logins;
  return logins === undefined ? [] : [copyOf({ name: `the later backup ${newest.id}`, logins })];
}

/** @throws only when the signal aborts */
export async function findNoAuthRefusal(
  source: LoginSource,
  { unprotects }: LoginCheck,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<WardenError | undefined> {
  if (unprotects === undefined) return undefined;
  if (source.logins === undefined)
    return refused(
      `${unprotects} has authentication, and the users of ${source.name} cannot be read, so the restore might turn it off`,
      `run the command again, or choose another source. To go on anyway, ${ACCEPT_NO_AUTH}`,
    );
  const changeLog = source.hasChangeLog ? ' The change log records only keys, so it does not turn authentication on.' : '';
  const backup = await findNewestWithAuth(inputs, context);
  const instead = backup && `the newest backup with authentication is ${backup.id} (${backup.manifest.time}): name it as the source. `;
  return refused(
    `${unprotects} has authentication, and ${source.name} has none.${changeLog} Every client could read and write`,
    `${instead ?? ''}${instead === undefined ? 'to' : 'To'} restore this data anyway, ${ACCEPT_NO_AUTH}`,
  );
}
