/** Prepares the stores and the spool that a snapshot is written to. */
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { Candidate } from '../../etcd/types.ts';
import { dataKey } from '../../format/object-keys.ts';
import { maximum } from '../../util/values.ts';
import { storesText } from '../../util/names.ts';
import type { SnapshotTarget } from './snapshot/member-snapshot.ts';
import { checkSpool, neededBytes } from './stores/spool-directory.ts';
import type { SnapshotRun } from './backup-run.ts';
import { wantsKeyIndex } from './build-index.ts';
import type { StoreSpace } from './space.ts';
import { findThrottledStores } from './stores/upload-forecast.ts';

/** @throws WardenError if no store can accept the largest database of the candidates, or the spool cannot */
export async function prepareTarget(
  run: SnapshotRun,
  id: string,
  candidates: readonly Candidate[],
  space: StoreSpace,
): Promise<SnapshotTarget> {
  const { cluster, destinations, assignment } = run;
  const { config, progress } = run.context;
  const { recipients } = cluster.encryption;
  const isEncrypted = recipients.length > 0;
  const storedBytesOf = (plainBytes: number): number => neededBytes(plainBytes, assignment.parent?.manifest);
  const largestDatabase = maximum([0, ...candidates.map(({ status }) => status.dbSize)]);
  const expectedBytes = storedBytesOf(largestDatabase);

  progress({ step: 'choose', message: `checking ${storesText(destinations.responsive)}` });
  await space.checkStores(expectedBytes);
  progress({ step: 'choose', message: 'preparing the snapshot' });
  // Only the daemon sets a deadline, and it copies the backup to slow stores later.
  if (run.deadlineMs !== undefined) {
    const throttled = findThrottledStores(run, largestDatabase, run.deadlineMs);
    destinations.dropSlow(run.request.slowStores, throttled);
  }
  const stores = destinations.ready;
  const notes = stores.flatMap(({ remarks }) => remarks ?? []);
  for (const { code, message } of notes) run.warn(code, message);

  const spoolDirectory = await destinations.prepareSpool(run.context);
  const spareBytes = await space.checkSpool(spoolDirectory, expectedBytes);
  return {
    access: run.access,
    key: dataKey(cluster.name, id, isEncrypted ? 'age' : 'none'),
    spoolDirectory,
    stores,
    recipients,
    indexScratch: wantsKeyIndex(run) ? { directory: scratchDirectory(config), maxBytes: spareBytes } : undefined,
    maxRate: cluster.backup.maxRate,
    async requireSpace(plainBytes) {
      await checkSpool(spoolDirectory, storedBytesOf(plainBytes));
    },
    warn: run.warn,
  };
}
