/** Backs up, removes leftovers and prunes with one listing of each store. */
import { maxAgeFor, detectLongerInterval } from '../catalog/backup-interval.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { formatDurationShort } from '../util/units.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { clusterOf, withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { backUpEachCluster, type BackupResult } from './backup.ts';
import { pruneCluster, type PruneResult } from './cleanup/prune.ts';
import { sweepListed } from './cleanup/sweep.ts';
import type { BackupHooks, BackupRequest } from './take/backup-run.ts';
import { sandboxOf } from '../platform/sandbox.ts';
import { recordAttempt } from './failures.ts';
import { withIdentityWarnings } from './identity-check.ts';
import { checkForOtherNames } from './second-name.ts';
import type { BackupWarning } from '../format/backup-warnings.ts';
import { tidyRecord } from '../runs/tidy.ts';

export interface BackupAndPruning {
  readonly result: BackupResult;
  readonly prune?: PruneResult | Error;
  /** The age at which the newest backup becomes too old. */
  readonly maxAgeMs: number;
}

/** @throws WardenError when no store has the backup */
export async function backUpWithoutDaemon(
  request: BackupRequest,
  { prune }: { readonly prune: boolean },
  context: JobContext,
): Promise<BackupAndPruning> {
  const cluster = clusterOf(context.config, request.cluster);
  try {
    const taken = await withStores(context.config, cluster.backup.stores, context.logger, (stores) =>
      backUpTo(stores, request, { prune, tidy: true }, context),
    );
    await recordIfScheduled(request, undefined, context);
    return { ...taken, result: await withIdentityWarnings(taken.result, cluster) };
  } catch (error) {
    if (!context.signal.aborted) await recordIfScheduled(request, asError(error), context);
    throw error;
  }
}

/** An operator sees the outcome of a command, but not that of a timer's service. */
async function recordIfScheduled({ cluster }: BackupRequest, error: Error | undefined, { config, now, logger }: JobContext): Promise<void> {
  if (sandboxOf() !== 'service') return;
  await recordAttempt({ stateDir: config.stateDir, cluster, atMs: now().getTime(), isService: true, error }, logger);
}

export async function backUpTo(
  stores: readonly Store[],
  request: BackupRequest,
  { prune, tidy = false, afterLock }: { readonly prune: boolean; readonly tidy?: boolean } & Pick<BackupHooks, 'afterLock'>,
  context: JobContext,
): Promise<BackupAndPruning> {
  const { config, signal } = context;
  const { name, retention, backup } = clusterOf(config, request.cluster);
  let isFirstBackup = false;
  // Sweep before the snapshot, because the backup may need the space that the leftovers occupy.
  const sweep = async (listed: Catalog, limited: AbortSignal): Promise<void> => {
    isFirstBackup = listed.backups.length === 0;
    await sweepListed(stores, listed, { ...context, signal: limited });
  };
  let otherNames: BackupWarning[] = [];
  const afterResult = async (result: BackupResult): Promise<void> => {
    const working = stores.filter((store) => result.stores.some((line) => line.store === store.name && line.outcome === 'stored'));
    const tidying = tidy ? tidyRecord(working, name, context) : undefined;
    if (isFirstBackup) otherNames = await checkForOtherNames(stores, name, context);
    await tidying;
  };
  const hooks = { afterLock, afterListing: sweep, afterResult };
  const { result: taken, catalog, backups } = await backUpEachCluster({ ...request, freeUpSpace: prune }, stores, context, hooks);
  const maxAgeMs = maxAgeFor(backup, backups);
  const warnings = [...taken.warnings, ...(backup.isAgeKnown ? [] : intervalWarnings(backups, maxAgeMs)), ...otherNames];
  const result = { ...taken, warnings };
  // After a partial backup, an older complete one is still needed.
  if (!prune || result.outcome !== 'complete') return { result, maxAgeMs };
  try {
    return { result, maxAgeMs, prune: await pruneCluster(stores, name, retention, { dryRun: false, catalog }, context) };
  } catch (error) {
    signal.throwIfAborted();
    return { result, maxAgeMs, prune: asError(error) };
  }
}

/** Only one backup gets this warning, because afterwards the new interval counts as the usual one. */
function intervalWarnings(backups: readonly Backup[], maxAgeMs: number): BackupWarning[] {
  const slower = detectLongerInterval(backups);
  if (slower === undefined) return [];
  const [before, now, limit] = [slower.beforeMs, slower.nowMs, maxAgeMs].map(formatDurationShort);
  return [
    {
      code: 'backups-rarer',
      message: `backups ran every ${before}, and now run every ${now}: alerts do not fire until the newest backup is ${limit} old; set --max-age for a different limit`,
    },
  ];
}
