/** Applies to a backup what is known about recoveries of its cluster. */
import { withSuccessions } from '../../catalog/assemble.ts';
import { generationFor } from '../../catalog/generations/owner.ts';
import { successionsOf } from '../../catalog/generations/successions.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { graphOf } from '../../format/succession-graph.ts';
import type { Store } from '../../store/types.ts';

/**
 * A recovery needs no store, so the stores may not have heard of it. If the cluster is new to them, or a different one
 * responds beside it, this function copies the records from etcd to the stores.
 * @returns the catalog with those records
 */
export async function learnSuccessions(
  catalog: Catalog,
  view: ClusterView,
  { cluster, stores }: { readonly cluster: ClusterConfig; readonly stores: readonly Store[] },
  context: JobContext,
): Promise<Catalog> {
  const clusterId = hex(view.clusterId);
  const known = generationFor(catalog, clusterId)?.clusterId ?? clusterId;
  if (known === clusterId && view.strays.every((stray) => stray.clusterId === view.clusterId)) return catalog;
  const { assessStored } = await import('../succession/with-catalog.ts');
  const { publishSuccessions } = await import('../succession/in-stores.ts');
  const { records } = await assessStored(cluster, view, catalog, context);
  const learned = withSuccessions(catalog, records);
  if (learned !== catalog) await publishSuccessions(stores, cluster.name, records, context);
  return learned;
}

export function supersededWarning(catalog: Catalog, view: ClusterView): string | undefined {
  const clusterId = hex(view.clusterId);
  const winner = graphOf(successionsOf(catalog)).supersededBy(clusterId);
  return winner && `cluster ${clusterId} is superseded by cluster ${winner}, so this backup does not become \`latest\``;
}

export interface Relatives {
  /** The configured endpoints of each other cluster that took part in a recovery with this one, and is not superseded. */
  readonly endpoints: readonly (readonly string[])[];
  readonly isSuperseded: boolean;
}

export function runningRelatives(catalog: Catalog, view: ClusterView, access: ClusterAccess): Relatives {
  const graph = graphOf(successionsOf(catalog));
  const relatives = graph.familyOf(hex(view.clusterId)).clusterIds;
  const strays = view.strays.filter(
    ({ clusterId, endpoint }) =>
      clusterId !== view.clusterId &&
      relatives.has(hex(clusterId)) &&
      !graph.isSuperseded(hex(clusterId)) &&
      credentialsOf(access).endpoints.some(({ url }) => url === endpoint),
  );
  return {
    endpoints: Array.from(Map.groupBy(strays, ({ clusterId }) => clusterId).values(), (own) => own.map(({ endpoint }) => endpoint)),
    isSuperseded: graph.isSuperseded(hex(view.clusterId)),
  };
}
