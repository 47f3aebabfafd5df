/** Resolves where the directories of one member go, and who owns them. */
import { constants, type Stats } from 'node:fs';
import { lstat, readdir, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { currentOwner, findDataOwner, findWriteObstacle, mayChownTo, type Owner } from '../../../data-dir/files.ts';
import { isMovedAway } from '../../../data-dir/moved-away.ts';
import { findStayingNames, type NeededPath } from '../../../data-dir/other-files.ts';
import { asError, refused, usageError, WardenError } from '../../../errors.ts';
import { RECORD_SUFFIX } from '../../../platform/attempts/read.ts';
import { isOnNoVolume, isStandaloneContainer, rootContainerHint } from '../../../util/container.ts';
import { isErrno } from '../../../util/errno.ts';
import { readTrustedPath } from '../../../util/held-directory.ts';
import { isRoot, refuseUntrustedLinks } from '../../../util/links.ts';
import { isWithin, type Mount, mountIn, readMounts } from '../../../util/mounts.ts';
import { command, quote } from '../../../util/quote.ts';
import { runBinary } from '../../../util/run-binary.ts';
import type { BuildRequest, BuildTarget } from '../types.ts';

// Resolves where the directories of one member go. A directory is built next to its final path and then renamed. A
// rename cannot replace a mount point, so there the new `member` directory is built and renamed inside the mount point.
// The same is done if the directory contains backups or other files that must stay.

export interface Directory {
  /** The path with symbolic links resolved. */
  readonly path: string;
  readonly built: 'beside' | 'inside';
  /** The parent directory for staging, which is on the same file system. */
  readonly buildDirectory: string;
  readonly existing: Stats | undefined;
  /**
   * The directory whose owner, mode and SELinux label the new directory gets. After an interruption, it may already
   * have been moved away.
   */
  readonly template: { readonly path: string; readonly stats: Stats } | undefined;
  /** The entries that etcd or a user created in the directory. */
  readonly contents: readonly string[];
  /** The entries that stay in place, such as a store. They are not part of `contents`. */
  readonly staying: readonly string[];
}

export interface TargetLocation {
  readonly target: BuildTarget;
  readonly needed: readonly NeededPath[];
  readonly data: Directory;
  /** Undefined if the WAL is in the data directory and is renamed together with the data. */
  readonly wal: Directory | undefined;
  /** Relative path of the WAL in the data directory, when `wal` is undefined. */
  readonly walInside: string;
  /** The record is next to the data directory, or inside it if the parent is read-only, or disappears with the container. */
  readonly recordPath: string;
}

/** The suffix of a directory that was moved away. A timestamp follows it. */
export const KEPT_SUFFIX = '.before-restore-';
/** Keeps etcd from starting on an incomplete WAL directory, see publish.ts. */
export const BLOCKER = 'unfinished-restore.wal';

/** Completes error messages about what another process did in the meantime. */
export const BUILDING = 'the restore was being built';

export const STAGING = /^\..*\.restore-(?=warden-)/;

/** @param writer `temporaryName()` of the process that builds in the staging directory */
export function stagingName(path: string, writer: string): string {
  return `.${basename(path).slice(0, 100)}.restore-${writer}`;
}

export async function resolveLocation(target: BuildTarget, needed: readonly NeededPath[] = []): Promise<TargetLocation> {
  const mounts = await readMounts();
  const dataPath = await resolveDirectory(target.dataDir, 'data directory');
  const walPath = target.walDir === undefined ? undefined : await resolveWal(target.walDir, target.dataDir, dataPath);
  if (walPath === dataPath)
    throw refused(`the WAL directory ${walPath} is also the data directory`, 'omit --wal-dir: the WAL is then in member/wal');
  if (walPath !== undefined && isWithin(dataPath, walPath))
    throw refused(`the data directory ${dataPath} is inside the WAL directory ${walPath}`, 'give etcd a separate WAL directory');
  const data = await findDirectory(dataPath, 'data directory', mounts, walPath, await findStayingNames(dataPath, needed));
  const inner = mountIn(join(dataPath, 'member'), mounts);
  if (inner !== undefined)
    throw refused(
      `${inner} is a mount point: a restore would move it with the old data, which would reappear after the next boot`,
      `mount that disk outside of ${dataPath}, start etcd with --wal-dir, and restore with the same flag`,
    );
  const renamed = data.built === 'beside' ? dataPath : join(dataPath, 'member');
  const together = walPath === undefined || isWithin(walPath, renamed);
  const recordDirectory = await chooseRecordDirectory(data);
  return {
    target,
    needed,
    data,
    wal: together ? undefined : await findDirectory(walPath, 'WAL directory', mounts, undefined, []),
    walInside: walPath === undefined ? join('member', 'wal') : relative(dataPath, walPath),
    recordPath: join(recordDirectory, `${basename(dataPath)}${RECORD_SUFFIX}`),
  };
}

async function chooseRecordDirectory({ path, built }: Directory): Promise<string> {
  const parent = dirname(path);
  const isParentEphemeral = built === 'inside' && isStandaloneContainer() && (await isOnNoVolume(parent));
  const isParentWritable = (await findWriteObstacle(parent)) === undefined;
  return isParentWritable && !isParentEphemeral ? parent : path;
}

type Kind = 'data directory' | 'WAL directory';

async function findDirectory(
  path: string,
  kind: Kind,
  mounts: readonly Mount[],
  walPath: string | undefined,
  staying: readonly string[],
): Promise<Directory> {
  const existing = await stat(path).catch(() => undefined);
  if (existing !== undefined && !existing.isDirectory()) throw refused(`the ${kind} ${path} is a file`, 'specify a directory');
  const names = existing === undefined ? [] : await readdir(path).catch(notReadable(kind, path));
  // The path is a mount point or contains one. A container may not see the mount of its volume, but `lost+found` reveals it.
  const inside = existing !== undefined && (mountIn(path, mounts) !== undefined || names.includes('lost+found') || staying.length > 0);
  return {
    path,
    built: inside ? 'inside' : 'beside',
    buildDirectory: inside ? path : dirname(path),
    existing,
    template: existing === undefined ? await findMovedDirectory(path) : { path, stats: existing },
    contents:
      inside || kind === 'WAL directory' ? names.filter((name) => !staying.includes(name) && isContent(name, path, walPath)) : names,
    staying: staying.filter((name) => names.includes(name)),
  };
}

/** @returns the directory that was most recently at this path, if a restore or a member replacement moved it away */
async function findMovedDirectory(path: string): Promise<Directory['template']> {
  const directory = dirname(path);
  const names = (await readdir(directory).catch(() => [])).filter((name) => name.startsWith(`${basename(path)}.`) && isMovedAway(name));
  const found = await Promise.all(
    names.map(async (name) => {
      const stats = await lstat(join(directory, name)).catch(() => undefined);
      return stats?.isDirectory() === true ? [{ path: join(directory, name), stats }] : [];
    }),
  );
  // The rename updated the ctime.
  return found.flat().toSorted((a, b) => b.stats.ctimeMs - a.stats.ctimeMs)[0];
}

/** Ignores the leftovers of earlier restores and replacements, `lost+found` of ext file systems, and the separate WAL directory. */
function isContent(name: string, path: string, walPath: string | undefined): boolean {
  if (
    name === 'lost+found' ||
    STAGING.test(name) ||
    name.includes(KEPT_SUFFIX) ||
    isMovedAway(name) ||
    name === `${basename(path)}${RECORD_SUFFIX}`
  )
    return false;
  return walPath === undefined || !isWithin(walPath, join(path, name));
}

async function resolveWal(path: string, dataDir: string, dataPath: string): Promise<string> {
  if (!isWithin(resolve(path), resolve(dataDir))) return resolveDirectory(path, 'WAL directory');
  const inside = join(dataPath, relative(resolve(dataDir), resolve(path)));
  const real = await realpath(inside).catch(() => inside);
  if (real === inside) {
    await refuseUntrustedLinks(inside);
    return inside;
  }
  // The restore would replace the link together with the data directory. etcd would then find no WAL, and start as a new cluster.
  throw refused(
    `the WAL directory ${path} is a link in the data directory to ${real}: a restore would remove the link`,
    `start etcd with ${command('--wal-dir', real)}, and restore with the same flag`,
  );
}

async function resolveDirectory(path: string, kind: Kind): Promise<string> {
  const real = await readTrustedPath(path).catch((error: unknown) => {
    if (error instanceof WardenError) throw error;
    if (!isErrno(error, 'ENOENT')) return notReadable(kind, path)(error);
    return undefined;
  });
  if (real !== undefined) return real;
  const found = await lstat(path).catch(() => undefined);
  if (found?.isSymbolicLink() === true)
    throw refused(`the ${kind} ${path} is a dangling symbolic link`, 'create the directory that the link points to, or remove the link');
  const parent = dirname(path);
  const realParent = await readTrustedPath(parent).catch((error: unknown) => {
    if (error instanceof WardenError) throw error;
    throw refused(
      `cannot access the parent directory ${parent} of the ${kind} ${path}: ${asError(error).message}`,
      command('mkdir', '-p', parent),
    );
  });
  return join(realParent, basename(path));
}

function notReadable(kind: Kind, path: string): (error: unknown) => never {
  return (error) => {
    throw refused(
      `cannot read the ${kind} ${path}: ${asError(error).message}`,
      rootContainerHint() ?? 'run the restore as the etcd user, or as root',
    );
  };
}

export async function findVolumeWarnings({ path }: Directory): Promise<string[]> {
  if (!(await isOnNoVolume(path))) return [];
  return [
    `${path} is on no volume, so the restored data disappears with this container: mount etcd's volume, and name its data directory with --data-dir`,
  ];
}

// Decides who owns the restored directories. On most hosts etcd runs as a dedicated user.

/** `id` and `getent` normally return immediately. The timeout is for directory services that hang. */
const LOOKUP_TIMEOUT_MS = 5_000;
const MAX_ID = 2 ** 32 - 2;

/** @param text `USER` or `USER:GROUP`, names or numbers, as chown accepts them */
export async function parseOwner(text: string, signal: AbortSignal): Promise<Owner> {
  const [user = '', group = ''] = text.split(':');
  const uid = await lookUpId(user, ['id', '-u', '--', user], signal);
  // Omit `--`, which Alpine's getent treats as a name.
  if (group !== '') return { uid, gid: await lookUpId(group, ['getent', 'group', group], signal) };
  const gid = await lookUpId('', ['id', '-g', '--', user], signal).catch((error: unknown) => {
    // A numeric user may be unknown on this host. Containers use the same number for the group.
    if (/^\d+$/.test(user)) return uid;
    throw error;
  });
  return { uid, gid };
}

async function lookUpId(name: string, [binary, ...args]: readonly [string, ...string[]], signal: AbortSignal): Promise<number> {
  if (/^\d{1,10}$/.test(name) && Number(name) <= MAX_ID) return Number(name);
  const { code, stdout } = await runBinary(binary, args, { timeoutMs: LOOKUP_TIMEOUT_MS, signal });
  const found = /^(?:[^:\n]*:[^:\n]*:)?(\d+)/.exec(stdout)?.[1];
  if (code === 0 && found !== undefined) return Number(found);
  const kind = binary === 'getent' ? 'group' : 'user';
  throw usageError(`--owner: this host has no ${kind} ${JSON.stringify(args.at(-1))}`, 'give USER, USER:GROUP, or their numbers');
}

/**
 * A new directory gets the owner of the directory that it replaces, or else of its parent. That need not be etcd's user
 * if it is root, or if others may write to the directory, as in a container's volume. Then the owner of the old data counts.
 * @param etcdUser counts if the directory has no old data
 */
export async function resolveOwner({ template, buildDirectory }: Directory, wanted: Owner | undefined, etcdUser?: Owner): Promise<Owner> {
  if (wanted !== undefined) return wanted;
  // Other users keep ownership themselves, because a parent such as /tmp belongs to root.
  if (template === undefined && !isRoot()) return currentOwner();
  const stats = template?.stats ?? (await stat(buildDirectory));
  const directoryOwner = { uid: stats.uid, gid: stats.gid };
  if (stats.uid !== 0 && !isShared(stats)) return directoryOwner;

  const dataOwner = template && (await findDataOwner(template.path));
  if (dataOwner !== undefined && dataOwner.uid !== 0) return dataOwner;
  if (!isRoot()) return currentOwner();
  return etcdUser ?? directoryOwner;
}

function isShared({ mode }: Stats): boolean {
  return (mode & (constants.S_IWGRP | constants.S_IWOTH)) !== 0;
}

/** Says why etcd may be unable to use a restored directory. Call it before the old data is moved. */
export async function findOwnerWarnings(
  directory: Directory,
  { owner: wanted, etcdUser }: Pick<BuildRequest, 'owner' | 'etcdUser'>,
): Promise<string[]> {
  const { path, built, existing } = directory;
  const { uid, gid } = await resolveOwner(directory, wanted, etcdUser);
  const isUserKnown = (wanted ?? etcdUser ?? (await findDataOwner(path))) !== undefined;
  // A container cannot see the user of etcd's container, and a new volume does not show it.
  if (isStandaloneContainer() && !isUserKnown)
    return [
      `only UID ${uid} and root may read the restored data. If etcd runs as another user, such as 1001 in Bitnami's image, repeat the restore with --owner UID --replace before you start it`,
    ];
  if (existing === undefined || !isRoot()) return [];

  // A mount point keeps its owner, and etcd checks at its start that it may write there.
  const isLockedOut = built === 'inside' && uid !== 0 && uid !== existing.uid && !isShared(existing);
  if (isLockedOut)
    return [`etcd's user (${uid}) may not write to ${path}: before you start etcd, run \`${command('chown', `${uid}:${gid}`, path)}\``];

  // Many hosts give each user a group, so only root's directories are shared through their group.
  const isOpen = existing.uid === 0 ? isShared(existing) : (existing.mode & constants.S_IWOTH) !== 0;
  if (!isOpen || isUserKnown) return [];
  return [
    `other users may write to ${path}, but only user ${uid} may read the restored data. If etcd runs as another user, as in many containers, run \`chown -R USER ${quote(path)}\` before you start it`,
  ];
}

export function checkOwner(path: string, owner: Owner): void {
  if (mayChownTo(owner)) return;
  const { uid, gid } = owner;
  throw refused(
    `${path} must belong to user ${uid} and group ${gid}, but the current user (${process.getuid?.()}) is not permitted to change file ownership`,
    rootContainerHint() ?? `run the restore as root, or as that user: sudo -u '#${uid}' etcd-warden restore ...`,
  );
}
