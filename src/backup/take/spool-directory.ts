/** Chooses the spool directory for a running backup, and checks that its disk has enough free space. */
import { statePath } from '../../config/state-directory.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { chooseTemporaryDirectory } from '../../util/links.ts';
import { makeOwnedDirectory } from '../../util/owner.ts';
import { readFreeBytes, requireHeadroom } from '../../disk/free-space.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import type { Store } from '../../store/types.ts';

/**
 * Prefers the temporary directory of the first local store that works, which then publishes the spool by a hard link
 * instead of a copy.
 * @throws WardenError `refused` when the directory cannot be created, or the first store's error if every store has failed
 */
export async function prepareSpoolDirectory(
  stores: readonly Store[],
  { config, signal }: Pick<JobContext, 'config' | 'signal'>,
): Promise<string> {
  const failures: Error[] = [];
  for (const store of stores) {
    if (store.spoolDirectory === undefined) continue;
    try {
      await store.prepareSpoolDirectory?.({ signal });
      return store.spoolDirectory;
    } catch (error) {
      signal.throwIfAborted();
      failures.push(asError(error));
    }
  }
  const [firstFailure] = failures;
  if (firstFailure !== undefined && failures.length === stores.length) throw firstFailure;
  return prepareInStateDirectory(config.stateDir);
}

async function prepareInStateDirectory(stateDir: string): Promise<string> {
  const preferred = statePath(stateDir, 'spool');
  const directory = await withDiskTimeout(preferred, () => chooseTemporaryDirectory(preferred));
  try {
    await withDiskTimeout(directory, () => makeOwnedDirectory(directory));
  } catch (error) {
    if (error instanceof WardenError) throw error;
    throw new WardenError('refused', `cannot create the spool directory ${directory}: ${asError(error).message}`, {
      hint: 'choose a writable directory with stateDir, --state-dir or ETCD_WARDEN_STATE_DIR',
      cause: error,
    });
  }
  return directory;
}

/**
 * @param bytes a generous estimate, which must fit on the disk
 * @param likelyBytes what must fit above the headroom. Beyond that the real size decides, while the spool grows
 * @returns the bytes that stay free beside the spool
 * @throws WardenError `disk-full`, or `disk-failed` when the directory is gone
 */
export async function checkSpool(directory: string, bytes: number, likelyBytes = 0): Promise<number> {
  const free = await withDiskTimeout(directory, () => readFreeBytes(directory)).catch((error: unknown) => {
    throw new WardenError('disk-failed', `cannot use the spool directory ${directory}: ${asError(error).message}`, {
      hint: 'check whether the directory was removed or its disk unmounted',
      cause: error,
    });
  });
  await requireHeadroom(directory, 'work', likelyBytes);
  if (free === undefined || free >= bytes) return (free ?? Infinity) - bytes;
  throw new WardenError('disk-full', `the spool directory ${directory} has ${free} bytes free, but the backup needs about ${bytes}`, {
    hint: 'free up space, or put the spool on a larger disk with stateDir or a local store',
  });
}

/** Covers the seek table, age's overhead, the manifest and file system overhead. */
const MARGIN_BYTES = 4 * 2 ** 20;
/** The data may compress less well than last time. */
const RATIO_SLACK = 1.25;

/**
 * Estimates the stored size of a backup. Snapshots of one cluster compress similarly. Without an earlier backup, the
 * full size is assumed, because refusing the backup is better than filling the disk during it. The estimate never
 * exceeds the full size: where a plain snapshot fits, the backup is tried.
 * @param last the newest earlier backup
 */
export function neededBytes(
  plainBytes: number,
  last: Readonly<Record<'plain' | 'stored', { readonly bytes: number }>> | undefined,
): number {
  const ratio = last === undefined || last.plain.bytes === 0 ? 1 : (last.stored.bytes / last.plain.bytes) * RATIO_SLACK;
  return Math.min(plainBytes, Math.ceil(plainBytes * ratio) + MARGIN_BYTES);
}
