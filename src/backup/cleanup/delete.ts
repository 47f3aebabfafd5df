/** Deletes one backup on request, unless a rule protects it. All stores are checked before the first deletion. */
import { isIntendedFor, sourcesOf } from '../../catalog/copies.ts';
import { findBackup } from '../../catalog/find.ts';
import { clearanceByOperator } from '../../catalog/removal/clearance.ts';
import { type Removal, removeBackup } from '../../catalog/removal/remove.ts';
import { retentionView, wantedOn } from '../../catalog/retention-view.ts';
import { type Backup, type Catalog, isImported } from '../../catalog/types.ts';
import { type ClusterChanges, readClusterChanges, unlistedChanges } from '../../changes/cluster-changes.ts';
import { neededBackups } from '../../changes/retention.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, type ErrorDetails, errorDetails, refused, WardenError } from '../../errors.ts';
import { guardsAgainst } from '../../retention/apply.ts';
import type { ClusterPolicy } from '../../retention/types.ts';
import type { Store } from '../../store/types.ts';
import { command } from '../../util/quote.ts';
import { listText } from '../../util/words.ts';
import { pruneFilesOnlyStores } from '../files/prune.ts';
import { forgetBackup } from '../inventory/last-listing.ts';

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

export interface DeletionRequest {
  /** An ID, its prefix, or `latest`. */
  readonly id: string;
  readonly from: readonly Store[];
  readonly catalog: Catalog;
}

interface Target {
  readonly backup: Backup;
  readonly holders: readonly Store[];
}

interface Deletion {
  readonly store: Store;
  /** The backup that must still be in the store at the time of the removal. */
  readonly newer: string | undefined;
}

/** @throws WardenError `refused` unless all stores were listed; `nothing-found`, `ambiguous` */
export function findTarget({ id, from, catalog }: DeletionRequest): Target {
  const [unreachable] = catalog.unreachable;
  if (unreachable !== undefined)
    throw refused(
      `store ${unreachable.store} could not be listed: ${unreachable.error.message}`,
      'nothing was deleted, because this store may hold the backup; retry when the store responds',
    );

  const backup = findBackup(catalog, id);
  const holders = from.filter(({ name }) => backup.copies.some((copy) => copy.store === name && copy.manifest === 'present'));
  if (holders.length === 0)
    throw new WardenError('nothing-found', `${backup.id} is not on ${from.map(({ name }) => name).join(', ')}`, {
      hint: '`etcd-warden list` shows where it is',
    });
  return { backup, holders };
}

/** @throws WardenError `refused` if any of the holders must keep the backup */
export function planDeletion(
  { backup, holders }: Target,
  catalog: Catalog,
  changes: ClusterChanges | undefined,
  nowMs: number,
): Deletion[] {
  const [unlisted] = unlistedChanges(changes);
  if (unlisted !== undefined)
    throw refused(
      `cannot list the change log on ${unlisted.store}: ${unlisted.error.message}`,
      'nothing was deleted, because the change log may need the backup; retry when the store responds',
    );

  return holders.map((store) => {
    const needed = changes === undefined ? [] : neededBackups(catalog, store.name, changes, nowMs);
    const { guards, newer } = guardsAgainst({ ...retentionView(catalog, store.name, needed), nowMs }, backup.id);
    if (guards.length > 0) throw refused(`cannot delete ${backup.id} from ${store.name}: ${guards.join('; ')}`, guardHint(backup, catalog));
    return { store, newer };
  });
}

/**
 * Says where a deleted backup will return. Nothing records a deletion, so it looks like a lost copy, which is repaired.
 * @param catalog from before the deletion
 * @param gone the stores from which the backup was deleted
 */
function copyBackWarningsOf(backup: Backup, catalog: Catalog, gone: ReadonlySet<string>, policy: ClusterPolicy | undefined): string[] {
  const isWanted = (store: string): boolean => policy === undefined || wantedOn(catalog, store, policy).has(backup.id);
  const targets = [...gone].filter((store) => isIntendedFor(backup, store) && isWanted(store));
  const remaining = sourcesOf(backup).filter((store) => !gone.has(store));
  const sources = remaining.length > 0 ? remaining : backup.unasked;
  if (targets.length === 0 || sources.length === 0) return [];
  const reason = `${remaining.length > 0 ? 'because' : 'if'} it is still on ${listText(sources)}`;
  return [
    `the daemon or the next \`run --once\` copies this backup back to ${listText(targets)}, ${reason}. To prevent that, delete it from all stores, or give a store shorter \`retention\` rules of its own`,
  ];
}

function guardHint(backup: Backup, { generations }: Catalog): string {
  const { id, held } = backup;
  if (held !== undefined) return `to end the hold, run \`${command('etcd-warden', 'release', id)}\``;
  const hint = '`prune` would keep it for the same reason';
  if (generations.length <= 1) return hint;
  if (isImported(backup)) return `${hint}. To give up the imported backups, run \`${command('etcd-warden', 'release', id)}\``;
  return `${hint}. If it belongs to a different cluster, first back up the correct cluster with \`etcd-warden backup --accept-cluster\`, then run \`etcd-warden release\` for this backup`;
}
