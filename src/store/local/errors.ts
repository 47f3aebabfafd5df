/** Translates operating system errors into errors that users understand. */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { readNearestFreeBytes, StoreFull } from '../../disk/free-space.ts';
import { asError, type ErrorCode, WardenError } from '../../errors.ts';
import { isImageInPod, isStandaloneContainer, READ_ONLY_POD_HINT, ROOTLESS_NOTE } from '../../util/container.ts';
import { errnoMessageOf, errnoOf, isErrno, isSystemError } from '../../util/errno.ts';
import { canUseSudo, SUDO_HINT } from '../../util/permission.ts';
import { command } from '../../util/quote.ts';

const MEANINGS: Readonly<Record<string, { code: ErrorCode; text: string; hint?: string }>> = {
  ENOENT: { code: 'store-unavailable', text: 'does not exist', hint: 'check whether the directory was removed or its disk was unmounted' },
  ENOTDIR: { code: 'store-unavailable', text: 'is not a directory, or one of its parents is a file' },
  EROFS: {
    code: 'store-unavailable',
    text: 'is on a read-only file system',
    hint: 'mount it read-write; for the systemd service, a drop-in with ReadWritePaths= makes the directory writable',
  },
  ESTALE: {
    code: 'store-unavailable',
    text: 'has a stale file handle',
    hint: 'check that the file server still exports this directory, then mount the share again',
  },
  EACCES: { code: 'store-denied', text: 'cannot be accessed by this user' },
  EPERM: { code: 'store-denied', text: 'cannot be changed by this user' },
  ELOOP: { code: 'refused', text: 'is a symbolic link', hint: 'a store does not follow symbolic links below its own directory' },
  EIO: { code: 'disk-failed', text: 'failed with an input/output error', hint: 'check the disk, for example with dmesg' },
};

/** With less free space, even a directory may not fit. */
const MIN_FREE_BYTES = 2 ** 20;

/** Also true for an exceeded quota. */
export function isFull(error: unknown): boolean {
  return isErrno(error, 'ENOSPC', 'EDQUOT', 'EFBIG');
}

/**
 * Returns other errors unchanged.
 * @param path the root of the store
 * @param needed the number of bytes that the failed call tried to write
 */
export async function localError(error: unknown, path: string, needed?: number): Promise<unknown> {
  const errno = errnoOf(error);
  if (errno === undefined || !isSystemError(error)) return error;
  if (isFull(error)) return diskFull(path, await readNearestFreeBytes(path), needed, error);
  const meaning = MEANINGS[errno];
  if (meaning === undefined) return new WardenError('disk-failed', `${path} failed: ${errnoMessageOf(asError(error))}`, { cause: error });
  const usualHint = errno === 'EROFS' && isImageInPod() ? READ_ONLY_POD_HINT : meaning.hint;
  const hint = meaning.code === 'store-denied' ? deniedHintOf(await readDenial(error as NodeJS.ErrnoException, path)) : usualHint;
  return new WardenError(meaning.code, `${path} ${meaning.text} (${errno})`, { hint, cause: error });
}

export function diskFull(path: string, free: number | undefined, needed: number | undefined, cause?: unknown): WardenError {
  const sizes = [
    ...(free === undefined ? [] : [`${free} bytes free`]),
    ...(needed === undefined ? [] : [`${needed} ${free === undefined ? 'bytes needed' : 'needed'}`]),
  ];
  const missing = free === undefined || needed === undefined || needed <= free ? undefined : needed - free;
  const hasBytes = free !== undefined && free > Math.max(needed ?? 0, MIN_FREE_BYTES);
  if (isErrno(cause, 'EDQUOT')) sizes.push('a disk quota is exceeded (EDQUOT)');
  else if (isErrno(cause, 'ENOSPC') && hasBytes) sizes.push('but the file system may have no free inodes (df -i)');
  return new StoreFull(`${path} is out of space${sizes.length === 0 ? '' : `: ${sizes.join(', ')}`}`, missing, {
    hint: 'free up space, run `etcd-warden prune`, or choose another directory',
    cause,
  });
}

// Says what to do when a directory store denies access. That depends on who runs the command, and on who owns the store.

export interface Denial {
  /** The file or directory that was denied. */
  readonly path: string;
  readonly uid: number;
  /** The owner of the store. Undefined if the store does not exist, or is in a closed directory. */
  readonly owner: number | undefined;
  readonly canUseSudo: boolean;
  readonly isInContainer?: boolean;
}

/** @param store the root of the store */
async function readDenial({ syscall, path }: NodeJS.ErrnoException, store: string): Promise<Denial> {
  // A directory that could not be created has no owner, so name its parent.
  const denied = syscall === 'mkdir' && path !== undefined ? dirname(path) : (path ?? store);
  const found = await stat(store).catch(() => undefined);
  return {
    path: denied,
    uid: process.geteuid?.() ?? 0,
    owner: found?.uid,
    canUseSudo: canUseSudo(),
    isInContainer: isStandaloneContainer(),
  };
}

export function deniedHintOf(denial: Denial): string {
  const { path, uid, owner } = denial;
  if (denial.isInContainer === true)
    return `this container runs as UID ${uid}, which may not use ${path}: mount a directory for the store and \`${command('chown', '-R', String(uid))}\` it on the host, or set \`user:\` (--user) to its owner. ${ROOTLESS_NOTE}`;
  const isForeign = owner !== uid;
  if (isForeign && uid === 0) {
    const asOwner = owner === undefined ? 'as the owner of the store' : `with \`sudo -u '#${owner}'\``;
    return `root has no special permissions here, as on an NFS export with root_squash: run the command ${asOwner}, or export it with no_root_squash`;
  }
  if (isForeign && denial.canUseSudo) {
    if (owner === undefined) return `${SUDO_HINT}, or choose a directory that uid ${uid} may use`;
    return `the store belongs to uid ${owner}: ${SUDO_HINT}. Give the store to uid ${uid} only if no service uses it`;
  }
  // One file of another user is enough, so name it.
  return `check the owner of ${path}: the entire store must belong to the user that runs etcd-warden (uid ${uid})`;
}
