/** Removes the leftovers of crashed runs once they are so old that their process cannot still be running. */
import { catalogCache, readTrustedCatalog } from '../../catalog/load.ts';
import { settingsOf } from '../../catalog/signing.ts';
import { emptyClearance } from '../../catalog/removal/clearance.ts';
import { sweepCluster } from '../../catalog/removal/sweep.ts';
import type { Catalog } from '../../catalog/types.ts';
import { drillDirectory } from '../../config/scratch-directory.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { sweepDrills } from '../../data-dir/drill-directory.ts';
import { sweepSpools } from '../../disk/temporary-files.ts';
import type { Store } from '../../store/types.ts';
import { keptByRetention, omitsStores } from '../orphan-retention.ts';
import { pushAll } from '../../util/values.ts';
import { askOwner } from './ask-owner.ts';
import { tidyRecord } from '../../runs/tidy.ts';

export interface SweepResult {
  readonly removed: readonly {
    readonly store: string;
    readonly what: 'object' | 'temporary-file' | 'multipart-upload' | 'drill';
    readonly name: string;
  }[];
  readonly failed: readonly { readonly store: string; readonly message: string }[];
}

/** Runs the daemon's `sweep` job, which also tidies the record of runs. */
export async function sweepStores(stores: readonly Store[], cluster: string, context: JobContext): Promise<SweepResult> {
  const { config, progress } = context;
  progress({ step: 'list', message: 'looking for leftovers of earlier runs' });
  const catalog = await readTrustedCatalog(stores, cluster, context, { cache: catalogCache(config) });
  const result = await sweepListed(stores, catalog, context);
  const working = stores.filter(({ name }) => !result.failed.some(({ store }) => store === name));
  await tidyRecord(working, cluster, context);
  return result;
}

/** Sweeps the stores, the spool directory in the state directory, and the drill directory. */
export async function sweepListed(stores: readonly Store[], catalog: Catalog, context: JobContext): Promise<SweepResult> {
  const { config, signal, logger } = context;
  const graceMs = config.daemon.sweepAgeMs;
  const now = context.now();
  const hasOldLeftovers = catalog.leftovers.some(({ modified }) => modified.getTime() < now.getTime() - graceMs);
  const clearance = hasOldLeftovers ? await askOwner(catalog, context) : emptyClearance(catalog);
  const settings = settingsOf(config, catalog.cluster);
  const rules = settings?.retention;
  const keepFiles = settings !== undefined && omitsStores(stores, settings);
  const removed: SweepResult['removed'][number][] = [];
  const failed: SweepResult['failed'][number][] = [];
  for (const store of stores) {
    const unreachable = catalog.unreachable.find((entry) => entry.store === store.name);
    // A second call to an unreachable store could take minutes, and the backup is waiting.
    if (unreachable !== undefined) failed.push({ store: store.name, message: unreachable.error.message });
    else {
      try {
        const isWanted = rules && keptByRetention(catalog, [store.name], rules, now.getTime());
        const swept = await sweepCluster(store, { clearance, stores, graceMs, now, signal, isWanted, keepFiles });
        for (const id of swept.restored) logger.info({ store: store.name, id }, 'republished a held backup whose removal was interrupted');
        pushAll(
          removed,
          swept.removed.map((name) => ({ store: store.name, what: 'object' as const, name })),
        );
        pushAll(
          removed,
          swept.store.removed.map((leftover) => ({ store: store.name, ...leftover })),
        );
      } catch (thrown) {
        signal.throwIfAborted();
        const error = asError(thrown);
        failed.push({ store: store.name, message: error.message });
        logger.warn({ store: store.name, error }, 'failed to sweep the store');
      }
    }
  }
  const options = { olderThanMs: graceMs, now, signal };
  const spools = await sweepSpools(config.stateDir, options);
  for (const swept of spools.removed) removed.push({ store: 'state', ...swept });
  // This also stops an etcd that a killed drill left running.
  for (const name of await sweepDrills(drillDirectory(config, catalog.cluster), options))
    removed.push({ store: 'state', what: 'drill', name });
  for (const swept of removed) logger.info({ ...swept }, 'removed a leftover of an earlier run');
  return { removed, failed };
}
