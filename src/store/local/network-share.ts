/**
 * Detects features that network shares, FUSE and FAT lack. These file systems can store files, so backups work on them.
 * SMB ignores chmod, or rejects it with EPERM or EACCES. GVfs and WebDAV reject it with ENOTSUP.
 */
import { constants, type FileHandle, open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { isErrno } from '../../util/errno.ts';
import { mountOf, readMounts } from '../../util/mounts.ts';
import { temporaryName } from '../temporary-files.ts';
import { syncDirectory } from './directories.ts';
import type { BackupWarning } from '../../format/backup-warnings.ts';

const REFUSED_CHMOD = ['EPERM', 'EACCES', 'ENOTSUP', 'ENOSYS', 'EINVAL'];

/**
 * Sets mode 0600, even if the umask removed permissions from the owner.
 * @returns false if the file system rejects chmod. True does not prove that the mode has changed
 */
export async function makePrivate(handle: Pick<FileHandle, 'chmod'>, mode = 0o600): Promise<boolean> {
  try {
    await handle.chmod(mode);
    return true;
  } catch (error) {
    if (isErrno(error, ...REFUSED_CHMOD)) return false;
    throw error;
  }
}

/** The code of the warning that other users can read the backups. It does not apply to encrypted backups. */
export const READABLE = 'readable-backups';

interface Limitations {
  /** What the file system does not support. This does not change, so it is reported only once. */
  readonly limits: BackupWarning | undefined;
  readonly warnings: readonly BackupWarning[];
}

/**
 * @param directory the directory for temporary files
 * @param path the path of the store, for messages
 */
export async function probeLimitations(directory: string, path: string): Promise<Limitations> {
  const [syncs, { acceptsChmod, isReadable }] = await Promise.all([syncDirectory(directory), probeModes(directory)]);
  const readable = `other users on this host can read the backups in ${path}: mount it with file_mode=0600,dir_mode=0700 (SMB, WebDAV) or umask=077 (FAT, FUSE), or encrypt the backups (--recipients)`;
  const warnings: BackupWarning[] = isReadable ? [{ code: READABLE, message: readable }] : [];
  const unsupported = [acceptsChmod ? [] : 'rejects chmod', syncs ? [] : 'cannot sync directories'].flat();
  if (unsupported.length === 0) return { limits: undefined, warnings };
  const lost = syncs ? '' : ', but the newest backup can be lost if the server loses power';
  const limits: BackupWarning = {
    code: 'limited-share',
    message: `the file system of ${path} ${unsupported.join(' and ')}: backups work${lost}`,
  };
  return { limits, warnings };
}

interface Modes {
  readonly acceptsChmod: boolean;
  /** Other users can read a file that was made private. */
  readonly isReadable: boolean;
}

/** The permissions of the group and of all others. */
const OTHER_USERS = [
  { enter: constants.S_IXGRP, read: constants.S_IRGRP },
  { enter: constants.S_IXOTH, read: constants.S_IROTH },
];

async function probeModes(directory: string): Promise<Modes> {
  const handle = await open(directory, 'r');
  try {
    const { mode } = await handle.stat();
    const entering = OTHER_USERS.filter(({ enter }) => (mode & enter) !== 0);
    // Only the owner may chmod the directory, and that may be another user. So a rejection proves nothing.
    if (entering.length === 0 && (await makePrivate(handle, mode & 0o7777))) return { acceptsChmod: true, isReadable: false };
    const { acceptsChmod, fileMode } = await probePrivateFile(directory);
    const hasReadableMode = entering.some(({ read }) => (fileMode & read) !== 0);
    if (!hasReadableMode) return { acceptsChmod, isReadable: false };
    const mount = mountOf(directory, await readMounts());
    return { acceptsChmod, isReadable: mount?.deniesOtherUsers !== true };
  } finally {
    await handle.close();
  }
}

/** Creates a file the way a backup is created, and returns the mode that results. */
async function probePrivateFile(directory: string): Promise<{ readonly acceptsChmod: boolean; readonly fileMode: number }> {
  const path = join(directory, temporaryName());
  const file = await open(path, 'wx', 0o600);
  try {
    const acceptsChmod = await makePrivate(file);
    return { acceptsChmod, fileMode: (await file.stat()).mode };
  } finally {
    await file.close();
    await unlink(path);
  }
}
