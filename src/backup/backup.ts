/**
 * The entry points of a backup. Each attempt is added to the record of runs. They decide which clusters to back up;
 * `take/take-backup.ts` backs up one.
 */
import { backupsOfCluster } from '../catalog/generations/owner.ts';
import { type Backup, type Catalog, isImported } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails } from '../errors.ts';
import type { BackupWarning } from '../format/backup-warnings.ts';
import type { BackupRun } from '../runs/types.ts';
import { failedRunOf, findTimerSchedule, recordRuns, type RunRequest, startedRunOf, type StoreContact } from '../runs/write.ts';
import { clusterOf, targetStoresOf, withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import type { Logger } from '../telemetry/logger.ts';
import { withIdentityWarnings } from './identity-check.ts';
import { recordedOutcomeOf } from './shortcomings.ts';
import type { BackupHooks, BackupRequest, TakenBackup } from './take/backup-run.ts';
import type { BackupResult } from './take/manifest.ts';
import type { Relatives } from './take/succession.ts';
import { takeBackup } from './take/take-backup.ts';

export type { BackupResult } from './take/manifest.ts';

interface TakenBackups extends TakenBackup {
  /** The stored backups of the result's cluster. Empty if they are unknown. */
  readonly backups: readonly Backup[];
}

/**
 * Runs the daemon's `backup` job.
 * @throws WardenError when no store has the backup. If only some have it, the outcome is `partial`.
 */
export async function runBackup(request: BackupRequest, context: JobContext): Promise<BackupResult> {
  const { config, logger } = context;
  const cluster = clusterOf(config, request.cluster);
  return withStores(config, cluster.backup.stores, logger, async (stores) => {
    const { result } = await backUpEachCluster({ freeUpSpace: true, ...request }, stores, context);
    return withIdentityWarnings(result, cluster);
  });
}

interface RunHooks extends Pick<BackupHooks, 'afterLock' | 'afterListing'> {
  /** Runs once if the attempt has a result, while the key index is built. It must not reject. */
  readonly afterResult?: ((result: BackupResult) => Promise<void>) | undefined;
}

/** Like {@link backUpRelatives}, and adds the attempt to the record of runs, whatever its outcome. */
export async function backUpEachCluster(
  request: BackupRequest,
  stores: readonly Store[],
  context: JobContext,
  { afterResult, ...hooks }: RunHooks = { afterListing: undefined },
): Promise<TakenBackups> {
  const startedAt = context.now();
  let listed: Catalog | undefined;
  const onListed = (catalog: Catalog): void => {
    listed ??= catalog;
  };
  let concluding: Promise<unknown> | undefined;
  const conclude = (outcome: BackupResult | Error): void => {
    concluding ??= Promise.all([
      recordBackupRun({ request, startedAt, outcome, listed }, stores, context),
      outcome instanceof Error ? undefined : afterResult?.(outcome),
    ]);
  };
  const taken = await backUpRelatives(request, stores, context, { ...hooks, onListed, onPublished: conclude }).catch(asError);
  conclude(taken instanceof Error ? taken : taken.result);
  await concluding;
  if (taken instanceof Error) throw taken;
  return taken;
}

/**
 * Backs up the cluster that the majority of the endpoints belong to. Usually there is no other.
 *
 * After a recovery, the old members may be that majority, so each other cluster of the recovery is backed up too. If
 * the first cluster is superseded, the result or error is that of its successor.
 */
async function backUpRelatives(
  request: BackupRequest,
  stores: readonly Store[],
  context: JobContext,
  { onPublished, ...hooks }: Omit<BackupHooks, 'onRelatives'>,
): Promise<TakenBackups> {
  const cluster = clusterOf(context.config, request.cluster);
  let relatives: Relatives = { endpoints: [], isSuperseded: false };
  const onRelatives = (found: Relatives): void => {
    relatives = found;
  };
  const reportIfAlone = (result: BackupResult): void => {
    if (relatives.endpoints.length === 0) onPublished?.(result);
  };
  const first = await takeBackup(request, stores, context, { ...hooks, onRelatives, onPublished: reportIfAlone }).catch(asError);

  const others: (TakenBackup | Error)[] = [];
  for (const endpoints of relatives.endpoints) {
    context.signal.throwIfAborted();
    const narrowed = withEndpoints(context, cluster, endpoints);
    const outcome = await takeBackup(request, stores, narrowed, hooks).catch(asError);
    others.push(outcome);
  }

  const [second, ...rest] = others;
  if (second === undefined) {
    if (first instanceof Error) throw first;
    return { ...first, backups: first.catalog?.backups ?? [] };
  }
  if (relatives.isSuperseded) return combineOutcomes(second, [first, ...rest], context.logger);
  return combineOutcomes(first, others, context.logger);
}

function withEndpoints(context: JobContext, cluster: ClusterConfig, endpoints: readonly string[]): JobContext {
  const clusters = { ...context.config.clusters, [cluster.name]: { ...cluster, endpoints } };
  return { ...context, config: { ...context.config, clusters } };
}

/** Reports the other outcomes as warnings of the main one. Returns no catalog, because it may lack their backups. */
function combineOutcomes(main: TakenBackup | Error, others: readonly (TakenBackup | Error)[], logger: Logger): TakenBackups {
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

interface EndedAttempt {
  readonly request: RunRequest & { readonly cluster: string };
  readonly startedAt: Date;
  readonly outcome: BackupResult | Error;
  /** What the stores had before. Undefined if the attempt ended before it listed them. */
  readonly listed: Pick<Catalog, 'backups' | 'unreachable'> | undefined;
}

/** Never rejects. */
async function recordBackupRun(attempt: EndedAttempt, stores: readonly Store[], context: JobContext): Promise<void> {
  const { request, startedAt, outcome, listed } = attempt;
  try {
    const cluster = clusterOf(context.config, request.cluster);
    const ofTimer = await findTimerSchedule(request, cluster, startedAt);
    const started = { ...startedRunOf(request, cluster, startedAt, context.now(), ofTimer), previous: previousBackupOf(attempt) };
    const run =
      outcome instanceof Error
        ? failedRunOf(started, cluster, failureCodeOf(outcome, context))
        : { ...started, ...recordedOutcomeOf(await withIdentityWarnings(outcome, cluster)) };
    const targets = stores.filter(({ name }) => targetStoresOf(cluster).includes(name));
    await recordRuns(targets, cluster.name, [run], (store) => contactOf(store, run, listed), context);
  } catch (error) {
    context.logger.warn({ error: asError(error) }, 'cannot describe this run for the record of runs');
  }
}

function previousBackupOf({ listed, startedAt }: EndedAttempt): string | undefined {
  return listed?.backups.findLast((backup) => !isImported(backup) && backup.timeMs <= startedAt.getTime())?.id;
}

function failureCodeOf(error: Error, { signal }: JobContext): string {
  return signal.aborted ? 'interrupted' : errorDetails(error).code;
}

function contactOf(name: string, { outcome, code = '', stores }: BackupRun, listed: EndedAttempt['listed']): StoreContact {
  const ofStore = stores.find(({ store }) => store === name);
  if (ofStore !== undefined && outcome !== 'failed') return ofStore.code === undefined ? 'written' : 'failed';
  const isUnlisted = listed?.unreachable.some(({ store }) => store === name) === true;
  const isStoreFault = code.startsWith('store-') || code === 'disk-failed';
  return isUnlisted || isStoreFault ? 'failed' : 'unknown';
}
