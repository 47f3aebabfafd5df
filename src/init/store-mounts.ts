/** Chooses what to mount into the service: its stores, and host files in the directories that its sandbox hides. */
import { lstat, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { selectFiles } from '../backup/files/selection.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { Owner } from '../data-dir/files.ts';
import { readText } from '../platform/instances/files.ts';
import { isHiddenFromService, isInHome, isWholeTmp } from '../platform/sandbox.ts';
import { showUnits } from '../platform/start/tools.ts';
import { maximum } from '../util/values.ts';
import { isShare, isWithin, type Mount } from '../util/mounts.ts';
import { parseDuration } from '../util/units.ts';
import { resolveLinks } from './directories.ts';
import { exists } from './files.ts';
import { fileOf, word } from './units.ts';

// Lets the services run while the mount of one of several stores is away. systemd resolves each path of the sandbox
// before a start, which fails or hangs with the mount. A path inside the mount would also keep the old mount after a
// remount. So the sandbox opens the parent of the mount point, and a separate unit waits for the mount.

export const MOUNTS_UNIT = 'etcd-warden-mounts.service';
const MOUNT_WAIT_SECONDS = 30;
/** The default of systemd. It also replaces a timeout of `infinity`, which would cost the other stores their backups. */
const DEFAULT_MOUNT_TIMEOUT_SECONDS = 90;
/** No service starts without the file systems of these directories, so they are never away. */
const ESSENTIAL_DIRECTORIES = ['/usr', '/etc', '/run', '/dev/shm', '/tmp', '/var/tmp', '/var/lib/private'];
const MANUAL = 'docs/reference/systemd.md#stores-on-a-mount';

export interface StoreOpening {
  /** The directory that the sandbox opens for the store. */
  readonly directory: string;
  /** The mount points above the store that can be away, outermost first. */
  readonly mountPoints: readonly string[];
  /** The sandbox keeps what is mounted at the start of a service. It follows neither an unmount nor a new mount. */
  readonly isBound: boolean;
  readonly warning: string | undefined;
}

/**
 * @param path a directory without symbolic links
 * @param canEnter whether the service may pass through a directory
 */
export async function chooseOpening(
  path: string,
  mounts: readonly Mount[],
  canEnter: (directory: string) => Promise<boolean>,
): Promise<StoreOpening> {
  const detachable = mounts.filter((mount) => isWithin(path, mount.path) && !isEssential(mount));
  const mountPoints = [...new Set(detachable.map((mount) => mount.path))].toSorted();
  const openable = await listOpenableParents(path, canEnter);
  // A bind mount would show all other files of the parent, which are closed to the service outside its sandbox.
  const isPrivate = async (directory: string): Promise<boolean> =>
    isInHome(directory) || (await Promise.all(parentsOf(directory).map(canEnter))).includes(false);
  const candidates: string[] = [];
  for (const candidate of mountPoints.flatMap((mountPoint) => [dirname(mountPoint), mountPoint])) {
    if (candidate === mountPoints.at(-1) || !(await isPrivate(candidate))) candidates.push(candidate);
  }
  const directory = candidates.find((candidate) => openable.includes(candidate)) ?? path;

  // systemd touches a mount whose mount point is the opened directory, or is above it.
  const touched = detachable.filter((mount) => isWithin(directory, mount.path));
  const bound = touched.find((mount) => mount.path !== directory || dirname(directory) !== '/');
  // An automount has a second entry with the real type.
  const share = touched.find((mount) => mount.type !== 'autofs' && isShare(mount));
  return { directory, mountPoints, isBound: bound !== undefined, warning: limitWarningOf(share, bound) };
}

/** Returns the parents below `/`, innermost first. */
function parentsOf(path: string): string[] {
  const parent = dirname(path);
  return parent === '/' ? [] : [parent, ...parentsOf(parent)];
}

function isEssential({ path }: Mount): boolean {
  return ESSENTIAL_DIRECTORIES.some((directory) => isWithin(directory, path));
}

/** Returns the parents from which the service can reach the path, and which its sandbox need not hide. */
async function listOpenableParents(path: string, canEnter: (directory: string) => Promise<boolean>): Promise<string[]> {
  const parents: string[] = [];
  for (const parent of parentsOf(path)) {
    if (isWholeTmp(parent) || (await isWholeHome(parent)) || !(await canEnter(parent))) break;
    parents.push(parent);
  }
  return parents;
}

function limitWarningOf(share: Mount | undefined, bound: Mount | undefined): string | undefined {
  const limits = [
    ...(share === undefined ? [] : [`the services cannot start while ${share.path} hangs`]),
    ...(bound === undefined ? [] : [`the daemon needs a restart whenever ${bound.path} is mounted after its start`]),
  ];
  if (limits.length === 0) return undefined;
  return `${limits.join(', and ')}: mount it at a path such as /mnt/backup/disk, and let every user enter each parent of the store (${MANUAL})`;
}

/** Returns how long systemd waits for the slowest of these mounts, in seconds. */
export async function readMountTimeout(mountPoints: readonly string[], signal: AbortSignal): Promise<number> {
  const units = await showUnits(mountPoints, signal);
  return mountTimeoutOf(units.flatMap((unit) => unit('TimeoutUSec')));
}

/** @param timeouts as systemd prints them, such as `1min 30s` */
export function mountTimeoutOf(timeouts: readonly string[]): number {
  const millis = timeouts.map((text) => parseDuration(text.replace('min', 'm').replaceAll(' ', '')) ?? 0);
  return maximum([DEFAULT_MOUNT_TIMEOUT_SECONDS, ...millis.map((ms) => Math.ceil(ms / 1000))]);
}

/**
 * A directory that does not exist yet will be open, and one that root cannot examine is tested later.
 * @param user undefined if the static user does not exist yet
 */
export async function canUserEnter(directory: string, user: Owner | undefined): Promise<boolean> {
  const stats = await stat(directory).catch(() => undefined);
  if (stats === undefined) return true;
  if (stats.uid === user?.uid) return (stats.mode & 0o100) !== 0;
  if (stats.gid === user?.gid) return (stats.mode & 0o010) !== 0;
  return (stats.mode & 0o001) !== 0;
}

/**
 * The services cannot be ordered after the mount units themselves: with the NFS option `bg`, such a unit waits for its
 * server without a limit. The mount continues after the timeout here.
 * @param boundSeconds the wait for the mounts of bound stores, which the daemon cannot use if they come later
 */
export function mountsUnitOf(openings: readonly Pick<StoreOpening, 'mountPoints' | 'isBound'>[], boundSeconds: number): string {
  const bound = new Set(openings.flatMap(({ mountPoints, isBound }) => (isBound ? mountPoints : [])));
  const others = new Set(openings.flatMap(({ mountPoints }) => mountPoints).filter((path) => !bound.has(path)));
  return fileOf([
    '[Unit]',
    'Description=etcd-warden, waits for the mounts of its stores',
    'Wants=network-online.target',
    'After=network-online.target',
    'StartLimitIntervalSec=0',
    '',
    '[Service]',
    'Type=oneshot',
    '# The services also start if a mount fails or takes longer.',
    ...startLineOf(others, MOUNT_WAIT_SECONDS),
    ...startLineOf(bound, boundSeconds),
  ]);
}

function startLineOf(mountPoints: ReadonlySet<string>, seconds: number): string[] {
  const paths = Array.from(mountPoints, (path) => word(path).replaceAll('$', () => '$$'));
  // A unit has its own syntax for quoting, which differs from that of a shell.
  const start = ['timeout', seconds, 'systemctl', 'start', ...paths];
  return paths.length === 0 ? [] : [`ExecStart=-${start.join(' ')}`];
}

/** The paths to mount, by the directory that holds them. Most directories are mounted themselves. */
type HostFileMounts = ReadonlyMap<string, readonly string[]>;

const USUAL_HOME = /^\/(root|(home|run\/user)(\/[^/]+)?)$/;

export async function listHostFiles({ backup, endpoints }: ClusterConfig, signal: AbortSignal): Promise<readonly string[]> {
  return backup.files.length === 0 ? [] : (await selectFiles(backup.files, endpoints, signal)).paths;
}

/**
 * A file is mounted with its directory, because a mount of the file would keep the old content after a rename. In a
 * personal directory that is not itself backed up, it is mounted alone. A symbolic link also needs its target.
 */
export async function listHostFileMounts(paths: readonly string[]): Promise<HostFileMounts> {
  const targets = await Promise.all(paths.map(resolveLinks));
  const hidden = [...new Set([...paths, ...targets])].filter(isHiddenFromService);
  const mounts = new Map<string, string[]>();
  for (const path of hidden) {
    const directory = await findMountFor(path);
    const isRequested = hidden.some((each) => isWithin(directory, each));
    const isMountedAlone = !isRequested && (await isPersonal(directory));
    mounts.set(directory, isMountedAlone ? [...(mounts.get(directory) ?? []), path] : [directory]);
  }
  return mounts;
}

/** Whether this is a home directory, or the parent of all. Users of a directory service have theirs in /home/DOMAIN. */
async function isWholeHome(directory: string): Promise<boolean> {
  if (!isInHome(directory)) return false;
  if (USUAL_HOME.test(directory) || (await exists(join(directory, '.ssh')))) return true;
  return ((await readText('/etc/passwd')) ?? '').includes(`:${directory}:`);
}

/** A home directory, or one such as its .ssh or .aws. */
async function isPersonal(directory: string): Promise<boolean> {
  return isWholeHome(basename(directory).startsWith('.') ? dirname(directory) : directory);
}

async function findMountFor(path: string): Promise<string> {
  const directory = await findDeepestDirectory(path);
  // The service writes to its own /tmp, which must not be replaced.
  return isWholeTmp(directory) ? resolveLinks(path) : directory;
}

/** Follows the path up to its first part that is a file, a symbolic link or missing. */
async function findDeepestDirectory(path: string): Promise<string> {
  let directory = '/';
  for (const name of path.split('/')) {
    const stats = await lstat(join(directory, name)).catch(() => undefined);
    if (stats?.isDirectory() !== true) break;
    directory = join(directory, name);
  }
  return directory;
}
