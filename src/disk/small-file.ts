/** Reads and replaces small files outside the stores, such as those in the state directory. Root applies the link rule. */
import { randomBytes } from 'node:crypto';
import { chmod, constants, link, lstat, mkdir, open, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ignoreErrno } from '../util/errno.ts';
import { withHeldDirectory } from '../util/held-directory.ts';
import { isRoot, resolveTrusted, warnOfRefusedLink } from '../util/links.ts';
import { copyOwner, makeOwnedDirectory } from '../util/owner.ts';
import { Semaphore } from '../util/semaphore.ts';
import { syncDirectory } from './directories.ts';
import { withDiskTimeout } from './disk-timeout.ts';

/** The daemon continues without these files if their disk hangs. */
const IO_TIMEOUT_MS = 20_000;
/** Node has four pool threads for file I/O. A hung disk must not occupy all of them. */
const semaphore = new Semaphore(2);

/** Runs one call to the disk of a file outside the stores. */
export async function withIoSlot<T>(path: string, call: () => Promise<T>): Promise<T> {
  try {
    return await semaphore.run(() => withDiskTimeout(path, call, { timeoutMs: IO_TIMEOUT_MS }));
  } catch (error) {
    warnOfRefusedLink(error);
    throw error;
  }
}

export function readSmallFile(path: string): Promise<string> {
  return withIoSlot(path, async () => {
    if (!isRoot()) return readFile(path, 'utf8');
    const resolved = await resolveTrusted(path);
    return inItsDirectory(resolved.path, (held) => readFile(held, { encoding: 'utf8', flag: constants.O_RDONLY | constants.O_NOFOLLOW }));
  });
}

/** A missing file is no error. */
export async function removeSmallFile(path: string): Promise<void> {
  await withIoSlot(path, () => inItsDirectory(path, (held) => rm(held, { force: true })).catch(ignoreErrno('ENOENT')));
}

/** Gives the work a path to the file that stays in the file's directory. */
export function inItsDirectory<T>(path: string, work: (held: string) => Promise<T>): Promise<T> {
  return withHeldDirectory(dirname(path), (directory) => work(join(directory, basename(path))));
}

/**
 * Atomically replaces a file (0600), and creates its directory (0700). At any time the file has either the old or the
 * new content.
 * @param synced if false, the file may be empty after a power loss
 */
export async function replaceSmallFile(path: string, text: string, { synced }: { readonly synced: boolean }): Promise<void> {
  await withIoSlot(path, async () => {
    await makeOwnedDirectory(dirname(path));
    await inItsDirectory(path, (held) => replaceFile(held, text, { synced, mode: 0o600 }));
  });
}

/** Like {@link replaceSmallFile}, but in an existing directory, and without the link rule. */
export async function replaceFile(
  path: string,
  text: string,
  { synced, mode }: { readonly synced: boolean; readonly mode: number },
): Promise<void> {
  const write = async (temporary: string): Promise<void> => {
    await writeWithMode(temporary, text, mode);
    await copyOwner(dirname(path), temporary);
  };
  await writeAtomically(path, write, { synced });
}

// Writes a file outside the stores so that it has either its old or its new content, whenever the process ends.

export interface AtomicOptions {
  /** If false, the file may be empty or old after a power loss. */
  readonly synced?: boolean;
  /** Fail with EEXIST instead of replacing a file. */
  readonly exclusive?: boolean;
}

/** @param write creates a file or a symlink at the path that it gets */
export async function writeAtomically(
  path: string,
  write: (temporary: string) => Promise<unknown>,
  { synced = true, exclusive = false }: AtomicOptions = {},
): Promise<void> {
  // The name is hidden, because the kubelet would run any other file among its manifests.
  const temporary = join(dirname(path), `.${basename(path)}.${randomBytes(6).toString('hex')}.next`);
  try {
    await write(temporary);
    if (synced && (await lstat(temporary)).isFile()) {
      const file = await open(temporary);
      try {
        await file.sync();
      } finally {
        await file.close();
      }
    }
    await (exclusive ? link : rename)(temporary, path);
  } finally {
    await rm(temporary, { force: true }).catch(() => undefined); // The first error tells more.
  }
  if (synced) await syncDirectory(dirname(path));
}

/** Creates a file whose mode does not depend on the umask. */
export async function writeWithMode(path: string, content: string | Uint8Array, mode: number): Promise<void> {
  await writeFile(path, content, { flag: 'wx', mode });
  // Some file systems have no modes, and a private file needs no correction.
  if (mode !== 0o600) await chmod(path, mode);
}

/** Creates a directory that survives a power loss. Every user may enter the parents that it creates, whatever the umask. */
export async function makeDirectory(path: string, mode = 0o755): Promise<void> {
  if ((await lstat(path).catch(() => undefined)) !== undefined) return;
  await makeDirectory(dirname(path));
  await mkdir(path, { mode, recursive: true });
  await chmod(path, mode);
  await syncDirectory(dirname(path));
}
