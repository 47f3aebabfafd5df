/** The hidden directories in which one member is built, and what a killed restore leaves of them. */
import { once } from 'node:events';
import type { Stats } from 'node:fs';
import { type FileHandle, lstat, mkdir, open, readFile, rm, rmdir, stat } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { diskError } from '../../../archive/disk-errors.ts';
import { createPrivateDirectory, type PrivateDirectory } from '../../../data-dir/private-directory.ts';
import { listNames } from '../../../data-dir/set-aside.ts';
import { removeTree, syncDirectory } from '../../../disk/directories.ts';
import { isAbandoned, temporaryName } from '../../../disk/temporary-files.ts';
import { LOCAL_TYPES } from '../../../store/local/file-system-identity.ts';
import { maximum } from '../../../util/values.ts';
import { isErrno } from '../../../util/errno.ts';
import { visitTree } from '../../../util/held-directory.ts';
import { mountOf, readMounts } from '../../../util/mounts.ts';
import { crashPoint } from '../../../util/runtime/crash-points.ts';
import type { EtcdMinor, NewCluster } from '../types.ts';
import { syncTree, writeNew } from './durable.ts';
import { BLOCKER, type Directory, STAGING, stagingName, type TargetLocation } from './location.ts';
import { encodeSnap, encodeWal, positionOf, snapFileName, WAL_FILE_BYTES, WAL_FILE_NAME } from './raft-files.ts';

// The hidden directories in which one member is built. Each is on the same file system as its final directory.

export interface Staging {
  readonly location: TargetLocation;
  /** The `temporaryName()` that identifies this process. */
  readonly writer: string;
  /** The staging directory, next to the data directory or inside it. */
  readonly directory: string;
  readonly data: string;
  readonly database: string;
  /** Undefined if the WAL is in the data directory. */
  readonly wal: { readonly directory: string; readonly file: string } | undefined;
  /** These paths may lead through open descriptors. This puts the real ones into the text of an error. */
  explain(error: unknown): unknown;
  remove(): Promise<void>;
}

/** Without the suffix `.wal`, etcd does not find the file. */
const STAGED_WAL = 'wal-to-be';

export async function openStaging(location: TargetLocation): Promise<Staging> {
  const writer = temporaryName();
  const own = await createStaging(location.data, writer);
  const data = join(own.path, 'data');
  let wal: PrivateDirectory | undefined;
  try {
    wal = location.wal && (await createStaging(location.wal, writer));
    await mkdir(join(data, 'member', 'snap'), { recursive: true, mode: 0o700 });
  } catch (error) {
    const failure = own.explain(await diskError(error, 'create', data, 0));
    await wal?.remove();
    await own.remove();
    throw failure;
  }
  const closeWriterSocket = await listenAsWriter(own.path);
  crashPoint('restore-staged');
  return {
    location,
    writer,
    directory: own.path,
    data,
    database: join(data, 'member', 'snap', 'db'),
    wal: wal && { directory: wal.path, file: join(wal.path, STAGED_WAL) },
    explain: (error) => own.explain(wal?.explain(error) ?? error),
    async remove() {
      try {
        // The socket outlives the data, in case this process is killed meanwhile.
        await wal?.remove();
        await removeTree(data);
      } finally {
        await closeWriterSocket();
        await own.remove();
      }
    },
  };
}

async function createStaging({ buildDirectory, path }: Directory, writer: string): Promise<PrivateDirectory> {
  const directory = join(buildDirectory, stagingName(path, writer));
  try {
    return await createPrivateDirectory(directory);
  } catch (error) {
    throw await diskError(error, 'create', directory, 0);
  }
}

export async function writeLogs({ location, data, wal }: Staging, cluster: NewCluster, minor: EtcdMinor, logOffset: bigint): Promise<void> {
  const member = cluster.members.find(({ name }) => name === location.target.member)!; // build.ts has checked the names
  const walFile = wal?.file ?? join(data, location.walInside, WAL_FILE_NAME);
  await mkdir(dirname(walFile), { recursive: true, mode: 0o700 });
  await writeNew(walFile, encodeWal(member, cluster, minor, { logOffset }), WAL_FILE_BYTES);
  const position = positionOf(cluster, logOffset);
  await writeNew(join(data, 'member', 'snap', snapFileName(cluster, position)), encodeSnap(cluster, minor, position));
}

export async function syncStaging({ directory, wal }: Staging): Promise<void> {
  await syncTree(directory);
  if (wal !== undefined) await syncTree(wal.directory);
}

// Shows whether the process that writes a staging directory still exists. Its PID means nothing after a reboot, or in
// another container. But the socket on which it listens refuses connections as soon as it is gone.

/** The path of a socket is limited to 108 bytes, which that of the directory can exceed. */
function socketPathOf(directory: FileHandle): string {
  return `/proc/self/fd/${directory.fd}/writer.sock`;
}

/** @returns the function that removes the socket */
export async function listenAsWriter(staging: string): Promise<() => Promise<void>> {
  const directory = await open(staging);
  const server = createServer((socket) => socket.destroy()).unref();
  // If the file system has no sockets, the state of the writer is unknown.
  await once(server.listen(socketPathOf(directory)), 'listening').catch(() => undefined);
  return async () => {
    server.close();
    await directory.close();
  };
}

async function probeWriter(staging: string): Promise<'running' | 'gone' | 'unknown'> {
  // On a network share, the socket of another host also refuses connections.
  if (!LOCAL_TYPES.has(mountOf(staging, await readMounts())?.type ?? '')) return 'unknown';
  const directory = await open(staging).catch(() => undefined);
  if (directory === undefined) return 'unknown';
  const socket = connect(socketPathOf(directory));
  try {
    await once(socket, 'connect');
    return 'running';
  } catch (error) {
    return isErrno(error, 'ECONNREFUSED') ? 'gone' : 'unknown';
  } finally {
    socket.destroy();
    await directory.close();
  }
}

