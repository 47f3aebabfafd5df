/**
 * Lets the services run while the mount of one of several stores is away. systemd resolves each path of the sandbox
 * before a start, which fails or hangs with the mount. A path inside the mount would also keep the old mount after a
 * remount. So the sandbox opens the parent of the mount point, and a separate unit waits for the mount.
 */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Owner } from '../data-dir/owner.ts';
import { isWholeTmp } from '../platform/sandbox.ts';
import { LOCAL_TYPES } from '../store/local/identity.ts';
import { isWithin, type Mount } from '../util/mounts.ts';
import { isWholeHome } from './host-files.ts';
import { fileOf, word } from './units.ts';

export const MOUNTS_UNIT = 'etcd-warden-mounts.service';
const MOUNT_WAIT_SECONDS = 30;
/** No service starts without the file systems of these directories, so they are never away. */
const ESSENTIAL_DIRECTORIES = ['/usr', '/etc', '/run', '/dev/shm', '/tmp', '/var/tmp', '/var/lib/private'];
const MANUAL = 'docs/systemd-reference.md#stores-on-a-mount';

export interface StoreOpening {
  /** The directory that the sandbox opens for the store. */
  readonly directory: string;
  /** The mount points above the store that can be away, outermost first. */
  readonly mountPoints: readonly string[];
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
  const candidates = mountPoints.flatMap((mountPoint) => [dirname(mountPoint), mountPoint]);
  const directory = candidates.find((candidate) => openable.includes(candidate)) ?? path;
  // systemd touches a share whose mount point is the opened directory, or is above it.
  const touched = detachable.find((mount) => isWithin(directory, mount.path) && isShare(mount));
  return { directory, mountPoints, warning: touched && limitWarningOf(touched.path, directory) };
}

function isEssential({ path }: Mount): boolean {
  return ESSENTIAL_DIRECTORIES.some((directory) => isWithin(directory, path));
}

/** An automount has a second entry with the real type. */
function isShare({ type }: Mount): boolean {
  return !LOCAL_TYPES.has(type) && type !== 'autofs';
}

/** Returns the parents from which the service can reach the path, and which its sandbox need not hide. */
async function listOpenableParents(path: string, canEnter: (directory: string) => Promise<boolean>): Promise<string[]> {
  const parents: string[] = [];
  for (let parent = dirname(path); parent !== '/'; parent = dirname(parent)) {
    if (isWholeTmp(parent) || (await isWholeHome(parent)) || !(await canEnter(parent))) break;
    parents.push(parent);
  }
  return parents;
}

function limitWarningOf(mountPoint: string, directory: string): string {
  // Elsewhere, the sandbox has a bind mount, which follows neither an unmount nor a new mount.
  const followsMounts = directory === mountPoint && dirname(mountPoint) === '/';
  const restart = followsMounts ? '' : ', and the daemon needs a restart after each new mount';
  return `the services cannot start while ${mountPoint} hangs${restart}: mount it at a path such as /mnt/nas, and let the user etcd-warden enter each parent of the store (${MANUAL})`;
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
 */
export function mountsUnitOf(mountPoints: readonly string[]): string {
  const paths = mountPoints.map((path) => word(path).replaceAll('$', () => '$$'));
  // A unit has its own syntax for quoting, which differs from that of a shell.
  const start = ['timeout', MOUNT_WAIT_SECONDS, 'systemctl', 'start', ...paths];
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
    `ExecStart=-${start.join(' ')}`,
  ]);
}
