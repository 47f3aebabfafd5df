/** Inspects etcd's files and edits configuration files. */
import { access, constants, copyFile, lstat, open, rename, rm, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { asError } from '../errors.ts';
import { makeDirectory, writeAtomically, writeWithMode } from '../disk/atomic-write.ts';
import { copySelinuxLabel } from '../disk/selinux-label.ts';
import { errnoOf, ignoreErrno, isErrno } from '../util/errno.ts';
import { changeOwner, replacementOwner } from './owner.ts';

/** The hint for a missing permission to set the SELinux label of the replaced file. */
export const LABEL_HINT = 'nothing was moved or changed; run the command as root in an SELinux domain that may relabel files';

export async function exists(path: string): Promise<boolean> {
  const stats = await stat(path).catch(ignoreErrno('ENOENT', 'ENOTDIR'));
  return stats !== undefined;
}

/** Finds an unused name. A dangling symlink also occupies a name. */
export async function findUnusedName(wanted: string): Promise<string> {
  for (let number = 1; ; number += 1) {
    const name = number === 1 ? wanted : `${wanted}-${number}`;
    if ((await lstat(name).catch(() => undefined)) === undefined) return name;
  }
}

/**
 * Also detects read-only disks and immutable directories.
 * @returns the error code, or undefined if this user can write there
 */
export async function findWriteObstacle(directory: string): Promise<string | undefined> {
  return access(directory, constants.W_OK | constants.X_OK).then(
    () => undefined,
    (error: unknown) => errnoOf(error) ?? asError(error).message,
  );
}

export async function readFileHead(path: string, bytes: number): Promise<Buffer> {
  const file = await open(path);
  try {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(bytes), 0, bytes, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}

export async function keepCopy(path: string, wanted: string): Promise<string> {
  const to = await findUnusedName(wanted);
  await copyFile(path, to, constants.COPYFILE_EXCL);
  return to;
}

/** Keeps the owner, mode and SELinux label of a file that exists. Every user may read a new one. */
export async function writeEdit({ path, text }: { readonly path: string; readonly text: string }, signal: AbortSignal): Promise<void> {
  const isNew = !(await exists(path));
  await makeDirectory(dirname(path));
  await writeAtomically(path, async (temporary) => {
    await writeWithMode(temporary, text, isNew ? 0o644 : 0o600);
    if (isNew) return;
    await copySelinuxLabel(path, temporary, { signal, hint: LABEL_HINT });
    await copyPermissions(path, temporary);
  });
}

/** The new name appears only when the file is complete. */
export async function moveFile(from: string, to: string): Promise<void> {
  try {
    await rename(from, to);
  } catch (error) {
    if (!isErrno(error, 'EXDEV')) throw error;
    await writeAtomically(to, (temporary) => copyFile(from, temporary).then(() => copyPermissions(from, temporary)));
    await rm(from);
  }
}

async function copyPermissions(from: string, to: string): Promise<void> {
  const before = await stat(from);
  await changeOwner(to, replacementOwner(before), before);
}
