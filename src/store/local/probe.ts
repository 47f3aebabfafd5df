/** Probes whether a disk responds, in a separate process: see daemon/jobs/hung-disks.ts. */
import { constants } from 'node:fs';
import { open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { JobContext } from '../../context.ts';
import { temporaryName } from '../../disk/temporary-files.ts';
import { listTemporaryDirectories } from './temporary-directory.ts';

/**
 * Writes and syncs an empty file on each disk of the store, because reads may be served from the page cache while the
 * disk hangs. An error also counts as a response, for example for a directory that does not exist yet.
 */
export async function probeDisk(store: string, { progress }: Pick<JobContext, 'progress'>): Promise<void> {
  progress({ step: 'ask', subject: store });
  for (const directory of await listTemporaryDirectories(store).catch((): string[] => []))
    await writeEmpty(join(directory, temporaryName())).catch(() => {});
}

async function writeEmpty(path: string): Promise<void> {
  const file = await open(path, constants.O_WRONLY | constants.O_CREAT | constants.O_EXCL | constants.O_NOFOLLOW, 0o600);
  try {
    await file.sync();
  } finally {
    await file.close();
    await unlink(path);
  }
}
