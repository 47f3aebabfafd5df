/**
 * Gives a durable file its final name, unless that name exists. link(2) fails with EEXIST, whereas rename(2) would
 * replace the existing file.
 *
 * Some network and FUSE file systems have no hard links. There, the name is only checked before a rename. Keys contain
 * random IDs, so two writers rarely use the same key.
 */
import { link, lstat, rename, unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { crashPoint } from '../../util/runtime/crash-points.ts';
import { alreadyExists } from '../object-errors.ts';
import { ignoreErrno, isErrno } from '../../util/errno.ts';
import { createParentDirectories, resolveObjectPath } from './directories.ts';
import { syncDirectory } from '../../disk/directories.ts';

const NO_HARD_LINK_CODES = ['EPERM', 'ENOTSUP', 'ENOSYS', 'EMLINK'];

/** @param temporary a synced file, whose temporary name is removed */
export async function publish(root: string, temporary: string, key: string): Promise<void> {
  const target = await resolveObjectPath(root, key);
  crashPoint('before-rename');
  for (let attempt = 0; ; attempt++) {
    try {
      await createParentDirectories(root, key);
      await linkOrRename(root, temporary, target, key);
      break;
    } catch (error) {
      // A deletion may have removed the new directory. A retry does not help if the file itself is gone.
      if (attempt === 3 || !isErrno(error, 'ENOENT')) throw error;
      await lstat(temporary);
    }
  }
  crashPoint('after-rename');
  crashPoint('before-dir-fsync');
  await syncDirectory(dirname(target));
  crashPoint('after-dir-fsync');
  // After a rename, the temporary name is already gone.
  await unlink(temporary).catch(ignoreErrno('ENOENT'));
}

async function linkOrRename(root: string, temporary: string, target: string, key: string): Promise<void> {
  try {
    await link(temporary, target);
  } catch (error) {
    if (isErrno(error, 'EEXIST')) throw alreadyExists(root, key);
    if (!isErrno(error, ...NO_HARD_LINK_CODES)) throw error;
    if ((await lstat(target).catch(() => undefined)) !== undefined) throw alreadyExists(root, key);
    await rename(temporary, target);
  }
}
