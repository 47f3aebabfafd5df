import type { Stats } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { compareKeys, TEMPORARY_DIRECTORY } from '../keys.ts';
import type { ObjectInfo } from '../types.ts';
import { ignoreErrno, isErrno } from '../../util/errno.ts';
import type { NameReader } from './name-reader.ts';
import type { FileStat } from './stat-thread.ts';
import { CLUSTER_TEMPORARY_DIRECTORY } from './temporary-directory.ts';

export interface ListWindow {
  readonly prefix: string;
  /** Only keys after this key are listed. Empty means all keys. */
  readonly startAfter: string;
  /** Default: reads each directory entirely. */
  readonly readNames?: NameReader;
  readonly signal: AbortSignal;
}

/** From this many entries in a directory, a thread saves more time than its start takes. */
const MIN_ENTRIES_FOR_THREAD = 1_500;
/** A reader that stops within this many entries does not pay for the thread. */
const ENTRIES_BEFORE_THREAD = 50;
/** A batch counts as one call to the disk, and must not look like a hang on a slow network share. */
const BATCH_ENTRIES = 250;

/**
 * Yields objects in key order.
 * @param below `''`, or a directory with a trailing slash
 */
export async function* walk(root: string, window: ListWindow, below = ''): AsyncGenerator<ObjectInfo> {
  for await (const batch of walkInBatches(root, window, below)) yield* batch;
}

/** Like {@link walk}. Holds the entries of only one directory for each level in memory. */
export async function* walkInBatches(root: string, window: ListWindow, below = ''): AsyncGenerator<readonly ObjectInfo[]> {
  const directory = join(root, below);
  const names = await listNames(directory, below, window);
  const thread = names.length < MIN_ENTRIES_FOR_THREAD ? undefined : (await import('./stat-thread.ts')).createStatThread();
  let batch: ObjectInfo[] = [];
  // No user can set the change time. Unlike the modification time, it also shows a change of permissions.
  const add = (key: string, { 0: size, 1: modifiedMs, 2: changedMs }: FileStat): void => {
    if (isFileInWindow(key, window)) batch.push({ key, size, modified: new Date(modifiedMs), etag: changedMs });
  };
  try {
    for (let at = 0; at < names.length;) {
      window.signal.throwIfAborted();
      const isBatched = thread !== undefined && at >= ENTRIES_BEFORE_THREAD;
      const some = names.slice(at, (at += isBatched ? BATCH_ENTRIES : 1));
      const results = isBatched ? await thread.stat(directory, some) : [];
      for (let index = 0; index < some.length; index += 1) {
        const name = some[index]!;
        const key = below + name;
        const result = results[index] ?? null;
        if (result !== null && !('files' in result)) add(key, result);
        else if (result !== null) {
          for (const [file, stat] of result.files.sort(([a], [b]) => compareKeys(a, b)))
            if (file !== CLUSTER_TEMPORARY_DIRECTORY) add(`${key}/${file}`, stat);
        } else {
          if (batch.length > 0) yield batch;
          batch = [];
          window.signal.throwIfAborted();
          const stat = await statEntry(join(directory, name));
          if (stat?.isFile() === true) add(key, [stat.size, Math.round(stat.mtimeMs), Math.trunc(stat.ctimeMs)]);
          else if (stat?.isDirectory() === true && isDirectoryInWindow(`${key}/`, window)) yield* walkInBatches(root, window, `${key}/`);
        }
      }
      if (batch.length > 0) yield batch;
      batch = [];
    }
  } finally {
    thread?.close();
  }
}

function isFileInWindow(key: string, { prefix, startAfter }: ListWindow): boolean {
  return key.startsWith(prefix) && (startAfter === '' || compareKeys(key, startAfter) > 0);
}

/** @param key has a trailing slash */
function isDirectoryInWindow(key: string, { prefix, startAfter }: ListWindow): boolean {
  return (key.startsWith(prefix) || prefix.startsWith(key)) && (startAfter.startsWith(key) || compareKeys(key, startAfter) > 0);
}

/** Undefined when there is no file at this path. */
export async function statObject(path: string, key: string): Promise<ObjectInfo | undefined> {
  const stat = await statEntry(path);
  return stat?.isFile() === true ? { key, size: stat.size, modified: stat.mtime } : undefined;
}

async function statEntry(path: string): Promise<Stats | undefined> {
  return lstat(path).catch(ignoreErrno('ENOENT', 'ENOTDIR'));
}

/** Lists the names that may be in the window, in the order of their keys. Reading their types too would triple the memory. */
async function listNames(directory: string, below: string, window: ListWindow): Promise<string[]> {
  let all: string[];
  try {
    all = await (window.readNames?.(directory, window.prefix.slice(below.length)) ?? readdir(directory));
  } catch (error) {
    // Another process removed the directory, so it was empty.
    if (below !== '' && isErrno(error, 'ENOENT')) return [];
    throw error;
  }
  const isAllWanted = window.startAfter === '' && below.startsWith(window.prefix);
  const isWanted = (key: string): boolean => isFileInWindow(key, window) || isDirectoryInWindow(`${key}/`, window);
  const names = all
    .filter((name) => name !== CLUSTER_TEMPORARY_DIRECTORY && (below !== '' || name !== TEMPORARY_DIRECTORY))
    .filter((name) => isAllWanted || isWanted(below + name))
    .sort(compareKeys);
  // The keys in a directory continue with a slash, so `a/b` comes after `a.b`. That matters only if a name starts with another.
  const directories = new Set<string>();
  for (const name of names.filter((each, index) => names[index + 1]?.startsWith(each)))
    if ((await statEntry(join(directory, name)))?.isDirectory() === true) directories.add(name);
  const keyOf = (name: string): string => (directories.has(name) ? `${name}/` : name);
  return directories.size === 0 ? names : names.sort((a, b) => compareKeys(keyOf(a), keyOf(b)));
}
