/**
 * After a recovery, the old members may still be the majority of the endpoints. So each other cluster of the recovery is
 * backed up too, and the outcomes become one.
 */
import { backupsOfCluster } from '../catalog/generations/owner.ts';
import type { Backup } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import type { BackupWarning } from '../format/backup-warnings.ts';
import { clusterOf } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import type { Logger } from '../telemetry/logger.ts';
import { type BackupRequest, type BackupRun, openRun, type TakenBackup } from './take/backup-run.ts';
import { takeBackup } from './take/take-backup.ts';

export interface CombinedBackups extends TakenBackup {
  /** The stored backups of the result's cluster. Empty if they are unknown. */
  readonly backups: readonly Backup[];
}

interface FirstBackup {
  readonly run: BackupRun;
  readonly outcome: TakenBackup | Error;
}

/**
 * Backs up the other clusters that the first run has found. Usually there is none.
 * @returns the outcome of the first cluster or, if that is superseded, of its successor
 * @throws that cluster's error
 */
export async function addRelatives(
  { run, outcome: first }: FirstBackup,
  request: BackupRequest,
  stores: readonly Store[],
  context: JobContext,
): Promise<CombinedBackups> {
  const cluster = clusterOf(context.config, request.cluster);
  const others: (TakenBackup | Error)[] = [];
  for (const endpoints of run.relatives.endpoints) {
    // One spool at a time.
    await run.indexing;
    context.signal.throwIfAborted();
    const other = openRun(request, stores, withEndpoints(context, cluster, endpoints));
    others.push(await takeBackup(other).catch(asError));
    await other.indexing;
  }

  const [second, ...rest] = others;
  if (second === undefined) {
    if (first instanceof Error) throw first;
    return { ...first, backups: first.catalog?.backups ?? [] };
  }
  if (run.relatives.isSuperseded) return combineOutcomes(second, [first, ...rest], context.logger);
  return combineOutcomes(first, others, context.logger);
}

function withEndpoints(context: JobContext, cluster: ClusterConfig, endpoints: readonly string[]): JobContext {
  const clusters = { ...context.config.clusters, [cluster.name]: { ...cluster, endpoints } };
  return { ...context, config: { ...context.config, clusters } };
}

/** Reports the other outcomes as warnings of the main one. Returns no catalog, because it may lack their backups. */
function combineOutcomes(main: TakenBackup | Error, others: readonly (TakenBackup | Error)[], logger: Logger): CombinedBackups {
  const warnings = others.flatMap(otherBackupWarning);
  for (const { code, message } of warnings) logger.warn({ code }, message);
  if (main instanceof Error) throw main;

  const { catalog } = main;
  const result = { ...main.result, warnings: [...main.result.warnings, ...warnings] };
  if (catalog === undefined) return { result, backups: [] };
  const backup = catalog.backups.find(({ id }) => id === result.id);
  return { result, backups: backupsOfCluster(catalog, backup?.manifest.clusterId) };
}

function otherBackupWarning(outcome: TakenBackup | Error): BackupWarning[] {
  const code = 'other-cluster';
  const other = 'the other cluster at the configured endpoints';
  if (outcome instanceof Error) return [{ code, message: `the backup of ${other} failed: ${outcome.message}` }];
  const { id, outcome: state } = outcome.result;
  return state === 'skipped' ? [] : [{ code, message: `took the ${state} backup ${id} of ${other}` }];
}
