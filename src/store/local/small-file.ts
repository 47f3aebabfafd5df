/** Reads and replaces small files outside the stores, such as those in the state directory. */
import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { copyOwner, makeOwnedDirectory } from '../../util/owner.ts';
import { Semaphore } from '../semaphore.ts';
import { writeAtomically, writeWithMode } from './atomic-write.ts';
import { withDiskTimeout } from './disk-timeout.ts';

/** These files are caches. The daemon continues without them if their disk hangs. */
const IO_TIMEOUT_MS = 20_000;
/** Node has four pool threads for file I/O. A hung disk must not occupy all of them. */
const semaphore = new Semaphore(2);

/** Runs one call to the disk of a file outside the stores. */
export function withIoSlot<T>(path: string, call: () => Promise<T>): Promise<T> {
  return semaphore.run(() => withDiskTimeout(path, call, { timeoutMs: IO_TIMEOUT_MS }));
}

export function readSmallFile(path: string): Promise<string> {
  return withIoSlot(path, () => readFile(path, 'utf8'));
}

/**
 * Atomically replaces a file (0600), and creates its directory (0700). At any time the file has either the old or the
 * new content.
 * @param synced if false, the file may be empty after a power loss
 */
export async function replaceSmallFile(path: string, text: string, { synced }: { readonly synced: boolean }): Promise<void> {
  await withIoSlot(path, async () => {
    await makeOwnedDirectory(dirname(path));
    await replaceFile(path, text, { synced, mode: 0o600 });
  });
}

/** Like {@link replaceSmallFile}, but in an existing directory. */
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
