/** Deletes one backup on request. All stores are checked before the first deletion. */
import { clearanceByOperator } from '../../catalog/removal/clearance.ts';
import { type Removal, removeBackup } from '../../catalog/removal/remove.ts';
import { readClusterChanges } from '../../changes/cluster-changes.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, type ErrorDetails, errorDetails, refused } from '../../errors.ts';
import type { Store } from '../../store/types.ts';
import { pruneFilesOnlyStores } from '../files/prune.ts';
import { forgetBackup } from '../inventory/last-listing.ts';
import { copyBackWarningsOf, type DeletionRequest, findTarget, planDeletion } from './delete-rules.ts';

interface StoreRemoval extends Pick<Removal, 'kept' | 'reason'> {
  readonly store: string;
  /** For `failed`, the reason is the store's error. */
  readonly outcome: Removal['outcome'] | 'planned' | 'failed';
  readonly error?: ErrorDetails;
}

interface DeleteOptions extends DeletionRequest {
  /** All stores of the cluster. */
  readonly stores: readonly Store[];
  readonly settings: ClusterConfig | undefined;
  readonly dryRun?: boolean;
}

export async function deleteBackup(
  { stores, settings, dryRun = false, ...request }: DeleteOptions,
  context: JobContext,
): Promise<{ id: string; removals: StoreRemoval[]; warnings: string[] }> {
  const { catalog } = request;
  const { backup, holders } = findTarget(request);
  const changes = await readClusterChanges(stores, catalog, context);
  const deletions = planDeletion({ backup, holders }, catalog, changes, context.now().getTime());
  const { id } = backup;
  if (dryRun) {
    const names = deletions.map(({ store }) => store.name);
    const warnings = copyBackWarningsOf(backup, catalog, new Set(names), settings?.retention);
    return { id, removals: names.map((store) => ({ store, outcome: 'planned', kept: [] })), warnings };
  }
  const clearance = clearanceByOperator(catalog, id);

  const removals: StoreRemoval[] = [];
  const failures: Error[] = [];
  for (const { store, newer } of deletions) {
    const options = { cluster: catalog.cluster, id, clearance, stores, newer, signal: context.signal };
    const removal = await removeBackup(store, options).catch(asError);
    if (removal instanceof Error) {
      context.signal.throwIfAborted();
      failures.push(removal);
      removals.push({ store: store.name, outcome: 'failed', kept: [], reason: removal.message, error: errorDetails(removal) });
      continue;
    }
    // Nothing has been deleted yet, so the whole command is refused.
    if (removal.reason !== undefined && removals.length === failures.length)
      throw refused(`cannot delete ${id} from ${store.name}: ${removal.reason}`, '`etcd-warden list` shows the backups');
    removals.push({ store: store.name, ...removal });
  }

  const gone = new Set(removals.filter(({ outcome }) => outcome === 'removed').map(({ store }) => store));
  if (failures[0] !== undefined && gone.size === 0) throw failures[0];
  if (settings !== undefined && gone.size > 0) await forgetBackup(id, settings, context);
  const isGoneEverywhere = backup.copies.every(({ store, manifest }) => manifest === 'missing' || gone.has(store));
  if (isGoneEverywhere) await pruneFilesOnlyStores(stores, clearance, new Set([id]), context);
  return { id, removals, warnings: copyBackWarningsOf(backup, catalog, gone, settings?.retention) };
}
