/** On a mount point, only the `member` directory is moved aside, and it gets another name. */
import { existsSync } from 'node:fs';
import { mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { exists } from './files.ts';
import { isMovedAway } from './moved-away.ts';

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
