/** In a pod, the usual reason for an export is to copy a backup out, and a file is the wrong way to do that. */
import { dirname } from 'node:path';
import { WardenError } from '../../errors.ts';
import { isImageInPod, isOnEmptyDir, SMALLEST_EMPTY_DIR_BYTES } from '../../util/container.ts';
import { isErrno } from '../../util/errno.ts';
import type { Mount } from '../../util/mounts.ts';
import { COPY_OUT_HINT } from '../../util/pod-hints.ts';
import { formatBytes } from '../../util/units.ts';

/**
 * Another container of the pod may be waiting for the file, so this is only a warning.
 * @param mounts replaces the mount table in tests
 */
export async function findEvictionWarning(path: string, bytes: number, mounts?: readonly Mount[]): Promise<string | undefined> {
  const mayExceedLimit = bytes > SMALLEST_EMPTY_DIR_BYTES && (await isOnEmptyDir(dirname(path), process.env, mounts));
  if (!mayExceedLimit) return undefined;
  return `${path} is on an emptyDir, and the kubelet evicts this pod if ${formatBytes(bytes)} exceed its sizeLimit (64Mi for /tmp in the Helm chart); ${COPY_OUT_HINT}`;
}

/** Replaces the hint if a pod has no place for the file. Returns other errors unchanged. */
export function withCopyOutHint(error: unknown): unknown {
  if (!(error instanceof WardenError) || !isImageInPod()) return error;
  const hasNoPlace = error.code === 'disk-full' || isErrno(error.cause, 'EROFS', 'EACCES');
  return hasNoPlace ? new WardenError(error.code, error.message, { hint: COPY_OUT_HINT, cause: error.cause }) : error;
}
