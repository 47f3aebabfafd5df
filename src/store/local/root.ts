/** Resolves, validates and creates the root directory of a local store. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { lstat, mkdir, realpath, rmdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncDirectory } from '../../disk/directories.ts';
import { registerResolvedPath } from '../../disk/disk-timeout.ts';
import { refused, WardenError } from '../../errors.ts';
import { isErrno } from '../../util/errno.ts';
import { isShare, mountOf, readMounts } from '../../util/mounts.ts';
import { copyOwner } from '../../util/owner.ts';
import { tracePath } from '../../util/path-trace.ts';
import { isWritingToShare } from '../../util/runtime/share-files.ts';
import { succeeds } from '../../util/waiting.ts';
import { TEMPORARY_DIRECTORY } from '../keys.ts';
import { refuseLink } from './directories.ts';

/** A store must not be inside any of these directories, except in /dev/shm. */
const SYSTEM_DIRECTORIES = ['/bin', '/boot', '/dev', '/etc', '/lib', '/lib32', '/lib64', '/proc', '/sbin', '/sys', '/usr'];
/** A store must not be one of these directories, but it may be inside one. */
const SHARED_DIRECTORIES = ['/', '/home', '/media', '/mnt', '/opt', '/root', '/run', '/srv', '/tmp', '/var', '/var/lib', '/var/tmp'];

export interface Root {
  /** Returns undefined if the directory does not exist yet. Throws if it disappears later. */
  forReading(): Promise<string | undefined>;
  /** Like `forReading`, but also checks that the right disk is mounted, because callers trust a listing. */
  forListing(): Promise<string | undefined>;
  /** Creates missing directories. */
  forWriting(): Promise<string>;
}

/**
 * @param confirm throws if the directory is not the one that held the backups before
 * @param onCreated is called once the missing directory has been created
 */
export function startRoot(path: string, confirm: (root: string | undefined) => Promise<void>, onCreated: () => void): Root {
  let seen = false;
  let durable = false;
  let registered: string | undefined;
  const resolveNow = singleFlight(resolveAndRegister);
  const forListing = singleFlight(findAndConfirm);

  async function resolveAndRegister(): Promise<string | undefined> {
    if (registered === undefined) await waitForShare(path);
    const resolved = await resolveRoot(path);
    if (resolved === undefined || resolved === registered) return resolved;
    registerResolvedPath(path, resolved);
    registered = resolved;
    return resolved;
  }

  /** The disk may have been unmounted since its check. The new directory would then be on the mount point. */
  async function makeTemporaryDirectory(root: string): Promise<void> {
    const directory = join(root, TEMPORARY_DIRECTORY);
    const isNew = await makeDirectoryWithParentOwner(directory).catch((error: unknown) => {
      // The root has disappeared. A new one would take the place of its disk.
      throw isErrno(error, 'ENOENT') ? removedError(path) : error;
    });
    if (!isNew) return;
    try {
      await confirm(root);
    } catch (error) {
      await rmdir(directory).catch(() => undefined);
      throw error;
    }
  }

  async function findAndConfirm(): Promise<string | undefined> {
    const resolved = await resolveNow();
    await confirm(resolved);
    if (resolved === undefined && seen) throw removedError(path);
    seen ||= resolved !== undefined;
    return resolved;
  }

  return {
    forListing,
    forReading: async () => (seen ? await resolveNow() : undefined) ?? forListing(),
    forWriting: singleFlight(async () => {
      const resolved = await forListing();
      if (resolved === undefined) await makeDirectoryAndAncestors(join(path, TEMPORARY_DIRECTORY));
      else await makeTemporaryDirectory(resolved);
      seen = true;
      if (resolved === undefined) onCreated();
      const root = resolved ?? (await resolveNow()) ?? path;
      if (!durable) await syncAncestors(root);
      durable = true;
      return root;
    }),
  };
}

function removedError(path: string): WardenError {
  return new WardenError('store-unavailable', `${path} was removed while it was in use`, {
    hint: 'restore the directory, or mount its disk',
  });
}

/** Concurrent calls share one result. If the disk hangs, each separate call would occupy one of Node's four pool threads. */
function singleFlight<T>(call: () => Promise<T>): () => Promise<T> {
  let flight: Promise<T> | undefined;
  return () => (flight ??= call().finally(() => (flight = undefined)));
}

