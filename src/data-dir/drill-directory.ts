/**
 * Creates and removes the scratch directory of a drill. If a drill is killed, the next drill or the daemon kills its
 * etcd and removes its directory. A drill's process is not visible from another host or container, so the drill updates
 * the mtime of its directory as a heartbeat, and only a directory with an old mtime is removed.
 */
import { constants, lstat, readdir, readFile, readlink, realpath, stat, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { WardenError } from '../errors.ts';
import { removeTree } from '../disk/directories.ts';
import { mayFollow, refuseUntrustedLinks, STICKY, warnOfRefusedLink } from '../util/links.ts';
import { makeOwnedDirectory } from '../util/owner.ts';
import { readFreeBytes, requireHeadroom } from '../disk/free-space.ts';
import { isAbandoned, temporaryName } from '../disk/temporary-files.ts';
import { createPrivateDirectory, type PrivateDirectory } from './private-directory.ts';

const SUBDIRECTORY = 'drill';
/** Starts the names of drills that are directly in the configured directory. */
const SHARED_PREFIX = 'etcd-warden-drill-';
/** The file in the drill directory that holds the PID of the scratch etcd. `startGuarded` writes it. */
export const PID_FILE = 'etcd.pid';
/** Space for two WAL files, which etcd preallocates (64 MB each), and for etcd's own writes. */
const EXTRA_BYTES = 256 * 2 ** 20;

const HEARTBEAT_INTERVAL_MS = 30_000;
/** A drill without a heartbeat for this long is considered dead. The margin allows for swapping and clock skew. */
const HEARTBEAT_TIMEOUT_MS = 10 * 60_000;

/** Returns the free space that a drill needs for databases of this total size. */
export function drillBytesOf(databaseBytes: number): number {
  return databaseBytes + EXTRA_BYTES;
}

export interface DrillDirectory extends Pick<PrivateDirectory, 'path' | 'explain'> {
  /** The path for messages. */
  readonly name: string;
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
  const { directory, prefix } = await locateDrills(parent);
  const path = join(directory, `${prefix}${temporaryName()}`);
  let own: PrivateDirectory;
  try {
    await makeOwnedDirectory(directory);
    const free = await readFreeBytes(directory);
    const needed = drillBytesOf(databaseBytes);
    if (free !== undefined && free < needed)
      throw new WardenError('disk-full', `${what} needs ${needed} bytes in ${directory}, but only ${free} are free`, {
        hint: 'free up space, or set drill.folder to a directory on a different disk',
      });
    await requireHeadroom(directory, 'work', needed);
    own = await createPrivateDirectory(path);
  } catch (error) {
    if (error instanceof WardenError) throw error;
    throw new WardenError('disk-failed', `cannot create a scratch directory for etcd: ${(error as Error).message}`, {
      hint: 'this process needs write permission on drill.folder, or on stateDir if drill.folder is not set',
      cause: error,
    });
  }
  const heartbeat = setInterval(() => {
    utimes(own.path, new Date(), new Date()).catch(() => {}); // the drill itself fails if the directory is gone
  }, heartbeatIntervalMs);
  heartbeat.unref();
  return {
    path: own.path,
    name: path,
    explain: own.explain,
    remove: async () => {
      clearInterval(heartbeat);
      await killScratchEtcd(own.path);
      await own.remove();
    },
  };
}

/** Chooses the subdirectory, or the parent itself if the subdirectory cannot be trusted. */
async function locateDrills(parent: string): Promise<{ readonly directory: string; readonly prefix: string }> {
  await refuseUntrustedLinks(parent);
  const inParent = { directory: parent, prefix: SHARED_PREFIX };
  // In a directory such as /var/tmp, any user could create the subdirectory first, and then replace what is in it.
  const mode = (await stat(parent).catch(() => undefined))?.mode ?? 0;
  const isShared = (mode & constants.S_IWOTH) !== 0 && (mode & STICKY) !== 0;
  if (isShared) return inParent;

  const directory = join(parent, SUBDIRECTORY);
  try {
    await refuseUntrustedLinks(directory);
    return { directory, prefix: '' };
  } catch (error) {
    warnOfRefusedLink(error);
    return inParent;
  }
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
  const drills = [...(await listDrills(join(parent, SUBDIRECTORY), '')), ...(await listDrills(parent, SHARED_PREFIX))];
  const removed: string[] = [];
  for (const { path, writer } of drills) {
    signal.throwIfAborted();
    const stats = await lstat(path).catch(() => undefined);
    if (stats?.isDirectory() !== true || stats.uid !== process.getuid?.()) continue;
    if (isAbandoned(writer, now.getTime() - stats.mtimeMs, Math.max(olderThanMs, HEARTBEAT_TIMEOUT_MS)) !== true) continue;
    await killScratchEtcd(path);
    await removeTree(path);
    removed.push(path);
  }
  return removed;
}

async function listDrills(directory: string, prefix: string): Promise<{ readonly path: string; readonly writer: string }[]> {
  if (!(await mayFollow(directory))) return [];
  const names = await readdir(directory).catch(() => []); // missing, or owned by another user
  return names
    .filter((name) => name.startsWith(prefix))
    .map((name) => ({ path: join(directory, name), writer: name.slice(prefix.length) }));
}

/** Checks that the process uses the directory, because its PID may have been reused. */
async function killScratchEtcd(path: string): Promise<void> {
  const pid = Number(await readFile(join(path, PID_FILE), 'utf8').catch(() => ''));
  if (!Number.isInteger(pid) || pid <= 1) return;
  const cmdline = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
  const isNamed = cmdline.split('\0').some((arg) => arg.includes(path));
  if (!isNamed && !(await hasFileOpenIn(pid, path))) return;
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // The process has already exited.
  }
}

/** The command line of an etcd that root has started may name the directory by a descriptor of the killed drill. */
async function hasFileOpenIn(pid: number, directory: string): Promise<boolean> {
  const real = await realpath(directory).catch(() => directory);
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => []);
  const files = await Promise.all(descriptors.map((name) => readlink(`/proc/${pid}/fd/${name}`).catch(() => '')));
  return pid !== process.pid && files.some((file) => file.startsWith(`${real}/`));
}
