/** Assesses a cluster for a command that has listed the stores. The daemon has only an inventory, and does not load the catalog. */
import { votersBeforeRestore, votersReached } from '../catalog/history/generations.ts';
import { successionsOf } from '../catalog/history/successions.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { accessOf } from '../etcd/client/access.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterView } from '../etcd/types.ts';
import { assessSuccession } from './assess.ts';
import type { SuccessionState } from './types.ts';

/**
 * @param catalog undefined if there is no store, or none responds
 * @throws only when the signal aborts
 */
export function assessStored(
  cluster: ClusterConfig,
  view: ClusterView,
  catalog: Catalog | undefined,
  context: Pick<JobContext, 'signal' | 'now'>,
): Promise<SuccessionState> {
  const stored = catalog === undefined ? [] : successionsOf(catalog);
  const votersBefore = catalog && votersBeforeRestore(catalog, hex(view.clusterId));
  const options = { keyPrefix: cluster.keyPrefix, stored, votersBefore, votersReached: catalog && votersReached(catalog) };
  return assessSuccession(accessOf(cluster), view, options, context);
}