/**
 * @returns undefined if the directory does not exist yet
 * @throws WardenError if the path cannot be a store
 */
export async function resolveRoot(path: string): Promise<string | undefined> {
  let resolved: string;
  try {
    resolved = await realpath(path);
  } catch (error) {
    if (!isErrno(error, 'ENOENT')) throw error;
    refuseSystem(path, path);
    // Do not create the target of a dangling symlink: the configuration does not name that path.
    const found = await lstat(path).catch(() => undefined);
    if (found === undefined) return undefined;
    if (found.isSymbolicLink()) throw new WardenError('store-unavailable', `${path} is a dangling symbolic link`);
    return await resolveRoot(path); // another process has just created it
  }
  refuseSystem(path, resolved);
  if (!(await stat(resolved)).isDirectory()) {
    throw new WardenError('store-unavailable', `${path} is a file, not a directory`, {
      hint: 'a local store needs its own directory. To read a snapshot file, pass its path without --from',
    });
  }
  return resolved;
}

function refuseSystem(path: string, resolved: string): void {
  const isSystem =
    SYSTEM_DIRECTORIES.some((directory) => `${resolved}/`.startsWith(`${directory}/`)) && !`${resolved}/`.startsWith('/dev/shm/');
  if (!isSystem && !SHARED_DIRECTORIES.includes(resolved)) return;
  const resolvesTo = resolved === path ? '' : ` resolves to ${resolved}, which`;
  throw refused(`${path}${resolvesTo} is a system directory`, 'choose another directory, for example /var/backups/etcd');
}

async function makeDirectoryAndAncestors(directory: string): Promise<void> {
  try {
    await makeDirectoryWithParentOwner(directory);
  } catch (error) {
    if (!isErrno(error, 'ENOENT')) throw error;
    await makeDirectoryAndAncestors(dirname(directory));
    await makeDirectoryAndAncestors(directory);
  }
}

/**
 * New directories belong to the owner of their parent, even when root manually takes the first backup for a service.
 * @returns false if the directory existed
 */
async function makeDirectoryWithParentOwner(directory: string): Promise<boolean> {
  try {
    await mkdir(directory, { mode: 0o700 });
    await copyOwner(dirname(directory), directory);
    return true;
  } catch (error) {
    if (!isErrno(error, 'EEXIST')) throw error;
    await refuseLink(directory);
    return false;
  }
}

/**
 * Makes the directory entries of the root and its ancestors durable across a power loss, even if an earlier run created
 * them: that run may have been killed before the sync.
 */
async function syncAncestors(root: string): Promise<void> {
  const { dev } = await stat(root);
  for (let at = root; at !== '/'; at = dirname(at)) {
    const parent = dirname(at);
    if ((await stat(parent)).dev !== dev) return;
    try {
      await syncDirectory(parent);
    } catch (error) {
      // A user without access to this directory cannot have created anything in it.
      if (isErrno(error, 'EACCES', 'EPERM')) return;
      throw error;
    }
  }
}

// Lets a child process make the first call to a share. If the share hangs, this process then has no blocked thread.
// Not even SIGKILL ends a thread that waits for a lookup which another process has begun, such as the daemon's probe.

const children = new Set<ChildProcess>();

function killChildren(): void {
  for (const child of children) child.kill('SIGKILL');
}

/**
 * Returns at once for a local disk, or if no shell can start. An error counts as a response. Never rejects, but waits
 * for as long as the share hangs, so call it with a disk timeout.
 */
export async function waitForShare(path: string): Promise<void> {
  const mounts = await readMounts();
  const { resolved } = await tracePath(path, mounts);
  if (isShare(mountOf(resolved, mounts)) && !isWritingToShare()) await succeeds(statInChild(path));
}

async function statInChild(path: string): Promise<void> {
  // In its own process group, the child does not get the Ctrl-C, which would look like a response.
  const child = spawn('/bin/sh', ['-c', 'test -d "$1"', 'sh', path], { cwd: '/', env: {}, stdio: 'ignore', detached: true });
  if (children.size === 0) process.on('exit', killChildren);
  children.add(child);
  try {
    await once(child, 'exit');
  } finally {
    children.delete(child);
    if (children.size === 0) process.off('exit', killChildren);
  }
}
