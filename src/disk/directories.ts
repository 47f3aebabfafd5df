import { open, rmdir, rm, unlink } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { ignoreErrno, isErrno } from '../util/errno.ts';
import { visitTree } from '../util/held-directory.ts';
import { isRoot } from '../util/links.ts';

/** Linux returns EINVAL if the file system cannot sync directories, as on older SMB mounts. FUSE passes other codes through. */
const UNSUPPORTED = ['EINVAL', 'ENOTSUP', 'ENOSYS'];

/**
 * Makes created and removed entries in the directory durable across a power loss.
 * @returns false if the file system does not support that
 */
export async function syncDirectory(directory: string): Promise<boolean> {
  const handle = await open(directory, 'r');
  try {
    await handle.sync();
    return true;
  } catch (error) {
    if (isErrno(error, ...UNSUPPORTED)) return false;
    throw error;
  } finally {
    await handle.close();
  }
}

const REMOVAL_RETRIES = 5;
const REMOVAL_RETRY_DELAY_MS = 50;

/** Removes a directory with its content. Retries, because a process that was just killed may still write there. */
export async function removeTree(path: string): Promise<void> {
  if (!isRoot()) return rm(path, { recursive: true, force: true, maxRetries: REMOVAL_RETRIES, retryDelay: REMOVAL_RETRY_DELAY_MS });
  // `rm` would descend into a link that another user puts in place of a directory meanwhile.
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await visitTree(path, (each, isDirectory) => (isDirectory ? rmdir(each) : unlink(each)).catch(ignoreErrno('ENOENT')));
    } catch (error) {
      if (attempt > REMOVAL_RETRIES || !isErrno(error, 'ENOTEMPTY', 'EBUSY')) throw error;
      await sleep(attempt * REMOVAL_RETRY_DELAY_MS);
    }
  }
}
