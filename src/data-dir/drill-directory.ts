/**
 * Creates and removes the scratch directory of a drill. If a drill is killed, the next drill or the daemon kills its
 * etcd and removes its directory. A drill's process is not visible from another host or container, so the drill updates
 * the mtime of its directory as a heartbeat, and only a directory with an old mtime is removed.
 */
import { lstat, mkdir, readdir, readFile, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { WardenError } from '../errors.ts';
import { removeTree } from '../store/local/directories.ts';
import { makeOwnedDirectory } from '../util/owner.ts';
import { readFreeBytes } from '../store/local/free-space.ts';
import { requireHeadroom } from '../store/local/headroom.ts';
import { isAbandoned, temporaryName } from '../store/temporary-files.ts';

/** The subdirectory of the configured directory. Nothing outside it is ever removed. */
const SUBDIRECTORY = 'drill';
/** The file in the drill directory that holds the PID of the scratch etcd. `startGuarded` writes it. */
export const PID_FILE = 'etcd.pid';
/** Space for two WAL files, which etcd preallocates (64 MB each), and for etcd's own writes. */
const EXTRA_BYTES = 256 * 2 ** 20;

/** How often a drill updates the mtime of its directory. */
const HEARTBEAT_INTERVAL_MS = 30_000;
/** A drill without a heartbeat for this long is considered dead. The margin allows for swapping and clock skew. */
const HEARTBEAT_TIMEOUT_MS = 10 * 60_000;

/** Returns the free space that a drill needs for databases of this total size. */
export function drillBytesOf(databaseBytes: number): number {
  return databaseBytes + EXTRA_BYTES;
}

export interface DrillDirectory {
  readonly path: string;
  /** Also kills any etcd that is still running in the directory. */
  remove(): Promise<void>;
}

/**
 * @param databaseBytes the total size of the databases that the directory will hold
 * @param options.heartbeatIntervalMs the heartbeat interval, which tests shorten
 */
export async function makeDrillDirectory(
  parent: string,
  databaseBytes: number,
  { what = 'a drill', heartbeatIntervalMs = HEARTBEAT_INTERVAL_MS }: { readonly what?: string; readonly heartbeatIntervalMs?: number } = {},
): Promise<DrillDirectory> {
  const directory = join(parent, SUBDIRECTORY);
  const path = join(directory, temporaryName());
  try {
    await makeOwnedDirectory(directory);
    const free = await readFreeBytes(directory);
    const needed = drillBytesOf(databaseBytes);
    if (free !== undefined && free < needed)
      throw new WardenError('disk-full', `${what} needs ${needed} bytes in ${directory}, but only ${free} are free`, {
        hint: 'free up space, or set drill.folder to a directory on a different disk',
      });
    await requireHeadroom(directory, 'work', needed);
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    if (error instanceof WardenError) throw error;
    throw new WardenError('disk-failed', `cannot create a scratch directory for etcd: ${(error as Error).message}`, {
      hint: 'this process needs write permission on drill.folder, or on stateDir if drill.folder is not set',
      cause: error,
    });
  }
  const heartbeat = setInterval(() => {
    utimes(path, new Date(), new Date()).catch(() => {}); // the drill itself fails if the directory is gone
  }, heartbeatIntervalMs);
  heartbeat.unref();
  return {
    path,
    remove: async () => {
      clearInterval(heartbeat);
      await removeDirectory(path);
    },
  };
}

async function removeDirectory(path: string): Promise<void> {
  await killScratchEtcd(path);
  await removeTree(path);
}

/**
 * Removes the directories of dead drills.
 * @param options.olderThanMs values below 10 minutes have no effect
 * @returns the removed paths
 */
export async function sweepDrills(
  parent: string,
  { olderThanMs, now, signal }: { readonly olderThanMs: number; readonly now: Date; readonly signal: AbortSignal },
): Promise<readonly string[]> {
  const directory = join(parent, SUBDIRECTORY);
  const names = await readdir(directory).catch(() => []); // missing, or owned by another user
  const removed: string[] = [];
  for (const name of names) {
    signal.throwIfAborted();
    const path = join(directory, name);
    const stat = await lstat(path).catch(() => undefined);
    if (stat?.isDirectory() !== true || stat.uid !== process.getuid?.()) continue;
    if (isAbandoned(name, now.getTime() - stat.mtimeMs, Math.max(olderThanMs, HEARTBEAT_TIMEOUT_MS)) !== true) continue;
    await removeDirectory(path);
    removed.push(path);
  }
  return removed;
}

/** Checks the command line of the process first, because its PID may have been reused. */
async function killScratchEtcd(path: string): Promise<void> {
  const pid = Number(await readFile(join(path, PID_FILE), 'utf8').catch(() => ''));
  if (!Number.isInteger(pid) || pid <= 1) return;
  const cmdline = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  if (!cmdline.split('\0').some((arg) => arg.includes(path))) return;
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // The process has already exited.
  }
}
