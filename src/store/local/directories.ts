/** Manages the directories below the root of a local store, where symbolic links are not allowed. */
import { lstat, mkdir, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncDirectory } from '../../disk/directories.ts';
import { refused } from '../../errors.ts';
import { copyOwner } from '../../util/owner.ts';
import { TEMPORARY_DIRECTORY } from '../keys.ts';
import { ignoreErrno, isErrno } from '../../util/errno.ts';
import { succeeds } from '../../util/waiting.ts';

/**
 * Creates the directories for an object and assigns them to the owner of the store. The root must already exist,
 * because a missing root may mean an unmounted disk.
 */
export async function createParentDirectories(root: string, key: string): Promise<void> {
  let directory = root;
  for (const name of key.split('/').slice(0, -1)) {
    const parent = directory;
    directory = join(directory, name);
    try {
      await mkdir(directory, { mode: 0o700 });
      await copyOwner(join(root, TEMPORARY_DIRECTORY), directory);
    } catch (error) {
      if (!isErrno(error, 'EEXIST')) throw error;
      await refuseLink(directory);
    }
    // An earlier process may have been killed before it synced the directory entry.
    await syncDirectory(parent);
  }
}

/** This is best effort, because an empty directory does no harm. */
export async function removeEmptyDirectories(root: string, directory: string): Promise<void> {
  for (let at = directory; at.startsWith(`${root}/`); at = dirname(at)) {
    const isRemoved = await succeeds(rmdir(at));
    if (!isRemoved) return;
  }
}

/** Returns the path of an object, which need not exist. */
export async function resolveObjectPath(root: string, key: string): Promise<string> {
  const names = key.split('/');
  let directory = root;
  for (const name of names.slice(0, -1)) {
    directory = join(directory, name);
    await refuseLink(directory);
  }
  return join(directory, names.at(-1)!);
}

/** Accepts only a directory or a missing path. */
export async function refuseLink(directory: string): Promise<void> {
  const found = await lstat(directory).catch(ignoreErrno('ENOENT'));
  if (found === undefined || found.isDirectory()) return;
  if (!found.isSymbolicLink()) throw refused(`${directory} is a file, but must be a directory`, 'move the file away');
  throw refused(
    `${directory} is a symbolic link; a store does not follow symbolic links below its own directory`,
    'replace the link with a bind mount, or link the directory of the whole store',
  );
}
