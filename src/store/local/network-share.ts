/**
 * Detects features that network shares, FUSE and FAT lack. These file systems can store files, so backups work on them.
 * SMB ignores chmod, or rejects it with EPERM or EACCES. GVfs and WebDAV reject it with ENOTSUP.
 */
import { constants, type FileHandle, mkdir, open, realpath, rmdir, stat, unlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { refused, type WardenError } from '../../errors.ts';
import { isInContainer } from '../../util/container.ts';
import { isErrno } from '../../util/errno.ts';
import { mountOf, readMounts } from '../../util/mounts.ts';
import { temporaryName } from '../../disk/temporary-files.ts';
import { syncDirectory } from '../../disk/directories.ts';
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

/**
 * Returns what the file system does not support. This does not change, so it is reported only once.
 * @param directory the directory for temporary files
 * @param path the path of the store, for messages
 */
export async function probeLimitations(directory: string, path: string): Promise<BackupWarning | undefined> {
  const [syncs, { acceptsChmod }] = await Promise.all([syncDirectory(directory), probeModes(directory)]);
  const unsupported = [acceptsChmod ? [] : 'rejects chmod', syncs ? [] : 'cannot sync directories'].flat();
  if (unsupported.length === 0) return undefined;
  const lost = syncs ? '' : ', but the newest backup can be lost if the server loses power';
  return { code: 'limited-share', message: `the file system of ${path} ${unsupported.join(' and ')}: backups work${lost}` };
}

/**
 * Whether other users on this host can read the private files of a store. In a container, there are none.
 * @param directory a directory that was created with mode 0700
 */
export async function probeIsExposed(directory: string): Promise<boolean> {
  if (isInContainer(process.env)) return false;
  const { isReadable } = await probeModes(directory);
  return isReadable && (await canOthersReach(dirname(await realpath(directory))));
}

/** Like {@link probeIsExposed}, for a store that may not exist yet. It leaves nothing behind, and is false if it cannot write. */
export async function probeIsExposedBeforeUse(path: string): Promise<boolean> {
  const directory = join(path, temporaryName());
  try {
    await mkdir(directory, { mode: 0o700 });
  } catch (error) {
    return isErrno(error, 'ENOENT') && dirname(path) !== path && probeIsExposedBeforeUse(dirname(path));
  }
  try {
    return await probeIsExposed(directory);
  } finally {
    await rmdir(directory);
  }
}

/** @param encryptFlag the flag with which the command encrypts */
export function readableShareError(path: string, encryptFlag = '--recipients'): WardenError {
  return refused(
    `other users on this host can read the files in ${path}, so it gets no unencrypted data`,
    `mount it with file_mode=0600,dir_mode=0700 (SMB, WebDAV) or umask=077 (FAT, FUSE), or encrypt the backups (${encryptFlag}). If others are meant to read them, set \`readable: true\` for the store (--readable-store)`,
  );
}

/** A single private directory on the way keeps other users out. */
async function canOthersReach(directory: string): Promise<boolean> {
  const { mode } = await stat(directory);
  if (OTHER_USERS.every(({ enter }) => (mode & enter) === 0)) return false;
  return dirname(directory) === directory || canOthersReach(dirname(directory));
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
