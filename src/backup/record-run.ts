/** Adds a backup to the record of runs, whatever its outcome. */
import { type Catalog, isImported } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails } from '../errors.ts';
import type { BackupRun as RecordedRun } from '../runs/types.ts';
import { failedRunOf, findTimerSchedule, recordRuns, startedRunOf, type StoreContact } from '../runs/write.ts';
import { targetStoresOf } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { recordedOutcomeOf } from './shortcomings.ts';
import type { BackupRun } from './take/backup-run.ts';
import type { BackupResult } from './take/manifest.ts';

/**
 * Never rejects.
 * @param context the caller's, because the signal of the run also aborts at `backup.timeout`
 */
export async function recordRun(
  run: BackupRun,
  outcome: BackupResult | Error,
  stores: readonly Store[],
  context: JobContext,
): Promise<void> {
  const { request, cluster, startedAt, listed } = run;
  try {
    const ofTimer = await findTimerSchedule(request, cluster, startedAt);
    const started = { ...startedRunOf(request, cluster, startedAt, context.now(), ofTimer), previous: previousBackupOf(run) };
    const entry =
      outcome instanceof Error
        ? failedRunOf(started, cluster, failureCodeOf(outcome, context))
        : { ...started, ...recordedOutcomeOf(outcome) };
    const targets = stores.filter(({ name }) => targetStoresOf(cluster).includes(name));
    await recordRuns(targets, cluster.name, [entry], (store) => contactOf(store, entry, listed), context);
  } catch (error) {
    context.logger.warn({ error: asError(error) }, 'cannot describe this run for the record of runs');
  }
}

function previousBackupOf({ listed, startedAt }: BackupRun): string | undefined {
  return listed?.backups.findLast((backup) => !isImported(backup) && backup.timeMs <= startedAt.getTime())?.id;
}

function failureCodeOf(error: Error, { signal }: JobContext): string {
  return signal.aborted ? 'interrupted' : errorDetails(error).code;
}

function contactOf(name: string, { outcome, code = '', stores }: RecordedRun, listed: Catalog | undefined): StoreContact {
  const ofStore = stores.find(({ store }) => store === name);
  if (ofStore !== undefined && outcome !== 'failed') return ofStore.code === undefined ? 'written' : 'failed';
  const isUnlisted = listed?.unreachable.some(({ store }) => store === name) === true;
  const isStoreFault = code.startsWith('store-') || code === 'disk-failed';
  return isUnlisted || isStoreFault ? 'failed' : 'unknown';
}
