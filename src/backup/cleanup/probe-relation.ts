/** Measures how the cluster at the endpoints relates to the backups. */
import { withSuccessions } from '../../catalog/assemble.ts';
import { findRelation, type Relation } from '../../catalog/generations/evidence.ts';
import { findRunningOriginal } from '../../catalog/generations/assignment.ts';
import { currentGeneration } from '../../catalog/generations/states.ts';
import { relativesOf } from '../../catalog/generations/successions.ts';
import type { LiveCluster } from '../../catalog/generations/types.ts';
import type { Catalog } from '../../catalog/types.ts';
import { hasCurrentAsStray, liveClusterOf, type ProbedCluster, runningClusterOf } from '../../changes/probe-owner.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import { isReplayBounded } from '../../etcd/kv/pages.ts';
import { unknownBecause } from '../../format/history-comparison.ts';
import { assessStored } from '../succession/with-catalog.ts';
import { sourceOf } from '../take/generation.ts';

export async function probeRelation(
  catalog: Catalog,
  settings: ClusterConfig,
  probed: ProbedCluster,
  context: JobContext,
): Promise<Relation | undefined> {
  const { view } = probed;
  const clusterId = hex(view.clusterId);
  if (hasCurrentAsStray(catalog, view)) return undefined;
  const relation = await findRelation(catalog, {
    clusterId,
    live: comparableClusterOf(probed, context.signal),
    findOriginal: () => findRunningOriginal(catalog, sourceOf(probed, context.signal)),
  });

  const currentId = currentGeneration(catalog.generations)?.clusterId;
  if (relation?.kind !== 'unrelated' || currentId === undefined || currentId === clusterId) return relation;
  // A recovery needs no store, so only etcd may know that this cluster succeeds the other.
  const { records } = await assessStored(settings, view, catalog, context);
  const isSuccessor = relativesOf(withSuccessions(catalog, records), clusterId).has(currentId);
  return isSuccessor ? { kind: 'linked', clusterId } : relation;
}

function comparableClusterOf(probed: ProbedCluster, signal: AbortSignal): LiveCluster | undefined {
  const running = runningClusterOf(probed);
  // Among diverged members, the one that responds may have the wrong data.
  if (running === undefined || probed.view.divergence !== undefined) return undefined;
  const live = liveClusterOf(running, signal);
  const isSmall = statusesOf(probed.view).every(({ dbSizeInUse }) => isReplayBounded(dbSizeInUse));
  const skipped = unknownBecause('not-compared', 'the database is too large for a comparison');
  return isSmall ? live : { ...live, compareRecords: () => Promise.resolve(skipped) };
}
