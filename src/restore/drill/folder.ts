/**
 * Creates and removes the scratch directory of a drill. If a drill is killed, the next drill or the daemon kills its
 * etcd and removes its directory. A drill's process is not visible from another host or container, so the drill updates
 * the mtime of its directory as a heartbeat, and only a directory with an old mtime is removed.
 */
import { lstat, mkdir, readdir, readFile, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { WardenError } from '../../errors.ts';
import { makeOwnedFolder } from '../../owner.ts';
import { roomIn } from '../../store/local/room.ts';
import { isLeftBehind, temporaryName } from '../../store/temporary.ts';
import { removeTree } from '../directory/leftovers.ts';

/** The subdirectory of the configured directory. Nothing outside it is ever removed. */
const SUBFOLDER = 'drill';
/** The file in the drill directory that holds the PID of the scratch etcd. `startGuarded` writes it. */
export const PID_FILE = 'etcd.pid';
/** Space for two WAL files, which etcd preallocates (64 MB each), and for etcd's own writes. */
const EXTRA_BYTES = 256 * 2 ** 20;

/** How often a drill updates the mtime of its directory. */
const ALIVE_EVERY_MS = 30_000;
/** A drill without a heartbeat for this long is considered dead. The margin allows for swapping and clock skew. */
const DEAD_AFTER_MS = 10 * 60_000;

export interface DrillFolder {
  readonly path: string;
  /** Also kills any etcd that is still running in the directory. */
  remove(): Promise<void>;
}

/**
 * @param databaseBytes the total size of the databases that the directory will hold
 * @param options.aliveEveryMs the heartbeat interval, which tests shorten
 */
export async function makeDrillFolder(
  parent: string,
  databaseBytes: number,
  { what = 'a drill', aliveEveryMs = ALIVE_EVERY_MS }: { readonly what?: string; readonly aliveEveryMs?: number } = {},
): Promise<DrillFolder> {
  const folder = join(parent, SUBFOLDER);
  const path = join(folder, temporaryName());
  try {
    await makeOwnedFolder(folder);
    const free = await roomIn(folder);
    const needed = databaseBytes + EXTRA_BYTES;
    if (free !== undefined && free < needed)
      throw new WardenError('disk-full', `${what} needs ${needed} bytes in ${folder}, but only ${free} are free`, {
        hint: 'free up space, or set drill.folder to a directory on a different disk',
      });
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    if (error instanceof WardenError) throw error;
    throw new WardenError('disk-failed', `cannot create a scratch directory for etcd: ${(error as Error).message}`, {
      hint: 'this process needs write permission on drill.folder, or on stateDir if drill.folder is not set',
      cause: error,
    });
  }
  const alive = setInterval(() => {
    utimes(path, new Date(), new Date()).catch(() => {}); // the drill itself fails if the directory is gone
  }, aliveEveryMs);
  alive.unref();
  return {
    path,
    remove: async () => {
      clearInterval(alive);
      await removeFolder(path);
    },
  };
}

async function removeFolder(path: string): Promise<void> {
  await endEtcdOf(path);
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
  const folder = join(parent, SUBFOLDER);
  const names = await readdir(folder).catch(() => []); // missing, or owned by another user
  const removed: string[] = [];
  for (const name of names) {
    signal.throwIfAborted();
    const path = join(folder, name);
    const stat = await lstat(path).catch(() => undefined);
    if (stat?.isDirectory() !== true || stat.uid !== process.getuid?.()) continue;
    if (isLeftBehind(name, now.getTime() - stat.mtimeMs, Math.max(olderThanMs, DEAD_AFTER_MS)) !== true) continue;
    await removeFolder(path);
    removed.push(path);
  }
  return removed;
}

/** Checks the command line of the process first, because its PID may have been reused. */
async function endEtcdOf(path: string): Promise<void> {
  const pid = Number(await readFile(join(path, PID_FILE), 'utf8').catch(() => ''));
  if (!Number.isInteger(pid) || pid <= 1) return;
  const words = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  if (!words.split('\0').some((word) => word.includes(path))) return;
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // The process has already exited.
  }
}
