/** Turns file system errors into errors that name the path and what to do. */
import { dirname } from 'node:path';
import { asError, WardenError } from '../errors.ts';
import { readFreeBytes } from '../disk/free-space.ts';
import { errnoOf } from '../util/errno.ts';
import { permissionHintFor } from '../util/permission.ts';
import { isImageInPod, READ_ONLY_POD_HINT } from '../util/container.ts';

/** EDQUOT: the user's quota is exceeded. EFBIG: the file size limit of the process (ulimit -f) or of the file system is reached. */
const DISK_FULL_CODES: ReadonlySet<string> = new Set(['ENOSPC', 'EDQUOT', 'EFBIG']);

/**
 * @param action the failed action, e.g. `write`
 * @param neededBytes how many more bytes were to be written, as far as known
 */
export async function diskError(thrown: unknown, action: string, path: string, neededBytes: number): Promise<WardenError> {
  if (thrown instanceof WardenError) return thrown;
  const error = asError(thrown);
  const code = errnoOf(error) ?? '';
  const [reason, hint] = REASONS[code] ?? [code === '' ? error.message : code];
  if (DISK_FULL_CODES.has(code)) {
    // The error is still useful if the free space is unknown.
    const free = await readFreeBytes(dirname(path)).catch(() => undefined);
    const sizes = free === undefined ? `about ${neededBytes} more bytes needed` : `${free} bytes free, about ${neededBytes} more needed`;
    return new WardenError('disk-full', `cannot ${action} ${path}: ${reason}, ${sizes}`, {
      hint: 'free up space on this disk, or move the spool to a larger disk',
      cause: error,
    });
  }
  const podHint = code === 'EROFS' && isImageInPod() ? READ_ONLY_POD_HINT : undefined;
  return new WardenError('disk-failed', `cannot ${action} ${path}: ${reason}`, {
    hint: podHint ?? permissionHintFor(error) ?? hint,
    cause: error,
  });
}

const ACCESS_HINT = 'give the user that runs etcd-warden access to this path and its parent directories';

const REASONS: Readonly<Record<string, readonly [reason: string, hint?: string]>> = {
  ENOSPC: ['no space left on the device (ENOSPC)'],
  EDQUOT: ['disk quota exceeded (EDQUOT)'],
  EFBIG: ['the file would be larger than allowed (EFBIG)'],
  EIO: ['the device failed (EIO)', 'written data may be lost: check the kernel log, and do not trust this disk'],
  EROFS: ['the file system is read-only (EROFS)', 'most file systems become read-only after an error: check the kernel log'],
  ESTALE: ['stale file handle (ESTALE)', 'check that the file server still exports this directory, then mount the share again'],
  EACCES: ['permission denied (EACCES)', ACCESS_HINT],
  EPERM: ['not permitted (EPERM)', ACCESS_HINT],
  ENOENT: ['no such directory (ENOENT)'],
  ENOTDIR: ['a component of the path is not a directory (ENOTDIR)'],
  EEXIST: ['it already exists (EEXIST)'],
  ELOOP: ['it is a symbolic link (ELOOP)'],
};
