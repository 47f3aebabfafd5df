/**
 * Files that root creates in a service's directories are owned by the service user. Otherwise a single command run
 * manually as root would leave files that the daemon cannot read, and backups would stop.
 */
import { lchown, lstat, mkdir, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { ignoreErrno } from './errno.ts';
import { withHeldDirectory } from './held-directory.ts';
import { isRoot, resolveTrusted } from './links.ts';

/** If this process runs as root, changes the owner of `path` to the owner of `like`. */
export async function copyOwner(like: string, path: string): Promise<void> {
  if (!isRoot()) return;
  const [from, to] = await Promise.all([stat(like), lstat(path)]);
  if (from.uid === to.uid && from.gid === to.gid) return;
  // An NFS server may deny this even to root; the file is still usable. lchown does not follow symbolic links.
  await lchown(path, from.uid, from.gid).catch(() => undefined);
}

/**
 * Creates a directory and its missing parents (mode 0700), owned by the owner of the nearest existing directory.
 * @throws WardenError `refused` by the link rule, and the file system error
 */
export async function makeOwnedDirectory(directory: string): Promise<void> {
  if (!isRoot()) {
    await mkdir(directory, { recursive: true, mode: 0o700 });
    return;
  }
  const found = await resolveTrusted(directory).catch(ignoreErrno('ENOENT'));
  if (found?.stats.isDirectory() === true) return;

  const parent = dirname(resolve(directory));
  await makeOwnedDirectory(parent);
  await withHeldDirectory(parent, async (held) => {
    const path = join(held, basename(resolve(directory)));
    // With `recursive`, another process may create the directory at the same time.
    const created = await mkdir(path, { recursive: true, mode: 0o700 });
    if (created !== undefined) await copyOwner(held, path);
  });
}
