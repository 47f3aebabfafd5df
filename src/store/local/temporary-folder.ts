/**
 * Temporary files must be on the same disk as the object's directory, because they are published with a hard link,
 * which cannot cross disks. A separate disk may be mounted at the directory of a cluster.
 */
import { lstat, mkdir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { WardenError } from '../../errors.ts';
import { giveToOwnerOf } from '../../owner.ts';
import { TEMPORARY_FOLDER } from '../keys.ts';
import { isErrno } from './errors.ts';

/** The temporary directory inside a cluster directory. No object has this name. */
export const TEMPORARY_BESIDE = '.etcd-warden-tmp';

/**
 * Calls `write` with the temporary directory, and retries with the one next to the object if the first is on a
 * different disk. Two mounts of one disk have the same device number, so only a failed link reveals this.
 * @throws WardenError `refused` if a disk is mounted deeper in the tree
 */
export async function besideObject<Result>(root: string, key: string, write: (folder: string) => Promise<Result>): Promise<Result> {
  const cluster = join(root, key.split('/')[0]!);
  const [below, own] = await Promise.all([lstat(cluster).catch(() => undefined), lstat(root)]);
  const isApart = below?.isDirectory() === true && below.dev !== own.dev;
  try {
    return await write(isApart ? await makeIn(cluster) : join(root, TEMPORARY_FOLDER));
  } catch (error) {
    if (!isErrno(error, 'EXDEV')) throw error;
    if (!isApart && below?.isDirectory() === true) return besideOrRefuse(cluster, key, write);
    throw otherDisk(cluster, key, error);
  }
}

async function besideOrRefuse<Result>(cluster: string, key: string, write: (folder: string) => Promise<Result>): Promise<Result> {
  try {
    return await write(await makeIn(cluster));
  } catch (error) {
    throw isErrno(error, 'EXDEV') ? otherDisk(cluster, key, error) : error;
  }
}

function otherDisk(cluster: string, key: string, cause: unknown): WardenError {
  return new WardenError('refused', `the directory of ${key} is on a different disk than ${cluster}`, {
    hint: `mount the disk at ${cluster} or above it`,
    cause,
  });
}

async function makeIn(folder: string): Promise<string> {
  const temporary = join(folder, TEMPORARY_BESIDE);
  try {
    await mkdir(temporary, { mode: 0o700 });
    await giveToOwnerOf(folder, temporary);
  } catch (error) {
    if (!isErrno(error, 'EEXIST')) throw error;
  }
  return temporary;
}

/** Lists all directories that may hold temporary files. */
export async function temporaryFolders(root: string): Promise<string[]> {
  const entries = await readdir(root, { withFileTypes: true });
  const below = entries.filter((entry) => entry.isDirectory() && entry.name !== TEMPORARY_FOLDER);
  return [join(root, TEMPORARY_FOLDER), ...below.map(({ name }) => join(root, name, TEMPORARY_BESIDE))];
}
