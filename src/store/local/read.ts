import { constants } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { missing, tooShort } from '../object-errors.ts';
import type { Range } from '../types.ts';
import { isErrno } from '../../util/errno.ts';
import { resolveObjectPath } from './directories.ts';

const BLOCK = 1 << 20;

/**
 * Each block is a new buffer. The next block is prefetched, because reads share the thread pool with decoders and queue
 * behind them.
 * @throws WardenError `object-missing`, `verification-failed`
 */
export async function* readBlocks(root: string, key: string, range: Range | undefined, signal: AbortSignal): AsyncGenerator<Buffer> {
  const handle = await openObject(root, key);
  let next: Promise<Buffer> | undefined;
  try {
    const { size } = await handle.stat();
    const end = range === undefined ? size : range.offset + range.length;
    if (end > size) throw tooShort(root, key, size, end);
    const readBlock = async (at: number): Promise<Buffer> => {
      const block = Buffer.allocUnsafeSlow(Math.min(BLOCK, end - at));
      const { bytesRead } = await handle.read(block, 0, block.length, at);
      if (bytesRead === 0) throw tooShort(root, key, at, end);
      return block.subarray(0, bytesRead);
    };
    let at = range?.offset ?? 0;
    if (at < end) next = readBlock(at);
    while (next !== undefined) {
      signal.throwIfAborted();
      const block = await next;
      at += block.length;
      next = at < end ? readBlock(at) : undefined;
      next?.catch(() => undefined); // awaited above
      yield block;
    }
  } finally {
    await next?.catch(() => undefined);
    await handle.close();
  }
}

async function openObject(root: string, key: string): Promise<FileHandle> {
  const path = await resolveObjectPath(root, key);
  let handle: FileHandle;
  try {
    handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  } catch (error) {
    if (isErrno(error, 'ENOENT')) throw missing(root, key, error);
    throw error;
  }
  try {
    if ((await handle.stat()).isFile()) return handle;
    throw missing(root, key);
  } catch (error) {
    await handle.close();
    throw error;
  }
}
