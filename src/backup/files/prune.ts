/**
 * Removes files from stores that hold no backups. On the other stores, `removeBackup` removes them
 * with their backup.
 */
import { newestFor } from '../../catalog/choice.ts';
import type { Clearance } from '../../catalog/removal/clearance.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { timeOfId } from '../../format/ids.ts';
import { clusterPrefix, parseKey } from '../../format/object-keys.ts';
import { withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { keptByRetention, omitsStores } from '../orphan-retention.ts';

/**
 * Files are kept as long as any store has any object of their backup, and until a newer backup is verified. Files that
 * an earlier run failed to remove are removed too, unless retention would keep a backup of their time, because that
 * backup may be in a store that is no longer configured.
 * @param clearance its catalog must cover all stores with backups of the cluster
 * @param removed backups that this run has removed from all stores
 */
export async function pruneFilesOnlyStores(
  stores: readonly Store[],
  clearance: Clearance,
  removed: ReadonlySet<string>,
  { config, signal, logger, now }: JobContext,
): Promise<void> {
  const { catalog } = clearance;
  const settings = config.clusters[catalog.cluster];
  const isOpen = (name: string): boolean => stores.some((store) => store.name === name);
  if (settings === undefined || omitsStores(stores, settings)) return;
  const filesOnlyStores = settings.backup.filesStores.filter((name) => !isOpen(name));
  if (filesOnlyStores.length === 0) return;
  const known = new Set(catalog.backups.map(({ id }) => id).filter((id) => !removed.has(id)));
  // These include manifests with a newer schema, and backups that are still being published.
  for (const { key } of [...catalog.anomalies, ...catalog.leftovers]) {
    const parsed = parseKey(key);
    if (parsed !== undefined && 'id' in parsed) known.add(parsed.id);
  }
  const verifiedMs = newestFor('restorable', catalog.backups, ({ id, doubt }) => known.has(id) && doubt === undefined)?.timeMs ?? 0;
  const nowMs = now().getTime();
  const sweepBeforeMs = nowMs - config.daemon.sweepAgeMs;
  const isWanted = keptByRetention(
    catalog,
    stores.map(({ name }) => name),
    settings.retention,
    nowMs,
  );
  const isObsolete = (id: string): boolean => {
    const timeMs = timeOfId(id)!;
    const hasNewerVerifiedBackup = timeMs < verifiedMs;
    if (known.has(id) || !hasNewerVerifiedBackup) return false;
    if (removed.has(id)) return true;
    return timeMs < sweepBeforeMs && !isWanted(id);
  };
  await withStores(config, filesOnlyStores, logger, async (opened) => {
    for (const store of opened) {
      try {
        const keys = (await Array.fromAsync(store.list(clusterPrefix(catalog.cluster), { signal }))).map(({ key }) => key);
        for (const key of keys) {
          const parsed = parseKey(key);
          if (parsed?.type !== 'files' || !clearance.coversBackup(parsed.id) || !isObsolete(parsed.id)) continue;
          const { outcome } = await store.delete(key, { signal });
          logger.info({ id: parsed.id, store: store.name, outcome }, 'removed the files of a backup that no longer exists');
        }
      } catch (error) {
        signal.throwIfAborted();
        logger.warn({ store: store.name, error: asError(error) }, 'failed to remove the files of removed backups');
      }
    }
  });
}
