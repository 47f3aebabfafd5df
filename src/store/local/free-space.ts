import { statfs } from 'node:fs/promises';
import type { DiskSpace } from '../types.ts';

/**
 * Returns the bytes that this user may still write to a directory, or undefined if its file system has no size: ramfs,
 * tmpfs without a limit, and some FUSE and 9p file systems report all zeros although they have free space.
 * @throws the file system error
 */
export async function readFreeBytes(directory: string): Promise<number | undefined> {
  return (await readDiskSpace(directory))?.freeBytes;
}

export async function readDiskSpace(directory: string): Promise<DiskSpace | undefined> {
  const { blocks, bfree, bavail, bsize } = await statfs(directory);
  return blocks === 0 ? undefined : { freeBytes: bavail * bsize, totalBytes: (blocks - bfree + bavail) * bsize };
}
