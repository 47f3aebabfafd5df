/** Creates a directory to work in. Its parent may belong to the user of etcd or of the service, who can rename it, but cannot enter it. */
import { mkdir, open, readdir, rmdir, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { concurrentChangeError } from './renames.ts';
import { removeTree } from '../disk/directories.ts';
import { inItsDirectory } from '../disk/small-file.ts';
import { ignoreErrno } from '../util/errno.ts';
import { type HeldDirectory, holdDirectory } from '../util/held-directory.ts';
import { isRoot } from '../util/links.ts';

export interface PrivateDirectory extends Pick<HeldDirectory, 'path' | 'explain'> {
  /** Removes it with its content. */
  remove(): Promise<void>;
}

/** @throws WardenError `refused` if another user has replaced it, and the file system error */
export async function createPrivateDirectory(directory: string): Promise<PrivateDirectory> {
  await inItsDirectory(directory, (path) => mkdir(path, { mode: 0o700 }));
  const { path, explain, close } = await holdDirectory(directory);
  try {
    if (isRoot() && !(await isOwnAndEmpty(path))) throw concurrentChangeError(directory, 'it was being created');
  } catch (error) {
    await close();
    throw explain(error);
  }
  let isClosed = false;
  return {
    path,
    explain,
    async remove() {
      // Another file may have the number of a closed descriptor.
      if (isClosed) return;
      isClosed = true;
      try {
        for (const name of (await readdir(path).catch(ignoreErrno('ENOENT'))) ?? []) await removeTree(join(path, name));
      } catch (error) {
        throw explain(error);
      } finally {
        await close();
      }
      await inItsDirectory(directory, rmdir).catch(ignoreErrno('ENOENT'));
    },
  };
}

async function isOwnAndEmpty(directory: string): Promise<boolean> {
  if ((await readdir(directory)).length > 0) return false;
  const { uid } = await stat(directory);
  return uid === 0 || uid === (await probeOwnerOfNewFiles(directory));
}

/** A network share may assign root's files to another user. */
async function probeOwnerOfNewFiles(directory: string): Promise<number> {
  const path = join(directory, 'owner');
  const handle = await open(path, 'wx', 0o600);
  try {
    return (await handle.stat()).uid;
  } finally {
    await handle.close();
    await unlink(path);
  }
}
