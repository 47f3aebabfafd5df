/** The entry of every backup: of the command, a timer, the daemon, `init` and `recover`. */
import { detectLongerInterval, maxAgeFor } from '../catalog/backup-interval.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import type { BackupWarning } from '../format/backup-warnings.ts';
import { sandboxOf } from '../platform/sandbox.ts';
import { tidyRecord } from '../runs/tidy.ts';
import { clusterOf, withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { formatDurationShort } from '../util/units.ts';
import type { PruneResult } from './cleanup/prune.ts';
import { recordAttempt } from './failures.ts';
import { findIdentityWarnings } from './identity-check.ts';
import { recordRun } from './record-run.ts';
import { addRelatives } from './relatives.ts';
import { checkForOtherNames } from './second-name.ts';
import { type BackupRequest, type BackupRun, openRun } from './take/backup-run.ts';
import type { BackupResult } from './take/manifest.ts';
import { takeBackup } from './take/take-backup.ts';

export type { BackupResult } from './take/manifest.ts';

export interface BackupAndPruning {
  readonly result: BackupResult;
  readonly prune?: PruneResult | Error;
  /** The age at which the newest backup becomes too old. */
  readonly maxAgeMs: number;
  /** The warnings of the newest backup before this one. */
  readonly earlierWarnings?: BackupResult['warnings'] | undefined;
}

/** @throws WardenError when no store has the backup. If only some have it, the outcome is `partial`. */
export async function backUp(request: BackupRequest, context: JobContext): Promise<BackupAndPruning> {
  const { config, logger, signal } = context;
  const { backup } = clusterOf(config, request.cluster);
  const runOn = (stores: readonly Store[]): Promise<BackupAndPruning> => runToEnd(request, stores, context);
  try {
    const finished = await (request.stores === undefined ? withStores(config, backup.stores, logger, runOn) : runOn(request.stores));
    await recordIfTimer(request, undefined, context);
    return finished;
  } catch (error) {
    if (!signal.aborted) await recordIfTimer(request, asError(error), context);
    throw error;
  }
}

/** Takes the backup, records it, and prunes. All of that needs one listing of each store. */
async function runToEnd(request: BackupRequest, stores: readonly Store[], context: JobContext): Promise<BackupAndPruning> {
  const run = openRun(request, stores, context);
  const outcome = await takeBackup(run).catch(asError);
  const taken = await addRelatives({ run, outcome }, request, stores, context).catch(asError);
  if (taken instanceof Error) {
    await recordRun(run, taken, stores, context);
    throw taken;
  }

  // The record does not wait for the key index, which can only add warnings to the result.
  const cluster = clusterOf(context.config, request.cluster);
  const ofIdentity = taken.result.outcome === 'skipped' ? [] : await findIdentityWarnings(cluster);
  const [ofNames] = await Promise.all([
    isFirstBackupByCommand(run) ? checkForOtherNames(stores, cluster.name, context) : [],
    recordRun(run, withWarnings(taken.result, ofIdentity), stores, context),
    request.caller === 'backup' && tidyRecord(storesWith(taken.result, stores), cluster.name, context),
    run.indexing,
  ]);

  const maxAgeMs = maxAgeFor(cluster.backup, taken.backups);
  const learnsInterval = request.caller !== 'daemon' && !cluster.backup.isAgeKnown;
  const result = withWarnings(taken.result, [
    ...(learnsInterval ? intervalWarnings(taken.backups, maxAgeMs) : []),
    ...ofNames,
    ...(request.caller === 'other-command' ? [] : ofIdentity),
  ]);
  const finished = { result, maxAgeMs, earlierWarnings: run.listed?.backups.at(-1)?.manifest.warnings };
  // After a partial backup, an older complete one is still needed.
  if (request.prune !== true || result.outcome !== 'complete') return finished;
  return { ...finished, prune: await prune(run, taken.catalog, stores, context) };
}

/** @throws only when the signal aborts */
async function prune(
  { cluster }: BackupRun,
  catalog: Catalog | undefined,
  stores: readonly Store[],
  context: JobContext,
): Promise<PruneResult | Error> {
  try {
    const { pruneCluster } = await import('./cleanup/prune.ts');
    return await pruneCluster(stores, cluster.name, cluster.retention, { dryRun: false, catalog }, context);
  } catch (error) {
    context.signal.throwIfAborted();
    return asError(error);
  }
}

/** An operator sees the outcome of a command, but not that of a timer's service. The daemon keeps count itself. */
async function recordIfTimer(
  { cluster, caller }: BackupRequest,
  error: Error | undefined,
  { config, now, logger }: JobContext,
): Promise<void> {
  if (caller !== 'backup' || sandboxOf() !== 'service') return;
  await recordAttempt({ stateDir: config.stateDir, cluster, atMs: now().getTime(), isService: true, error }, logger);
}

function isFirstBackupByCommand({ request, listed }: BackupRun): boolean {
  return request.caller !== 'daemon' && listed?.backups.length === 0;
}

function storesWith(result: BackupResult, stores: readonly Store[]): Store[] {
  return stores.filter(({ name }) => result.stores.some(({ store, outcome }) => store === name && outcome === 'stored'));
}

function withWarnings(result: BackupResult, added: readonly BackupWarning[]): BackupResult {
  return { ...result, warnings: [...result.warnings, ...added] };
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
