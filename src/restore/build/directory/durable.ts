/** Writes and syncs files, so that they survive a power loss. */
import { open, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { diskError } from '../../../archive/disk-errors.ts';
import { syncDirectory } from '../../../disk/directories.ts';
import { makePrivate } from '../../../store/local/network-share.ts';

/**
 * Writes a new file with mode 0600.
 * @param length pads the file with a hole up to this length
 */
export async function writeNew(path: string, bytes: Uint8Array, length = bytes.length): Promise<void> {
  try {
    const handle = await open(path, 'wx', 0o600);
    try {
      await makePrivate(handle);
      await handle.writeFile(bytes);
      if (length > bytes.length) await handle.truncate(length);
      await handle.sync();
    } finally {
      await handle.close();
    }
  } catch (error) {
    throw await diskError(error, 'write', path, bytes.length);
  }
}

export async function syncTree(directory: string): Promise<void> {
  try {
    for (const entry of await readdir(directory, { withFileTypes: true })) {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) await syncTree(path);
      else if (!entry.isSocket()) {
        const handle = await open(path, 'r');
        try {
          await handle.sync();
        } finally {
          await handle.close();
        }
      }
    }
    await syncDirectory(directory);
  } catch (error) {
    throw await diskError(error, 'sync', directory, 0);
  }
}
