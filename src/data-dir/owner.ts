/** Transfers file ownership to the etcd user, which is a dedicated account on most hosts. */
import type { Stats } from 'node:fs';
import { constants, lchown, lstat, open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { diskError } from '../archive/disk-errors.ts';
import { visitTree } from '../util/held-directory.ts';
import { isRoot } from '../util/links.ts';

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
