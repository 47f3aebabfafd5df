/**
 * Files that root creates in a service's directories are owned by the service user. Otherwise a single command run
 * manually as root would leave files that the daemon cannot read, and backups would stop.
 */
import { lchown, lstat, mkdir, stat } from 'node:fs/promises';
import { dirname } from 'node:path';

/** If this process runs as root, changes the owner of `path` to the owner of `like`. */
export async function copyOwner(like: string, path: string): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  const [from, to] = await Promise.all([stat(like), lstat(path)]);
  if (from.uid === to.uid && from.gid === to.gid) return;
  // An NFS server may deny this even to root; the file is still usable. lchown does not follow symbolic links.
  await lchown(path, from.uid, from.gid).catch(() => undefined);
}

/** Creates a directory and its missing parents (mode 0700), owned by the owner of the nearest existing directory. */
export async function makeOwnedDirectory(directory: string): Promise<void> {
  const first = await mkdir(directory, { recursive: true, mode: 0o700 });
  if (first === undefined) return;
  for (let at = directory; ; at = dirname(at)) {
    // oxlint-disable-next-line no-await-in-loop -- walks up to the first directory that was created
    await copyOwner(dirname(first), at);
    if (at === first) return;
  }
}
