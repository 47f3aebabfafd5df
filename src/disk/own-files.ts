/** Tracks the spools and other temporary files that this process writes. Each may be a copy of the database. */
import { type FileHandle, unlink } from 'node:fs/promises';
import { trackWrittenFile } from '../util/runtime/share-files.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { succeeds } from '../util/waiting.ts';
import { withDiskTimeout } from './disk-timeout.ts';

/** A disk that is busy with a sync still removes a file at once. */
const LAST_REMOVAL_TIMEOUT_MS = 2_000;

const remaining = new Set<string>();

export function trackTemporaryFile(path: string, handle: FileHandle): void {
  remaining.add(path);
  trackWrittenFile(handle);
}

/** Call this once the file has its final name. */
export function forgetTemporaryFile(path: string): void {
  remaining.delete(path);
}

/** Never rejects. If the disk fails, a sweep removes the file later. */
export async function removeTemporaryFile(path: string): Promise<void> {
  await succeeds(withDiskTimeout(path, () => unlink(path).finally(() => remaining.delete(path))));
}

/**
 * Removes the files on disks that this process has stopped waiting for, which may only be slow. Call it just before the
 * exit, because a hung disk keeps the threads of these calls. Never rejects.
 */
export async function removeRemainingFiles(): Promise<void> {
  if (remaining.size === 0) return;
  const removals = Array.from(remaining, (path) => unlink(path));
  remaining.clear();
  await succeeds(raceTimeout(LAST_REMOVAL_TIMEOUT_MS, undefined, () => Promise.allSettled(removals)));
}
