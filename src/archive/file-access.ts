/** Random access to local files, and the checks that every kind of random access shares. */
import { type FileHandle, open } from 'node:fs/promises';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { WardenError } from '../errors.ts';
import { closeOnDisk, withDiskTimeout } from '../disk/disk-timeout.ts';
import { diskError } from './disk-errors.ts';

export interface OpenFile extends RandomAccess {
  close(): Promise<void>;
}

/** @throws WardenError `disk-failed` when the path cannot be opened or is not a file */
export async function openFile(path: string): Promise<OpenFile> {
  const handle = await open(path, 'r').catch(async (error: unknown) => {
    throw await diskError(error, 'open', path, 0);
  });
  try {
    const stat = await handle.stat();
    if (!stat.isFile()) throw new WardenError('disk-failed', `cannot read ${path}: it is not a file`);
    return {
      size: stat.size,
      async read(offset, length, signal) {
        signal?.throwIfAborted();
        return await readFully(handle, path, offset, length);
      },
      close: () => closeOnDisk(path, handle),
    };
  } catch (error) {
    await handle.close();
    throw error;
  }
}

export async function withFile<Result>(path: string, work: (file: RandomAccess) => Promise<Result>): Promise<Result> {
  const file = await openFile(path);
  try {
    return await work(file);
  } finally {
    await file.close();
  }
}

/** Reads exactly `length` bytes; one system call may return fewer. */
export async function readFully(handle: Pick<FileHandle, 'read'>, path: string, offset: number, length: number): Promise<Buffer> {
  const buffer = Buffer.allocUnsafeSlow(length);
  for (let at = 0; at < length;) {
    const read = (): ReturnType<typeof handle.read> => handle.read(buffer, at, length - at, offset + at);
    const { bytesRead } = await withDiskTimeout(path, read).catch(async (error: unknown) => {
      throw await diskError(error, 'read', path, 0);
    });
    if (bytesRead === 0) throw outOfFile(path, offset + at, offset, length);
    at += bytesRead;
  }
  return buffer;
}

const BLOCK_BYTES = 2 ** 20;

/**
 * Yields a file in blocks.
 * @param isReadAhead reads the next block while the caller works on this one. The file must then return a new buffer for each read
 */
export async function* readBlocks(file: RandomAccess, signal: AbortSignal, isReadAhead = true): AsyncGenerator<Buffer> {
  const read = (at: number): Promise<Buffer> => file.read(at, Math.min(BLOCK_BYTES, file.size - at), signal);
  let next: Promise<Buffer> | undefined;
  for (let at = 0; at < file.size; at += BLOCK_BYTES) {
    signal.throwIfAborted();
    const block = await (next ?? read(at));
    next = isReadAhead && at + BLOCK_BYTES < file.size ? read(at + BLOCK_BYTES) : undefined;
    next?.catch(() => undefined); // awaited in the next iteration
    yield block;
  }
}

/** Calls `read` only for ranges that lie inside the file and are not empty. */
export function checkedAccess(name: string, size: number, read: RandomAccess['read']): RandomAccess {
  return {
    size,
    read(offset, length, signal) {
      if (offset < 0 || length < 0 || offset + length > size) return Promise.reject(outOfFile(name, size, offset, length));
      return length === 0 ? Promise.resolve(Buffer.alloc(0)) : read(offset, length, signal);
    },
  };
}

export function outOfFile(name: string, size: number, offset: number, length: number): WardenError {
  return new WardenError('verification-failed', `cannot read ${length} bytes at offset ${offset} of ${name}: it has only ${size} bytes`);
}
