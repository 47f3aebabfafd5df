/** Inspects etcd's files, edits configuration files, and transfers ownership to the etcd user. */
import type { Stats } from 'node:fs';
import { access, constants, copyFile, lchown, lstat, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { diskError } from '../archive/disk-errors.ts';
import { makeDirectory, writeAtomically, writeWithMode } from '../disk/small-file.ts';
import { copySelinuxLabel } from '../disk/selinux-label.ts';
import { asError } from '../errors.ts';
import { errnoOf, ignoreErrno, isErrno } from '../util/errno.ts';
import { visitTree } from '../util/held-directory.ts';
import { isRoot } from '../util/links.ts';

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

// Transfers file ownership to the etcd user, which is a dedicated account on most hosts.

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

export function currentOwner(): Owner {
  return { uid: process.geteuid?.() ?? 0, gid: process.getegid?.() ?? 0 };
}

/**
 * Finds the user that has written etcd's files in a data or WAL directory. Data that was set aside in it counts too.
 * @returns root only if no other user has such files; undefined if there are none, or the directory cannot be read
 */
export async function findDataOwner(directory: string): Promise<Owner | undefined> {
  const names = await readdir(directory).catch(() => []);
  let root: Owner | undefined;
  for (const name of names.filter((each) => each.startsWith('member') || each.endsWith('.wal')).toSorted()) {
    const stats = await lstat(join(directory, name)).catch(() => undefined);
    if (stats === undefined) continue;
    const owner = { uid: stats.uid, gid: stats.gid };
    if (owner.uid !== 0) return owner;
    root = owner;
  }
  return root;
}

/** Only root may transfer files to another user. */
export function mayChownTo({ uid, gid }: Owner): boolean {
  return isRoot() || (uid === process.getuid?.() && [process.getgid?.(), ...(process.getgroups?.() ?? [])].includes(gid));
}

/** The owner for a replacement file: the old owner if this user may assign it, otherwise this user. */
export function replacementOwner(old: Owner): Owner {
  return mayChownTo(old) ? old : currentOwner();
}

/**
 * Changes the owner of a file, or of a directory recursively. It never descends into a link.
 * @param template the file whose mode is copied too
 */
export async function changeOwner(path: string, { uid, gid }: Owner, template: Pick<Stats, 'mode'> | undefined): Promise<void> {
  try {
    const current = currentOwner();
    if (uid !== current.uid || gid !== current.gid) await visitTree(path, (each) => lchown(each, uid, gid));
    if (template !== undefined) await changeMode(path, template.mode & 0o7777);
  } catch (error) {
    throw await diskError(error, 'change the owner of', path, 0);
  }
}

/** `chmod` would follow a link. */
async function changeMode(path: string, mode: number): Promise<void> {
  const handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    await handle.chmod(mode);
  } finally {
    await handle.close();
  }
}
