/** Chooses what to mount into the service for host files in the directories that its sandbox hides. */
import { lstat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isHiddenFromService, isTemporary } from '../platform/sandbox.ts';
import { resolveLinks } from './directories.ts';

/**
 * A file is mounted with its directory, because a mount of the file would keep the old content after a rename. A
 * symbolic link needs both its own directory and that of its target.
 */
export async function listHostFileMounts(paths: readonly string[]): Promise<string[]> {
  const targets = await Promise.all(paths.map(resolveLinks));
  const hidden = [...paths, ...targets].filter(isHiddenFromService);
  return [...new Set(await Promise.all(hidden.map(findMountFor)))];
}

async function findMountFor(path: string): Promise<string> {
  const directory = await findDeepestDirectory(path);
  // The service writes to its own /tmp, which must not be replaced.
  const isWholeTmp = isTemporary(directory) && !isTemporary(dirname(directory));
  return isWholeTmp ? path : directory;
}

/** Follows the path up to its first part that is a file, a symbolic link or missing. */
async function findDeepestDirectory(path: string): Promise<string> {
  let directory = '/';
  for (const name of path.split('/')) {
    const stats = await lstat(join(directory, name)).catch(() => undefined);
    if (stats?.isDirectory() !== true) break;
    directory = join(directory, name);
  }
  return directory;
}
