/**
 * Controls the etcd of another pod through the volume that both pods mount, so that no chart has to change. etcd cannot
 * start while `member` is a dangling link. With a WAL, it takes its IDs from there and ignores its `initial-*` settings.
 */
import { lstat, mkdir, readdir, rename, rm, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { canRename, type DataPaths } from '../../local-data/data-dir.ts';
import { exists } from '../../local-data/files.ts';
import { stampOf } from '../../local-data/moved-away.ts';
import { Renames } from '../../local-data/renames.ts';
import { syncDirectory } from '../../store/local/directories.ts';

/** `ls -l` shows it. */
const HOLD_TARGET = 'held-by-etcd-warden-recover/member';

export async function isHeld({ dataDir }: DataPaths): Promise<boolean> {
  const member = join(dataDir, 'member');
  return (await lstat(member).catch(() => undefined))?.isSymbolicLink() === true && !(await exists(member));
}

/** Moves the data aside. An etcd that has it open keeps running, but no other can start. */
export async function holdVolume(paths: DataPaths, now: Date): Promise<void> {
  const { dataDir } = paths;
  const member = join(dataDir, 'member');
  // An etcd that starts between these calls creates the directory again.
  while (!(await isHeld(paths))) {
    const hasFiles = (await readdir(dataDir).catch(() => [])).length > 0;
    // Bitnami's scripts keep the old member ID in the data directory, and delete all of it if that member was removed.
    const old = hasFiles && (await canRename(dataDir)) ? dataDir : member;
    if (await exists(old)) await new Renames('the old data was being moved away').setAside(old, `${old}.replaced-${stampOf(now)}`);
    await mkdir(dataDir, { recursive: true, mode: 0o700 });
    await symlink(HOLD_TARGET, member).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    });
  }
  for (const directory of [dataDir, dirname(dataDir)]) await syncDirectory(directory);
}

/** @param writeWal writes the WAL with which etcd starts next into a directory */
export async function releaseVolume(paths: DataPaths, writeWal?: (directory: string) => Promise<void>): Promise<void> {
  if (!(await isHeld(paths))) return;
  const member = join(paths.dataDir, 'member');
  const staged = `${member}.new`;
  if (writeWal === undefined) return rm(member);
  const walDir = paths.walDir ?? join(staged, 'wal');
  for (const directory of [staged, walDir]) await mkdir(directory, { recursive: true, mode: 0o700 });
  await writeWal(walDir);
  await rm(member);
  await rename(staged, member);
  for (const directory of [member, paths.dataDir]) await syncDirectory(directory);
}
