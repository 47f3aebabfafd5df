/** Describes an attempt to take a backup, and adds it to the record of runs. */
import { isImported, type Catalog } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { asError, errorDetails } from '../errors.ts';
import { isShortfall } from '../format/backup-warnings.ts';
import { failedRunOf, recordRuns, type RunRequest, startedRunOf, type StoreContact } from '../runs/write.ts';
import type { BackupRun } from '../runs/types.ts';
import { clusterOf, targetStoresOf } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import type { BackupResult } from './take/manifest.ts';

interface EndedAttempt {
  readonly request: RunRequest & { readonly cluster: string };
  readonly startedAt: Date;
  readonly outcome: BackupResult | Error;
  /** What the stores had before. Undefined if the attempt ended before it listed them. */
  readonly listed: Pick<Catalog, 'backups' | 'unreachable'> | undefined;
}

/** Never rejects. */
export async function recordBackupRun(attempt: EndedAttempt, stores: readonly Store[], context: JobContext): Promise<void> {
  const { request, startedAt, outcome, listed } = attempt;
  try {
    const cluster = clusterOf(context.config, request.cluster);
    const started = { ...startedRunOf(request, cluster, startedAt, context.now()), previous: previousBackupOf(attempt) };
    const run =
      outcome instanceof Error ? failedRunOf(started, cluster, failureCodeOf(outcome, context)) : { ...started, ...successOf(outcome) };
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

type Outcome = Pick<BackupRun, 'outcome' | 'stores' | 'backup' | 'shortfalls' | 'proved'>;

function successOf({ outcome, id, stores, warnings, suspect, proof }: BackupResult): Outcome {
  if (outcome === 'skipped') return { outcome, stores: [] };
  const shortfalls = [...new Set(warnings.filter(isShortfall).map(({ code }) => code)), ...(suspect === undefined ? [] : ['suspect'])];
  return {
    outcome,
    backup: id,
    stores: stores.map(({ store, outcome: state, error }) => (state === 'stored' ? { store } : { store, code: error?.code ?? 'failed' })),
    shortfalls: shortfalls.length === 0 ? undefined : shortfalls,
    proved: proof === undefined ? undefined : true,
  };
}
