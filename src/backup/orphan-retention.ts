import { currentGeneration } from '../catalog/generations/states.ts';
import { retentionView } from '../catalog/retention-view.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig, RetentionConfig } from '../config/types.ts';
import { timeOfId } from '../format/ids.ts';
import { policyOn, wouldKeep } from '../retention/apply.ts';

/**
 * Returns a predicate for whether retention would keep a backup with the time of a given ID on any of the stores. The
 * backup's manifest may have been deleted by mistake, or be on a disk that was replaced. Its remaining objects must
 * then not be removed earlier than the backup itself would be.
 */
export function keptByRetention(
  catalog: Catalog,
  stores: readonly string[],
  policy: RetentionConfig,
  nowMs: number,
): (id: string) => boolean {
  const generationId = currentGeneration(catalog.generations)?.id;
  const inputs = stores.map((store) => ({ ...retentionView(catalog, store), policy: policyOn(policy, store), nowMs }));
  return (id) =>
    generationId === undefined ||
    inputs.some((input) => wouldKeep(input, { id, timeMs: timeOfId(id)!, generationId, verified: true, suspect: false }));
}

/** Whether the command leaves out a store of the cluster. That store may keep backups whose host files are in the others. */
export function omitsStores(stores: readonly { readonly name: string }[], { backup }: ClusterConfig): boolean {
  return [...backup.stores, ...(backup.skippedStores ?? [])].some((name) => stores.every((store) => store.name !== name));
}
