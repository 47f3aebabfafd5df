/** Assesses a cluster for a command that has not listed the stores, and must work without them. */
import { acceptedClusterIds } from '../../catalog/generations/cluster-ids.ts';
import { readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { accessOf } from '../../etcd/client/access.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { withStores } from '../../store/stores.ts';
import { assessSuccession } from './assess.ts';
import { peekSuccessions, type StoresContext } from './in-stores.ts';
import type { SuccessionState } from './types.ts';

/** @throws only when the signal aborts */
export async function peekSuccessionState(cluster: ClusterConfig, view: ClusterView, context: StoresContext): Promise<SuccessionState> {
  const hasOtherCluster = view.strays.some(({ clusterId }) => clusterId !== view.clusterId);
  const [stored, acceptedIds] = await Promise.all([
    peekSuccessions(cluster, context),
    hasOtherCluster ? readAcceptedIds(cluster, context) : [],
  ]);
  return assessSuccession(accessOf(cluster), view, { keyPrefix: cluster.keyPrefix, stored, acceptedIds }, context);
}

async function readAcceptedIds({ name, backup }: ClusterConfig, context: StoresContext): Promise<string[]> {
  const catalog = await withStores(context.config, backup.stores, context.logger, (stores) =>
    readTrustedCatalog(stores, name, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS }),
  ).catch(() => undefined);
  return catalog === undefined ? [] : acceptedClusterIds(catalog);
}
