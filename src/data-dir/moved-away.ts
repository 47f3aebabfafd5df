/** Names the data that restores, replacements and undos move aside: next to a directory, or inside it. */
import { existsSync } from 'node:fs';
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { exists } from './files.ts';

/** Matches names such as `etcd.before-restore-20261123T010203Z` and `member.replaced-20261123T010203Z-2`. */
const MOVED_AWAY = /\.(before-restore|replaced|rolled-back)-\d{8}T\d{6,9}Z(?:-\d+)?$/;

/** Whether a restore, a member replacement or a rollback of either gave this name to data. */
export function isMovedAway(name: string): boolean {
  return MOVED_AWAY.test(name);
}

export function formerNameOf(name: string): string {
  return name.replace(MOVED_AWAY, '');
}

/** `before-restore`: by a restore or a rebuild. `replaced`: by a join or a member replacement. `rolled-back`: by a rollback or an undo. */
export type MoveReason = 'before-restore' | 'replaced' | 'rolled-back';

export function moveReasonOf(name: string): MoveReason {
  const reason = MOVED_AWAY.exec(name)?.[1];
  if (reason === undefined) throw new TypeError(`${name} is not the name of data that was moved away`);
  return reason as MoveReason;
}

/** Returns the time in such a name, for example `20261123T010203Z`. It is sortable and has no colons, as in backup IDs. */
export function stampOf(date: Date): string {
  return date.toISOString().replace(/[-:]|\.\d+/g, '');
}

/** Formats that time for an operator, for example `2026-11-23 01:02 UTC`. */
export function stampText(stamp: string): string {
  return stamp.replace(/^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d).*$/, '$1-$2-$3 $4:$5 UTC');
}

// On a mount point, only the `member` directory is moved aside, and it gets another name.

/** Returns the directory with `snap` and `wal`: `member` in a data directory, or the path itself if that was moved aside. */
export function findMemberDirectory(path: string): string {
  const isRenamedMember = isMovedAway(resolve(path)) && existsSync(join(path, 'snap'));
  return isRenamedMember ? path : join(path, 'member');
}

export function isMemberDirectory(path: string): Promise<boolean> {
  return exists(join(path, 'snap', 'db')).catch(() => false);
}

/** Gives the work a data directory to read: the path itself, or a temporary one whose `member` links to it. */
export async function asDataDir<T>(path: string, work: (dataDir: string) => Promise<T>): Promise<T> {
  if (!(await isMemberDirectory(path))) return work(path);
  const dataDir = await mkdtemp(join(tmpdir(), 'etcd-warden-member-'));
  try {
    await symlink(resolve(path), join(dataDir, 'member'));
    return await work(dataDir);
  } finally {
    await rm(dataDir, { recursive: true, force: true });
  }
}
