/** Measures the disk of a member's data directory. */
import type { Stats } from 'node:fs';
import { readdir, readlink, realpath, stat } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { readFreeBytes } from '../disk/free-space.ts';
import { isErrno } from '../util/errno.ts';
import { deviceOf, type Mount, mountOf, readMounts } from '../util/mounts.ts';

// Finds a path through which this process can measure the disk of a directory that it may not reach. Debian keeps etcd's
// data below a directory with mode 0700, and the service's sandbox hides /home and /tmp.

/** Most file systems add one link for each subdirectory. The others report 1. */
const LINKS_WITHOUT_SUBDIRECTORIES = 2;
const MAX_LINKS = 40;
/** systemd mounts this over what a unit must not see. */
const INACCESSIBLE = /\/systemd\/inaccessible\//;

/** The nearest ancestor that this process can reach. */
interface Ancestor {
  readonly path: string;
  readonly stats: Stats;
  /** The wanted path, with the links of the ancestor resolved. */
  readonly wanted: string;
}

/**
 * The mount table names the disk, so a mount below a closed directory is not mistaken for that directory's disk.
 * @param hostMounts the mount table outside the sandbox. Without it, what the sandbox hides has no disk
 * @returns the directory itself, or another path on its file system. Undefined if the directory is missing, or if no
 *   such path can be reached. Never rejects, but blocks while the disk hangs
 */
export async function findDiskPath(directory: string, hostMounts: readonly Mount[] = []): Promise<string | undefined> {
  let isDenied: boolean;
  try {
    await stat(directory);
    return directory;
  } catch (error) {
    isDenied = isErrno(error, 'EACCES');
  }
  const [ancestor, ownMounts] = await Promise.all([findAncestor(directory), readMounts()]);
  if (ancestor === undefined) return undefined;
  const isHidden = isSandboxMount(mountOf(ancestor.path, ownMounts), hostMounts);
  if (!isHidden && !isDenied) return undefined;
  // Without a subdirectory, the path continues with a symbolic link, which can lead to any disk.
  if (!isHidden && ancestor.stats.nlink === LINKS_WITHOUT_SUBDIRECTORIES) return undefined;

  const mount = mountOf(ancestor.wanted, isHidden ? hostMounts : ownMounts);
  if (mount === undefined) return undefined;
  // The ancestor comes first, because it shows a project quota.
  for (const path of [ancestor.path, ...ownMounts.map((each) => each.path)]) {
    if (mountOf(path, ownMounts)?.device === mount.device && (await leadsTo(path, mount))) return path;
  }
  return undefined;
}

/** Like {@link findDiskPath}, for a part of a data directory that can be a mount of its own, or may not exist yet. */
export async function findDiskPathIn(dataDir: string, part: string): Promise<string | undefined> {
  const path = join(dataDir, part);
  const isMissing = await stat(path).then(
    () => false,
    (error: unknown) => isErrno(error, 'ENOENT'),
  );
  return findDiskPath(isMissing ? dataDir : path);
}

/** Whether the sandbox has replaced a directory above the path, so that the path only seems to be missing. */
export async function isHiddenBySandbox(path: string, hostMounts: readonly Mount[]): Promise<boolean> {
  const ancestor = await findAncestor(path);
  if (ancestor === undefined || ancestor.path === ancestor.wanted) return false;
  return isSandboxMount(mountOf(ancestor.path, await readMounts()), hostMounts);
}

/** A sandbox also mounts directories onto themselves, to make them read-only. Those hide nothing. */
export function isSandboxMount(own: Mount | undefined, hostMounts: readonly Mount[]): boolean {
  if (own === undefined) return false;
  const ofHost = mountOf(own.path, hostMounts);
  if (ofHost === undefined) return INACCESSIBLE.test(own.source);
  return own.device !== ofHost.device || own.source !== join(ofHost.source, relative(ofHost.path, own.path));
}

async function findAncestor(wanted: string, linksLeft = MAX_LINKS): Promise<Ancestor | undefined> {
  for (let at = wanted; ; at = dirname(at)) {
    try {
      const path = await realpath(at);
      return { path, stats: await stat(path), wanted: join(path, relative(at, wanted)) };
    } catch {
      if (at === dirname(at) || linksLeft === 0) return undefined;
    }
    // A link can be readable although its target is not.
    const target = await readlink(at).catch(() => undefined);
    if (target === undefined) continue;
    const parent = await realpath(dirname(at)).catch(() => dirname(at));
    return findAncestor(resolve(parent, target, relative(at, wanted)), linksLeft - 1);
  }
}

/** The mount table also lists mounts that a later one covers. On btrfs, each subvolume reports a device of its own. */
async function leadsTo(path: string, { device, type }: Mount): Promise<boolean> {
  const stats = await stat(path).catch(() => undefined);
  return stats !== undefined && (type === 'btrfs' || deviceOf(stats.dev) === device);
}

// Measures the space that a defragmentation can use on a member's disk.

export interface DiskRoom {
  readonly freeBytes: number;
  /** The names of the copies that defragmentations have left in `member/snap`. */
  readonly copies: readonly string[];
}

const TIMEOUT_MS = 2_000;
const MAX_COPIES = 8;

/**
 * @param findPath returns a path on the disk of the database
 * @returns undefined if the disk cannot be read, or has no size
 */
export function readDiskRoom(
  dataDir: string,
  findPath = (): Promise<string | undefined> => findDiskPathIn(dataDir, 'member/snap'),
): Promise<DiskRoom | undefined> {
  const snap = join(dataDir, 'member/snap');
  const read = async (): Promise<DiskRoom | undefined> => {
    const path = await findPath();
    const freeBytes = path === undefined ? undefined : await readFreeBytes(path);
    const names = await readdir(snap).catch(() => []);
    return freeBytes === undefined ? undefined : { freeBytes, copies: names.filter(isCopyName).slice(0, MAX_COPIES) };
  };
  return withDiskTimeout(dataDir, read, { timeoutMs: TIMEOUT_MS }).catch(() => undefined);
}

/** Validates the report of another pod. */
export function parseDiskRoom(value: unknown): DiskRoom | undefined {
  const { freeBytes, copies } = Object(value) as Record<string, unknown>;
  return typeof freeBytes === 'number' && Array.isArray(copies) ? { freeBytes, copies: copies.filter(isCopyName) } : undefined;
}

function isCopyName(name: unknown): name is string {
  return typeof name === 'string' && /^db\.tmp(?:\.\w+)?$/.test(name);
}
