import type { Dirent } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { compareKeys, TEMPORARY_DIRECTORY } from '../keys.ts';
import type { ObjectInfo } from '../types.ts';
import { isErrno } from './errors.ts';
import { CLUSTER_TEMPORARY_DIRECTORY } from './temporary-directory.ts';

export interface ListWindow {
  readonly prefix: string;
  /** Only keys after this key are listed. Empty means all keys. */
  readonly startAfter: string;
  readonly signal: AbortSignal;
}

/**
 * Yields objects in key order. Holds the entries of only one directory at a time in memory.
 * @param below `''`, or a directory with a trailing slash
 */
export async function* walk(root: string, window: ListWindow, below = ''): AsyncGenerator<ObjectInfo> {
  const { prefix, startAfter, signal } = window;
  for (const key of await listKeys(root, below)) {
    signal.throwIfAborted();
    if (key.endsWith('/')) {
      const mayMatch = key.startsWith(prefix) || prefix.startsWith(key);
      const mayFollow = startAfter.startsWith(key) || compareKeys(key, startAfter) > 0;
      if (mayMatch && mayFollow) yield* walk(root, window, key);
    } else if (key.startsWith(prefix) && compareKeys(key, startAfter) > 0) {
      const info = await statObject(join(root, key), key);
      if (info !== undefined) yield info;
    }
  }
}

/** Undefined when there is no file at this path. */
export async function statObject(path: string, key: string): Promise<ObjectInfo | undefined> {
  try {
    const stat = await lstat(path);
    return stat.isFile() ? { key, size: stat.size, modified: stat.mtime } : undefined;
  } catch (error) {
    if (isErrno(error, 'ENOENT') || isErrno(error, 'ENOTDIR')) return undefined;
    throw error;
  }
}

/** Lists the keys of files, and of directories with a trailing slash. */
async function listKeys(root: string, below: string): Promise<string[]> {
  let entries: Dirent[];
  try {
    entries = await readdir(join(root, below), { withFileTypes: true });
  } catch (error) {
    // Another process removed the directory, so it was empty.
    if (below !== '' && isErrno(error, 'ENOENT')) return [];
    throw error;
  }
  return entries
    .filter(
      (entry) =>
        (entry.isFile() || entry.isDirectory()) &&
        entry.name !== CLUSTER_TEMPORARY_DIRECTORY &&
        !(below === '' && entry.name === TEMPORARY_DIRECTORY),
    )
    .map((entry) => below + entry.name + (entry.isDirectory() ? '/' : ''))
    .sort(compareKeys);
}
