/**
 * Determines whether a directory is on the disk that an etcd on this host writes to. Large writes there slow down
 * etcd's WAL fsync, which has caused leader elections. ionice does not help, because it does not apply to fsync.
 */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { DataPaths } from '../data-dir/data-dir.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { deviceOf, isShare, mountOf, readMounts } from '../util/mounts.ts';
import { tracePath } from '../util/path-trace.ts';
import { abortAfter } from '../util/timeouts.ts';
import { matchInstances, type WantedCluster } from './instances/match.ts';
import type { Launch } from './instances/types.ts';
import { findDiskPaths, observeInstances } from './record/observe.ts';

const DETECTION_TIMEOUT_MS = 30_000;

/** A data directory of the cluster on this host. */
export interface LocalDataDir {
  /** The path on the host, or else the one in etcd's container. */
  readonly path: string;
  readonly readAt: DataPaths;
  readonly launch?: Launch;
}

/**
 * @param configured the configured data directory
 * @param root replaces `/` in tests
 */
export async function findLocalDataDirs(configured: string | undefined, wanted: WantedCluster, root?: string): Promise<LocalDataDir[]> {
  if (configured !== undefined) return [{ path: configured, readAt: { dataDir: configured, walDir: undefined } }];
  const signal = abortAfter(DETECTION_TIMEOUT_MS);
  const matches = await observeInstances(signal, root)
    .then((instances) => matchInstances(instances, wanted, signal, root))
    .catch(() => []);
  return matches.flatMap(({ instance: { effective: launch }, isForeign }) => {
    const { readAt, dataDir: path = launch.inside?.dataDir } = launch;
    return isForeign || readAt === undefined || path === undefined ? [] : [{ path, readAt, launch }];
  });
}

export async function findSharedDeviceWarning(
  directory: string,
  dataDirs: readonly LocalDataDir[],
  maxRate = 0,
): Promise<string | undefined> {
  const dataDir = await findOnSameDevice(directory, dataDirs);
  return dataDir === undefined
    ? undefined
    : `${directory} is on the same device as etcd's data directory ${dataDir}: writing backups there can delay etcd's own fsync. Use another disk${maxRate > 0 ? '' : ', or limit the speed with --max-rate (backup.maxRate in the configuration)'}`;
}

/** @returns the data directory of an etcd on the same device as `directory` */
export async function findDataDirOnSameDevice(
  directory: string,
  configured: string | undefined,
  wanted: WantedCluster,
  root?: string,
): Promise<string | undefined> {
  return findOnSameDevice(directory, await findLocalDataDirs(configured, wanted, root));
}

async function findOnSameDevice(directory: string, dataDirs: readonly LocalDataDir[]): Promise<string | undefined> {
  const device = await withDiskTimeout(directory, () => readDevice(directory)).catch(() => undefined);
  if (device === undefined) return undefined;
  for (const { path, readAt, launch } of dataDirs) {
    const { database } = await findDiskPaths(readAt, launch);
    if (database !== undefined && (await readDevice(database)) === device) return path;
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
