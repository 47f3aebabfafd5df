import { statfs } from 'node:fs/promises';

/**
 * Returns the bytes that this user may still write to a directory, or undefined if its file system has no size: ramfs,
 * tmpfs without a limit, and some FUSE and 9p file systems report all zeros although they have free space.
 * @throws the file system error
 */
export async function readFreeBytes(directory: string): Promise<number | undefined> {
  const { blocks, bavail, bsize } = await statfs(directory);
  return blocks === 0 ? undefined : bavail * bsize;
}
