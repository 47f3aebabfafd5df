/** Frees the space that killed runs hold, when a backup needs it before `daemon.sweepAge` has passed. */
import { drillDirectory } from '../../config/scratch-directory.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { sweepDrills } from '../../data-dir/drill-directory.ts';
import { withDiskTimeout } from '../../disk/disk-timeout.ts';
import { StoreFull } from '../../disk/free-space.ts';
import { readTemporaryBytes, sweepSpools } from '../../disk/temporary-files.ts';
import type { Store } from '../../store/types.ts';
import { pushAll } from '../../util/values.ts';
import { formatBytes, formatDuration } from '../../util/units.ts';

/** The process of another pod is not visible. A live one writes, or its disk calls time out, within this time. */
const IDLE_MS = 15 * 60_000;

/**
 * Also sweeps the spool and the drills of this host, which are often on the same disk.
 * @returns whether anything was removed
 */
export async function removeIdleLeftovers(
  store: Store | undefined,
  cluster: string,
  { config, logger, signal, now }: JobContext,
): Promise<boolean> {
  const options = { olderThanMs: Math.min(IDLE_MS, config.daemon.sweepAgeMs), now: now(), signal };
  const removed: string[] = [];
  try {
    const inStore = store?.kind === 'local' ? (await store.sweep(options)).removed : [];
    pushAll(
      removed,
      inStore.map(({ name }) => name),
    );
    const spools = await sweepSpools(config.stateDir, options);
    pushAll(
      removed,
      spools.removed.map(({ name }) => name),
    );
    pushAll(removed, await sweepDrills(drillDirectory(config, cluster), options));
  } catch (error) {
    signal.throwIfAborted();
    logger.warn({ error: asError(error) }, 'failed to remove leftovers of earlier runs');
  }
  for (const name of removed) logger.info({ name }, 'removed a leftover of an earlier run');
  return removed.length > 0;
}

/** Replaces the advice to keep fewer backups if temporary files hold the missing space. */
export async function blameTemporaryFiles({ spoolDirectory }: Store, full: StoreFull): Promise<StoreFull> {
  if (spoolDirectory === undefined || full.missingBytes === undefined) return full;
  const bytes = await withDiskTimeout(spoolDirectory, () => readTemporaryBytes(spoolDirectory)).catch(() => 0);
  if (bytes < full.missingBytes) return full;
  return new StoreFull(
    `temporary files of other runs hold ${formatBytes(bytes)} in ${spoolDirectory}, of which the backup needs ${formatBytes(full.missingBytes)}`,
    full.missingBytes,
    {
      hint: `a later backup removes them after ${formatDuration(IDLE_MS)} without a write; if those runs have ended, you can delete the files now`,
      cause: full,
    },
  );
}