// Removes the leftovers of a killed restore: its staging directories, and a half-published pair of data and WAL
// directories. Both carry the name of the process that created them. publish.ts describes the pair and its blocker
// file.

/** The content of the file that prevents etcd from starting on an unfinished pair. */
export interface Blocker {
  /** `temporaryName()` of the process that publishes the pair. */
  readonly writer: string;
  /** The data directory of the pair: its final path, and its inode in decimal, which a rename does not change. */
  readonly data: { readonly path: string; readonly dev: string; readonly ino: string };
}

export interface Leftovers {
  readonly staging: readonly string[];
  /** The data directory of an unfinished pair. */
  readonly data: string | undefined;
  /** The WAL directory contains the blocker of an unfinished pair. */
  readonly blocked: boolean;
}

/** A process that cannot be probed, as on another host, is considered dead once it has not written for this long. */
const ABANDONED_AFTER_MS = 3_600_000;
const STAT_BLOCK_BYTES = 512;

export async function findLeftovers({ data, wal }: TargetLocation): Promise<Leftovers> {
  const staging = [...(await findAbandonedStaging(data, data)), ...(wal === undefined ? [] : await findAbandonedStaging(wal, data))];
  const blocker = wal === undefined ? undefined : await readBlocker(wal, data);
  if (blocker === undefined) return { staging, data: undefined, blocked: false };
  const { path, dev, ino } = blocker.data;
  const found = await lstat(path, { bigint: true }).catch(() => undefined);
  if (found === undefined || `${found.dev}:${found.ino}` !== `${dev}:${ino}`) return { staging, data: undefined, blocked: true };
  // Other users may be able to write the blocker, so its path is removed only if it is the data directory of this restore.
  const ours = (path === data.path || path === join(data.path, 'member')) && !(await hasWal(path));
  return { staging, data: ours ? path : undefined, blocked: ours };
}

/** An etcd that was started without the WAL directory has created its own WAL here. The data is then in use, and not a leftover. */
async function hasWal(path: string): Promise<boolean> {
  const found = await Promise.all([join(path, 'wal'), join(path, 'member', 'wal')].map((log) => lstat(log).catch(() => undefined)));
  return found.some((each) => each !== undefined);
}

export async function removeLeftovers({ data, wal }: TargetLocation, leftovers: Leftovers): Promise<void> {
  for (const path of leftovers.staging) await removeTree(path);
  if (leftovers.data !== undefined) {
    await removeTree(leftovers.data);
    await syncDirectory(data.buildDirectory);
  }
  if (!leftovers.blocked || wal === undefined) return;
  // The blocker is removed last: without it, etcd would start on half of the pair.
  await rm(join(wal.path, BLOCKER), { force: true });
  // The directory is not empty if it still contains an old WAL.
  if (wal.built === 'beside') await rmdir(wal.path).catch(() => undefined);
  await syncDirectory(wal.buildDirectory);
}

async function findAbandonedStaging({ path, buildDirectory }: Directory, data: Directory): Promise<readonly string[]> {
  const prefix = stagingName(path, '');
  const found: string[] = [];
  for (const name of (await listNames(buildDirectory)).filter((each) => each.startsWith(prefix))) {
    const staging = join(buildDirectory, name);
    const mtimeMs = maximum([0, ...(await statTree(staging)).map((each) => each.mtimeMs)]);
    if (await isWriterGone(name.slice(prefix.length), mtimeMs, data)) found.push(staging);
  }
  return found;
}

/** @param mtimeMs the time of its last write */
async function isWriterGone(writer: string, mtimeMs: number, data: Directory): Promise<boolean> {
  const state = await probeWriter(join(data.buildDirectory, stagingName(data.path, writer)));
  if (state !== 'unknown') return state === 'gone';
  return isAbandoned(writer, Date.now() - mtimeMs, ABANDONED_AFTER_MS) === true;
}

export interface StagedData {
  readonly path: string;
  /** The space that it takes on the disk. */
  readonly bytes: number;
}

/** Lists the staging directories of all restores, whether or not they still run. */
export async function listStagedData(directory: string): Promise<StagedData[]> {
  const found: StagedData[] = [];
  for (const name of (await listNames(directory)).filter((each) => STAGING.test(each))) {
    const path = join(directory, name);
    found.push({ path, bytes: await readUsedBytes(path) });
  }
  return found;
}

export async function readUsedBytes(directory: string): Promise<number> {
  return (await statTree(directory)).reduce((sum, { blocks }) => sum + blocks * STAT_BLOCK_BYTES, 0);
}

/** @returns undefined unless the process that wrote the blocker is dead. If there is a WAL next to the blocker, the pair is complete. */
async function readBlocker({ path, existing, contents }: Directory, data: Directory): Promise<Blocker | undefined> {
  if (existing === undefined || contents.some((name) => name !== BLOCKER)) return undefined;
  try {
    const file = join(path, BLOCKER);
    const blocker = JSON.parse(await readFile(file, 'utf8')) as Blocker;
    const { mtimeMs } = await stat(file);
    return (await isWriterGone(blocker.writer, mtimeMs, data)) ? blocker : undefined;
  } catch {
    return undefined; // no file, or not one of ours: the check then reports that the directory is not empty
  }
}

async function statTree(directory: string): Promise<Stats[]> {
  const stats: (Stats | undefined)[] = [];
  await visitTree(directory, async (path) => stats.push(await lstat(path).catch(() => undefined))).catch(async () => {
    stats.push(await lstat(directory).catch(() => undefined)); // It belongs to another user.
  });
  return stats.filter((each) => each !== undefined);
}
