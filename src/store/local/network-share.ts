/**
 * Detects features that network shares, FUSE and FAT lack. These file systems can store files, so backups work on them.
 * SMB rejects chmod with EPERM or EACCES, and GVfs and WebDAV with ENOTSUP.
 */
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { temporaryName } from '../temporary-files.ts';
import type { StoreNote } from '../types.ts';
import { syncDirectory } from './directories.ts';

const REFUSED_CHMOD: ReadonlySet<unknown> = new Set(['EPERM', 'EACCES', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL']);

/**
 * Sets mode 0600, even if the umask removed permissions from the owner.
 * @returns false if the file system rejects chmod
 */
export async function makePrivate(handle: Pick<FileHandle, 'chmod'>, mode = 0o600): Promise<boolean> {
  try {
    await handle.chmod(mode);
    return true;
  } catch (error) {
    if (REFUSED_CHMOD.has((error as NodeJS.ErrnoException).code)) return false;
    throw error;
  }
}

/** The code of the warning that other users can read the backups. It does not apply to encrypted backups. */
export const READABLE = 'readable-backups';

interface Limitations {
  /** What the file system does not support. This does not change, so it is reported only once. */
  readonly limits: StoreNote | undefined;
  readonly warnings: readonly StoreNote[];
}

/**
 * @param directory the directory for temporary files
 * @param path the path of the store, for messages
 */
export async function probeLimitations(directory: string, path: string): Promise<Limitations> {
  const [syncs, { isPrivate, isReadable }] = await Promise.all([syncDirectory(directory), tryMode(directory)]);
  const unsupported = [isPrivate ? [] : 'rejects chmod', syncs ? [] : 'cannot sync directories'].flat();
  if (unsupported.length === 0) return { limits: undefined, warnings: [] };
  const lost = syncs ? '' : ', but the newest backup can be lost if the server loses power';
  const limits = { code: 'limited-share', message: `the file system of ${path} ${unsupported.join(' and ')}: backups work${lost}` };
  if (!isReadable) return { limits, warnings: [] };
  const message = `other users on this host can read the backups in ${path}: mount it with file_mode=0600,dir_mode=0700 (SMB, WebDAV) or umask=077 (FAT), or encrypt the backups (--recipients)`;
  return { limits, warnings: [{ code: READABLE, message }] };
}

/** Only the owner may chmod the directory, and that may be another user. If so, test with a file that this process creates. */
async function tryMode(directory: string): Promise<{ readonly isPrivate: boolean; readonly isReadable: boolean }> {
  const own = await open(directory, 'r');
  try {
    const { mode } = await own.stat();
    if (await makePrivate(own, mode & 0o7777)) return { isPrivate: true, isReadable: false };
    const path = join(directory, temporaryName());
    const file = await open(path, 'wx', 0o600);
    try {
      const isPrivate = await makePrivate(file);
      const isReadable = ((await file.stat()).mode & 0o044) !== 0 && (mode & 0o011) !== 0;
      return { isPrivate, isReadable };
    } finally {
      await file.close();
      await unlink(path);
    }
  } finally {
    await own.close();
  }
}
