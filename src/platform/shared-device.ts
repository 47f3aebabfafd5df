/**
 * Determines whether a directory is on the disk that an etcd on this host writes to. Large writes there slow down
 * etcd's WAL fsync, which has caused leader elections. ionice does not help, because it does not apply to fsync.
 */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { deviceOf, isShare, mountOf, readMounts } from '../util/mounts.ts';
import { tracePath } from '../util/path-trace.ts';
import { abortAfter } from '../util/timeouts.ts';
import { matchInstances, type WantedCluster } from './instances/match.ts';
import { type DiskPaths, findDiskPaths, observeInstances } from './record/observe.ts';

const DETECTION_TIMEOUT_MS = 30_000;

export async function findSharedDeviceWarning(
  directory: string,
  configured: string | undefined,
  wanted: WantedCluster,
  maxRate = 0,
): Promise<string | undefined> {
  const dataDir = await findDataDirOnSameDevice(directory, configured, wanted);
  return dataDir === undefined
    ? undefined
    : `${directory} is on the same device as etcd's data directory ${dataDir}: writing backups there can delay etcd's own fsync. Use another disk${maxRate > 0 ? '' : ', or limit the speed with --max-rate (backup.maxRate in the configuration)'}`;
}

/**
 * @param configured the configured data directory
 * @param root replaces `/` in tests
 * @returns the data directory of an etcd on the same device as `directory`
 */
export async function findDataDirOnSameDevice(
  directory: string,
  configured: string | undefined,
  wanted: WantedCluster,
  root?: string,
): Promise<string | undefined> {
  const device = await withDiskTimeout(directory, () => readDevice(directory)).catch(() => undefined);
  if (device === undefined) return undefined;
  const isShared = async ({ database }: DiskPaths): Promise<boolean> => database !== undefined && (await readDevice(database)) === device;
  if (configured !== undefined)
    return (await isShared(await findDiskPaths({ dataDir: configured, walDir: undefined }))) ? configured : undefined;
  const signal = abortAfter(DETECTION_TIMEOUT_MS);
  const matches = await observeInstances(signal, root)
    .then((instances) => matchInstances(instances, wanted, signal, root))
    .catch(() => []);
  for (const { instance, isForeign } of matches) {
    const { readAt, dataDir, inside } = instance.effective;
    if (isForeign || readAt === undefined) continue;
    if (await isShared(await findDiskPaths(readAt, instance.effective))) return dataDir ?? inside?.dataDir;
  }
  return undefined;
}

/**
 * Uses the nearest existing ancestor, because the store directory may not have been created yet. A share may hang, so
 * its device comes from the mount table.
 */
async function readDevice(path: string): Promise<string | undefined> {
  const mounts = await readMounts();
  const { resolved } = await tracePath(path, mounts);
  const mount = mountOf(resolved, mounts);
  if (isShare(mount)) return mount?.device;
  for (let at = resolved; ; at = dirname(at)) {
    try {
      return deviceOf((await stat(at)).dev);
    } catch {
      if (at === dirname(at)) return undefined;
    }
  }
}
