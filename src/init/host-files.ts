/** Chooses what to mount into the service for host files in the directories that its sandbox hides. */
import { lstat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { selectFiles } from '../backup/files/selection.ts';
import type { ClusterConfig } from '../config/types.ts';
import { readText } from '../platform/instances/files.ts';
import { isHiddenFromService, isInHome, isWholeTmp } from '../platform/sandbox.ts';
import { isWithin } from '../util/mounts.ts';
import { resolveLinks } from './directories.ts';
import { exists } from './files.ts';

/** The paths to mount, by the directory that holds them. Most directories are mounted themselves. */
type HostFileMounts = ReadonlyMap<string, readonly string[]>;

const USUAL_HOME = /^\/(root|(home|run\/user)(\/[^/]+)?)$/;

export async function listHostFiles({ backup, endpoints }: ClusterConfig, signal: AbortSignal): Promise<readonly string[]> {
  return backup.files.length === 0 ? [] : (await selectFiles(backup.files, endpoints, signal)).paths;
}

/**
 * A file is mounted with its directory, because a mount of the file would keep the old content after a rename. In a
 * personal directory that is not itself backed up, it is mounted alone. A symbolic link also needs its target.
 */
export async function listHostFileMounts(paths: readonly string[]): Promise<HostFileMounts> {
  const targets = await Promise.all(paths.map(resolveLinks));
  const hidden = [...new Set([...paths, ...targets])].filter(isHiddenFromService);
  const mounts = new Map<string, string[]>();
  for (const path of hidden) {
    const directory = await findMountFor(path);
    const isRequested = hidden.some((each) => isWithin(directory, each));
    const isMountedAlone = !isRequested && (await isPersonal(directory));
    mounts.set(directory, isMountedAlone ? [...(mounts.get(directory) ?? []), path] : [directory]);
  }
  return mounts;
}

/** Whether this is a home directory, or the parent of all. Users of a directory service have theirs in /home/DOMAIN. */
export async function isWholeHome(directory: string): Promise<boolean> {
  if (!isInHome(directory)) return false;
  if (USUAL_HOME.test(directory) || (await exists(join(directory, '.ssh')))) return true;
  return ((await readText('/etc/passwd')) ?? '').includes(`:${directory}:`);
}

/** A home directory, or one such as its .ssh or .aws. */
async function isPersonal(directory: string): Promise<boolean> {
  return isWholeHome(basename(directory).startsWith('.') ? dirname(directory) : directory);
}

async function findMountFor(path: string): Promise<string> {
  const directory = await findDeepestDirectory(path);
  // The service writes to its own /tmp, which must not be replaced.
  return isWholeTmp(directory) ? resolveLinks(path) : directory;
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
