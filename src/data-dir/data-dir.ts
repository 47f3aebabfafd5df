/** Inspects and moves the data directory of a member on this host. */
import { lstat, mkdir, readdir, realpath, rename, rmdir, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { readFreeBytes } from '../disk/free-space.ts';
import { copySelinuxLabel } from '../disk/selinux-label.ts';
import { asError, refused, WardenError } from '../errors.ts';
import { refuseUntrustedLinks } from '../util/links.ts';
import { mountIn, readMounts } from '../util/mounts.ts';
import { command } from '../util/quote.ts';
import { formatBytes } from '../util/units.ts';
import { succeeds } from '../util/waiting.ts';
import { type Damage, findDamage } from './damage.ts';
import { changeOwner, exists, findWriteObstacle, LABEL_HINT, readFileHead, replacementOwner } from './files.ts';
import { findProcessUsing, leadsToOtherShare } from './in-use.ts';
import { findMemberDirectory, isMovedAway } from './moved-away.ts';
import { findStayingNames, findTrappedPath, type NeededPath } from './other-files.ts';
import { databaseOf, findExisting, isHoldLink, refuseUntrustedDataLinks } from './paths.ts';
import { Renames } from './renames.ts';
import { type Identity, identityIn, WAL_FILE_BYTES, WAL_HEAD_BYTES } from './wal.ts';

export interface DataPaths {
  /** An absolute path. */
  readonly dataDir: string;
  /** An absolute path. Undefined means `member/wal` in the data directory. */
  readonly walDir: string | undefined;
}

export interface DataState extends DataPaths {
  readonly exists: boolean;
  /** `none` means that there is no `member` directory and no WAL, so etcd would start with empty data. */
  readonly data: 'none' | 'present';
  /** The member that owns the data, according to the first WAL record. */
  readonly identity: Identity | undefined;
  /** The process that uses the data, such as `process 123 (etcd) has .../db open`. */
  readonly usedBy: string | undefined;
  readonly damage: readonly string[];
  readonly damageCode?: Damage['code'] | undefined;
}

/** Inspection reads only a few pages, even of a large database. */
const INSPECT_TIMEOUT_MS = 30_000;
const QUICK_CHECK_TIMEOUT_MS = 5_000;

/** Error codes for a mount point, and for a directory that this user may not rename. Its content can still move to a subdirectory. */
const UNRENAMABLE_CODES: ReadonlySet<unknown> = new Set(['EBUSY', 'EXDEV', 'EACCES', 'EPERM']);

/**
 * Inspects the data directory without changing it.
 * @throws WardenError `disk-failed`
 */
export async function inspectDataDir(paths: DataPaths, signal: AbortSignal): Promise<DataState> {
  const { dataDir } = paths;
  // The disk may hang: that is one of the reasons to replace a member.
  return onDisk(`cannot read ${dataDir}`, 'run this command as root or as the etcd user', signal, () =>
    withDiskTimeout(dataDir, () => inspectWithRetries(paths, signal), { signal, timeoutMs: INSPECT_TIMEOUT_MS }),
  );
}

export function walDirectoryOf({ dataDir, walDir }: DataPaths): string {
  return walDir ?? join(findMemberDirectory(dataDir), 'wal');
}

/** An empty WAL directory is not data: etcd replaces it when it starts. */
export async function hasData(dataDir: string): Promise<boolean> {
  if (await isHoldLink(databaseOf({ dataDir }))) return false;
  const member = join(dataDir, 'member');
  return (await list(member)).some((name) => name !== 'wal') || (await list(join(member, 'wal'))).length > 0;
}

/** Retries if files disappear during the inspection, because an operator moves the data away or etcd purges its oldest WAL file. */
async function inspectWithRetries(paths: DataPaths, signal: AbortSignal): Promise<DataState> {
  for (let retriesLeft = 3; ; retriesLeft--) {
    try {
      return await inspectOnce(paths, signal);
    } catch (error) {
      if (retriesLeft === 0 || codeOf(asError(error)) !== 'ENOENT') throw error;
    }
  }
}

async function inspectOnce({ dataDir, walDir }: DataPaths, signal: AbortSignal): Promise<DataState> {
  const walDirectory = walDirectoryOf({ dataDir, walDir });
  const wal = await listWalFiles(walDirectory);
  const present = wal.length > 0 || (await hasData(dataDir));
  const snapshots = join(dataDir, 'member', 'snap');
  const usedBy = await findProcessUsing([snapshots, walDirectory], signal);
  const walPaths = wal.map((name) => join(walDirectory, name));
  const damage = present ? await findDamage(snapshots, walPaths, usedBy !== undefined) : [];
  return {
    dataDir,
    walDir,
    exists: await exists(dataDir),
    data: present || (await isInterrupted(dataDir)) || (walDir !== undefined && (await isInterrupted(walDir))) ? 'present' : 'none',
    // Read the identity last. It fails if the data was moved away, which would otherwise look like damage.
    identity: present ? await readOldestWalIdentity(walDirectory, wal) : undefined,
    usedBy,
    damage: damage.map(({ message }) => message),
    damageCode: damage[0]?.code,
  };
}

/**
 * Reads which member wrote the WAL, without changing anything.
 * @throws if this user may not read the WAL, or the disk does not respond in time
 */
export async function readWalIdentity(paths: DataPaths): Promise<Identity> {
  const directory = walDirectoryOf(paths);
  return withDiskTimeout(directory, async () => readOldestWalIdentity(directory, await listWalFiles(directory)), {
    timeoutMs: QUICK_CHECK_TIMEOUT_MS,
  });
}

/** Reads the oldest WAL file. Every file starts with the identity, and only the newest can be damaged or preallocated. */
async function readOldestWalIdentity(directory: string, [first]: readonly string[]): Promise<Identity> {
  if (first === undefined) return { kind: 'unknown', reason: 'there is no write-ahead log' };
  return identityIn(await readFileHead(join(directory, first), WAL_HEAD_BYTES));
}

/**
 * Moves the data and the write-ahead log to a sibling directory `NAME.replaced-STAMP`. Leaves an empty directory with
 * the owner, mode and SELinux label of the old one. Resumes an interrupted move. If the directory is a mount point, or
 * contains files that must stay, etcd's data moves to a subdirectory.
 * @param stamp for example `20261123T010203Z`
 * @returns the new paths
 * @throws WardenError `refused` while a process uses the data, `disk-failed`
 */
export async function moveData(
  paths: DataPaths,
  stamp: string,
  signal: AbortSignal,
  needed: readonly NeededPath[] = [],
): Promise<string[]> {
  const { dataDir, walDir } = paths;
  await refuseUntrustedDataLinks(paths);
  const usedBy = await findProcessUsing([join(dataDir, 'member', 'snap'), walDirectoryOf(paths)], signal);
  if (usedBy !== undefined) throw refused(`${dataDir} is in use: ${usedBy}`, 'stop that etcd process first');
  const hint = 'nothing was deleted. Move the data manually, then rerun the command';
  const isShared = (await findStayingNames(dataDir, needed)).length > 0;
  const obstacle = (await findMoveObstacle(dataDir, isShared)) ?? (await findTrapped(paths, needed))?.message;
  if (obstacle !== undefined) throw refused(obstacle, 'nothing was moved or deleted');
  const walObstacle = walDir === undefined ? undefined : await findNewWalObstacle(walDir);
  if (walObstacle !== undefined) throw refused(walObstacle.message, walObstacle.hint);
  return onDisk(`cannot move the old data in ${dataDir}`, hint, signal, async () => [
    ...(await moveDirectory(dataDir, () => listIfNotEmpty(dataDir, 'member'), { stamp, isShared }, signal)),
    // The WAL moves last, because it identifies the data.
    ...(walDir === undefined ? [] : await moveDirectory(walDir, () => listWalFiles(walDir), { stamp, isShared: false }, signal)),
  ]);
}

async function moveDirectory(
  directory: string,
  content: () => Promise<readonly string[]>,
  { stamp, isShared }: { readonly stamp: string; readonly isShared: boolean },
  signal: AbortSignal,
): Promise<string[]> {
  const next = stagingPathOf(directory);
  if (await isInterrupted(directory)) await rename(next, directory);
  await refuseUntrustedLinks(directory);
  const names = await content();
  if (names.length === 0) return [];
  const suffix = `.replaced-${stamp}`;
  if (!isShared && (await canRename(directory))) {
    const renames = new Renames('the old data was being moved away');
    try {
      // Create the new directory first, so that nothing has moved if that fails.
      await createDirectoryLike(directory, next, signal);
      renames.onUndo(() => rmdir(next));
      const to = await renames.setAside(directory, `${directory}${suffix}`);
      renames.kept.push(to);
      await renames.put(next, directory);
      return [to];
    } catch (error) {
      const failure = await renames.undo(error);
      if (!UNRENAMABLE_CODES.has(codeOf(failure))) throw failure;
    }
  }
  const renames = new Renames('the old data was being moved away');
  try {
    return [await renames.setContentAside(directory, names, join(directory, `${basename(directory)}${suffix}`))];
  } catch (error) {
    throw await renames.undo(error);
  }
}

/** A symlink or a mount point stays in place, and its content moves to a subdirectory. */
export async function canRename(directory: string): Promise<boolean> {
  return !(await lstat(directory)).isSymbolicLink() && mountIn(await realpath(directory), await readMounts()) === undefined;
}

/**
 * Checks whether this user can move the directory, without changing anything.
 * @param isShared other files stay in the directory, so it cannot be renamed
 * @returns the obstacle, or undefined if there is none
 */
export async function findMoveObstacle(directory: string, isShared = false): Promise<string | undefined> {
  if (!(await exists(directory))) return undefined;
  const inner = mountIn(join(await realpath(directory), 'member'), await readMounts());
  if (inner !== undefined)
    return `${directory} cannot be moved: ${inner} is a mount point, and its old data would reappear after the next boot. Mount that disk elsewhere, and start etcd with --wal-dir`;
  if (!isShared && (await canRename(directory)) && (await findWriteObstacle(dirname(directory))) === undefined) return undefined;
  const reason = await findWriteObstacle(directory);
  return reason && `${directory} cannot be moved (${reason})`;
}

export interface Refusal {
  readonly message: string;
  readonly hint: string;
}

/** etcd preallocates its first two WAL files. */
const NEW_WAL_BYTES = 2 * WAL_FILE_BYTES;

/**
 * @param bytes the size of the database that the other members will send
 * @returns why etcd could not start with empty data at this location, even after the old data has been moved aside
 */
export async function findFreshStartObstacle(
  paths: DataPaths,
  bytes: number,
  signal: AbortSignal,
  needed: readonly NeededPath[] = [],
): Promise<Refusal | undefined> {
  const find = async (): Promise<Refusal | undefined> =>
    (await findUntrustedLink(paths)) ?? (await findTrapped(paths, needed)) ?? findObstacle(paths, bytes);
  return withDiskTimeout(paths.dataDir, find, { signal, timeoutMs: QUICK_CHECK_TIMEOUT_MS });
}

async function findUntrustedLink(paths: DataPaths): Promise<Refusal | undefined> {
  try {
    await refuseUntrustedDataLinks(paths);
    return undefined;
  } catch (error) {
    if (!(error instanceof WardenError) || error.hint === undefined) throw error;
    return { message: error.message, hint: error.hint };
  }
}

async function findTrapped(paths: DataPaths, needed: readonly NeededPath[]): Promise<Refusal | undefined> {
  const message = await findTrappedPath([join(paths.dataDir, 'member'), walDirectoryOf(paths)], needed);
  return message === undefined ? undefined : { message, hint: 'move it out of that directory, and specify its new path' };
}

async function findObstacle({ dataDir, walDir }: DataPaths, bytes: number): Promise<Refusal | undefined> {
  const walObstacle = walDir === undefined ? undefined : await findNewWalObstacle(walDir);
  if (walObstacle !== undefined) return walObstacle;
  const free = await readFreeBytes((await findExisting(dataDir)).path);
  const needed = bytes + (walDir === undefined ? NEW_WAL_BYTES : 0);
  if (free === undefined || free >= needed) return undefined;
  return {
    message: `the disk of ${dataDir} has ${formatBytes(free)} free, but a copy of the cluster's data needs ${formatBytes(needed)}`,
    hint: 'free up space: the old data stays on this disk. If the full disk was the only problem, start etcd on this member instead, which keeps its data',
  };
}

/**
 * etcd removes this directory before it creates a new WAL (server/storage/wal/wal.go, renameWAL). On a mount point that
 * fails, and an old WAL that was moved to a subdirectory is lost.
 */
async function findNewWalObstacle(walDir: string): Promise<Refusal | undefined> {
  if (!(await exists(walDir))) return undefined;
  const real = await realpath(walDir);
  if (!(await readMounts()).some(({ path }) => path === real)) return undefined;
  return {
    message: `etcd cannot create a new write-ahead log in ${walDir}, because it is a mount point`,
    hint: `start this etcd with a subdirectory, ${command('--wal-dir', join(walDir, 'wal'))}, and pass the same path to this command. The old write-ahead log can stay`,
  };
}

function stagingPathOf(directory: string): string {
  return `${directory}.next-by-etcd-warden`;
}

/** Whether the old directory was moved away but the new one is not in place yet. An etcd without root privileges could not create it. */
async function isInterrupted(directory: string): Promise<boolean> {
  return !(await exists(directory)) && (await exists(stagingPathOf(directory)));
}

async function createDirectoryLike(directory: string, next: string, signal: AbortSignal): Promise<void> {
  const stats = await stat(directory);
  if (await exists(next)) await rmdir(next);
  await mkdir(next);
  try {
    await changeOwner(next, replacementOwner(stats), stats);
    await copySelinuxLabel(directory, next, { signal, hint: LABEL_HINT });
  } catch (error) {
    await rmdir(next);
    throw error;
  }
}

/** @returns the name of the subdirectory of `directory`, unless that subdirectory is empty */
async function listIfNotEmpty(directory: string, name: string): Promise<readonly string[]> {
  return (await list(join(directory, name))).length === 0 ? [] : [name];
}

async function listWalFiles(directory: string): Promise<readonly string[]> {
  return (await list(directory)).filter((name) => name.endsWith('.wal')).toSorted();
}

async function list(directory: string): Promise<string[]> {
  return (await exists(directory)) ? readdir(directory) : [];
}

function codeOf(error: Error): string | undefined {
  return ((error.cause ?? error) as NodeJS.ErrnoException).code;
}

async function onDisk<T>(what: string, hint: string, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    signal.throwIfAborted();
    if (error instanceof WardenError && error.hint !== undefined) throw error;
    throw new WardenError('disk-failed', `${what}: ${asError(error).message}`, { hint, cause: error });
  }
}

// Finds the data directory that a path misses by one level, as /var/lib/etcd misses Debian's /var/lib/etcd/default.

/** Packages use these names. Such a directory counts even if its data is gone. */
const USUAL_NAME = /^(?:default|etcd|.+\.etcd)$/;

export async function findNearbyDataDirs(path: string): Promise<string[]> {
  if (basename(path) === 'member') return [dirname(path)];
  const found: string[] = [];
  const mounts = await readMounts();
  for (const name of await readdir(path).catch(() => [])) {
    if (isMovedAway(name) || (await leadsToOtherShare(path, name, mounts))) continue;
    const inner = join(path, name);
    if (USUAL_NAME.test(name) || (await succeeds(stat(join(inner, 'member'))))) found.push(inner);
  }
  return found.toSorted();
}
