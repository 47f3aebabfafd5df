/**
 * Determines whether a directory is on the disk that an etcd on this host writes to. Large writes there slow down
 * etcd's WAL fsync, which has caused leader elections. ionice does not help, because it does not apply to fsync.
 */
import { stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { findDataDirsInUse, type WantedEtcd } from './data-dirs-in-use.ts';

export async function findSharedDeviceWarning(
  directory: string,
  configured: string | undefined,
  wanted: WantedEtcd,
  maxRate = 0,
): Promise<string | undefined> {
  const dataDir = await findDataDirOnSameDevice(directory, configured, wanted);
  return dataDir === undefined
    ? undefined
    : `${directory} is on the same device as etcd's data directory ${dataDir}: writing backups there can delay etcd's own fsync. Use another disk${maxRate > 0 ? '' : ', or limit the speed with --max-rate (backup.maxRate in the configuration)'}`;
}

/**
 * @param configured the configured data directory
 * @param root replaces /proc in tests
 * @returns the data directory of an etcd on the same device as `directory`
 */
export async function findDataDirOnSameDevice(
  directory: string,
  configured: string | undefined,
  wanted: WantedEtcd,
  root?: string,
): Promise<string | undefined> {
  const device = await readDevice(directory);
  if (device === undefined) return undefined;
  for (const paths of configured === undefined ? await findDataDirsInUse(wanted, root) : [{ dataDir: configured, root: '/' }])
    if ((await readDevice(join(paths.root, paths.dataDir))) === device) return paths.dataDir;
  return undefined;
}

/** Uses the nearest existing ancestor, because the store directory may not have been created yet. */
async function readDevice(path: string): Promise<number | undefined> {
  for (let at = resolve(path); ; at = dirname(at)) {
    try {
      return (await stat(at)).dev;
    } catch {
      if (at === dirname(at)) return undefined;
    }
  }
}
