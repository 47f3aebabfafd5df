/** Assesses a cluster for a command that has listed the stores. The daemon has only an inventory, and does not load the catalog. */
import { acceptedClusterIds, votersBeforeRestore, votersReached } from '../../catalog/generations/cluster-ids.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import type { Catalog } from '../../catalog/types.ts';
import { newestBackupOf, newestPointAfter } from '../../changes/newest-point.ts';
import type { Segment } from '../../changes/segments/segments.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { assessSuccession } from './assess.ts';
import type { SuccessionState } from './verdict.ts';

/**
 * @param catalog undefined if there is no store, or none responds
 * @param listSegments lists the change log; it is called only after a recovery
 * @throws only when the signal aborts
 */
export async function assessStored(
  cluster: ClusterConfig,
  view: ClusterView,
  catalog: Catalog | undefined,
  context: Pick<JobContext, 'signal' | 'now'>,
  listSegments: () => Promise<readonly Segment[]> = () => Promise.resolve([]),
): Promise<SuccessionState> {
  const stored = catalog === undefined ? [] : successionsOf(catalog);
  const votersBefore = catalog && votersBeforeRestore(catalog, hex(view.clusterId));
  const acceptedIds = catalog && acceptedClusterIds(catalog);
  const options = { keyPrefix: cluster.keyPrefix, stored, acceptedIds, votersBefore, votersReached: catalog && votersReached(catalog) };
  const state = await assessSuccession(accessOf(cluster), view, options, context);
  if (catalog === undefined || state.records.length === 0) return state;
  const segments = await listSegments();
  const backups = [...graphOf(state.records).clusterIds].flatMap((clusterId) => newestBackupOf(catalog, clusterId) ?? []);
  return { ...state, stored: Object.fromEntries(backups.map((backup) => [backup.manifest.clusterId, newestPointAfter(backup, segments)])) };
}
