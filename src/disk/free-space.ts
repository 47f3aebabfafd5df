import { statfs } from 'node:fs/promises';

export interface DiskSpace {
  readonly freeBytes: number;
  /** Used plus free bytes. As in the percentage of `df`, reserved blocks do not count. */
  readonly totalBytes: number;
}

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

/**
 * Returns the bytes that this user may still write at `path` or its nearest existing ancestor, or undefined if that
 * cannot be determined.
 */
export async function readNearestFreeBytes(path: string): Promise<number | undefined> {
  for (let at = path; ; at = at.slice(0, at.lastIndexOf('/')) || '/') {
    try {
      return await readFreeBytes(at);
    } catch {
      if (at === '/') return undefined;
    }
  }
}
