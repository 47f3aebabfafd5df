/**
 * Resolves where the directories of one member go. A directory is built next to its final path and then renamed. A
 * rename cannot replace a mount point, so there the new `member` directory is built and renamed inside the mount point.
 * The same is done if the directory contains backups or other files that must stay.
 */
import type { Stats } from 'node:fs';
import { lstat, readdir, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { asError, refused, WardenError } from '../../../errors.ts';
import { findWriteObstacle } from '../../../data-dir/files.ts';
import { isMovedAway } from '../../../data-dir/moved-away.ts';
import { isWithin, mountIn, readMounts, type Mount } from '../../../util/mounts.ts';
import { findStayingNames, type NeededPath } from '../../../data-dir/other-files.ts';
import { readTrustedPath } from '../../../util/held-directory.ts';
import { refuseUntrustedLinks } from '../../../util/links.ts';
import { command } from '../../../util/quote.ts';
import { RECORD_SUFFIX } from '../../../platform/attempts/records.ts';
import type { BuildTarget } from '../types.ts';
import { isErrno } from '../../../util/errno.ts';
import { isOnNoVolume, isStandaloneContainer, rootContainerHint } from '../../../util/container.ts';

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
  return join(
    await readTrustedPath(parent).catch((error: unknown) => {
      if (error instanceof WardenError) throw error;
      throw refused(
        `cannot access the parent directory ${parent} of the ${kind} ${path}: ${asError(error).message}`,
        command('mkdir', '-p', parent),
      );
    }),
    basename(path),
  );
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
