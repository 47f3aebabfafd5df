/**
 * Temporary files must be on the same disk as the object's directory, because they are published with a hard link,
 * which cannot cross disks. A separate disk may be mounted at the directory of a cluster.
 */
import { lstat, mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { WardenError } from '../../errors.ts';
import { copyOwner } from '../../util/owner.ts';
import { TEMPORARY_DIRECTORY } from '../keys.ts';
import { isErrno } from '../../util/errno.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';

/** The temporary directory inside a cluster directory. No object has this name. */
export const CLUSTER_TEMPORARY_DIRECTORY = '.etcd-warden-tmp';

/**
 * Calls `write` with the temporary directory, and retries with the one next to the object if the first is on a
 * different disk. Two mounts of one disk have the same device number, so only a failed link reveals this.
 * @throws WardenError `refused` if a disk is mounted deeper in the tree
 */
export async function withTemporaryDirectory<Result>(
  root: string,
  key: string,
  write: (directory: string) => Promise<Result>,
): Promise<Result> {
  const cluster = join(root, key.split('/')[0]!);
  const [below, own] = await withDiskTimeout(root, async () => [await lstat(cluster).catch(() => undefined), await lstat(root)] as const);
  const isSeparateDisk = below?.isDirectory() === true && below.dev !== own.dev;
  try {
    return await write(isSeparateDisk ? await createTemporaryDirectory(cluster) : join(root, TEMPORARY_DIRECTORY));
  } catch (error) {
    if (!isErrno(error, 'EXDEV')) throw error;
    if (!isSeparateDisk && below?.isDirectory() === true) return writeInClusterDirectory(cluster, key, write);
    throw differentDiskError(cluster, key, error);
  }
}

async function writeInClusterDirectory<Result>(
  cluster: string,
  key: string,
  write: (directory: string) => Promise<Result>,
): Promise<Result> {
  try {
    return await write(await createTemporaryDirectory(cluster));
  } catch (error) {
    throw isErrno(error, 'EXDEV') ? differentDiskError(cluster, key, error) : error;
  }
}

function differentDiskError(cluster: string, key: string, cause: unknown): WardenError {
  return new WardenError('refused', `the directory of ${key} is on a different disk than ${cluster}`, {
    hint: `mount the disk at ${cluster} or above it`,
    cause,
  });
}

async function createTemporaryDirectory(directory: string): Promise<string> {
  const temporary = join(directory, CLUSTER_TEMPORARY_DIRECTORY);
  try {
    await withDiskTimeout(directory, async () => {
      await mkdir(temporary, { mode: 0o700 });
      await copyOwner(directory, temporary);
    });
  } catch (error) {
    if (!isErrno(error, 'EEXIST')) throw error;
  }
  return temporary;
}

/** Lists all directories that may hold temporary files. */
export async function listTemporaryDirectories(root: string): Promise<string[]> {
  const entries = await readdir(root, { withFileTypes: true });
  const below = entries.filter((entry) => entry.isDirectory() && entry.name !== TEMPORARY_DIRECTORY);
  return [join(root, TEMPORARY_DIRECTORY), ...below.map(({ name }) => join(root, name, CLUSTER_TEMPORARY_DIRECTORY))];
}
