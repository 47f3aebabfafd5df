/**
 * Keeps root in a directory that it has checked, even if another user renames it or puts a link in its place. Node has no
 * `openat`, but a path below `/proc/PID/fd/N` does the same.
 */
import { constants, type FileHandle, lstat, open, readdir, readlink, realpath } from 'node:fs/promises';
import { join } from 'node:path';
import { refused } from '../errors.ts';
import { ignoreErrno } from './errno.ts';
import { isRoot, resolveTrusted } from './links.ts';

const OPEN_DIRECTORY = constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW;

export interface HeldDirectory {
  /** Leads to the directory until it is closed, also in a child process. Only append names to it: it may be a link itself. */
  readonly path: string;
  /** Puts the directory's own path into the text of an error. */
  readonly explain: (error: unknown) => unknown;
  readonly close: () => Promise<void>;
}

/**
 * Applies the link rule. A directory that no other user can replace is used by its name.
 * @throws WardenError `refused`, and the file system error
 */
export async function holdDirectory(directory: string): Promise<HeldDirectory> {
  const byName: HeldDirectory = { path: directory, explain: (error) => error, close: () => Promise.resolve() };
  if (!isRoot()) return byName;
  const resolved = await resolveTrusted(directory);
  if (!resolved.isChangeable || resolved.isThroughProc) return byName;

  const handle = await open(resolved.path, OPEN_DIRECTORY);
  const path = await findDescriptorPath(handle);
  const opened = path === undefined ? undefined : await readlink(path).catch(() => undefined);
  // A file system that ignores case may report another spelling.
  if (path !== undefined && opened?.toLowerCase() === resolved.path.toLowerCase())
    return { path, explain: (error) => renameIn(error, path, directory), close: () => handle.close() };
  await handle.close();
  if (path === undefined) return byName;
  throw refused(`${directory} was replaced while it was being opened`, 'stop the process that changes it, then rerun the command');
}

/**
 * Like `realpath`, but applies the link rule, and stays in a directory that this process holds.
 * @throws WardenError `refused`, and the file system error
 */
export async function readTrustedPath(path: string): Promise<string> {
  if (!isRoot()) return realpath(path);
  const resolved = await resolveTrusted(path);
  const isHeld = /^\/proc\/\d+\/fd\//u.test(resolved.path);
  return resolved.isThroughProc && !isHeld ? realpath(path) : resolved.path;
}

export async function withHeldDirectory<T>(directory: string, work: (held: string) => Promise<T>): Promise<T> {
  const held = await holdDirectory(directory);
  try {
    return await work(held.path);
  } catch (error) {
    throw held.explain(error);
  } finally {
    await held.close();
  }
}

/**
 * Visits everything in a tree, and then its root. It never descends into a link, not even into one that has just replaced
 * a directory. A missing path is skipped.
 * @param visit must not follow a link at the end of the path
 */
export async function visitTree(path: string, visit: (path: string, isDirectory: boolean) => Promise<unknown>): Promise<void> {
  const stats = await lstat(path).catch(ignoreErrno('ENOENT'));
  if (stats === undefined) return;
  const handle = stats.isDirectory() ? await open(path, OPEN_DIRECTORY).catch(ignoreErrno('ENOENT')) : undefined;
  if (handle !== undefined) {
    const held = (await findDescriptorPath(handle)) ?? path;
    try {
      for (const name of await readdir(held)) await visitTree(join(held, name), visit);
    } catch (error) {
      throw held === path ? error : renameIn(error, held, path);
    } finally {
      await handle.close();
    }
  }
  await visit(path, stats.isDirectory());
}

/** @returns undefined without /proc, as in a chroot */
async function findDescriptorPath({ fd }: FileHandle): Promise<string | undefined> {
  const own = await realpath('/proc/self').catch(() => undefined);
  return own === undefined ? undefined : `${own}/fd/${fd}`;
}

function renameIn(error: unknown, held: string, name: string): unknown {
  if (!(error instanceof Error)) return error;
  for (const field of ['message', 'hint', 'path']) {
    const text: unknown = Reflect.get(error, field);
    if (typeof text !== 'string') continue;
    // The lookahead tells descriptor 2 from descriptor 21.
    const renamed = text.replaceAll(new RegExp(`${held}(?!\\d)`, 'gu'), () => name);
    Reflect.set(error, field, renamed);
  }
  return error;
}
