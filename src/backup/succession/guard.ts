/** Assesses a cluster for a command that has not listed the stores, such as `member replace`. */
import { acceptedClusterIds } from '../../catalog/generations/cluster-ids.ts';
import { readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { refused } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { withStores } from '../../store/stores.ts';
import { assessSuccession } from './assess.ts';
import { peekSuccessions, type StoresContext } from './in-stores.ts';
import { type SuccessionState, successionVerdictOf } from './verdict.ts';

// Keeps `member replace` from taking the recovered or the surviving cluster for a member that was started by mistake.

const HINT = '`etcd-warden doctor` shows both clusters and the next steps';

/** @throws WardenError `refused` if another cluster may be the real one, or supersedes this one, or may do so, even while stopped */
export async function refuseBesideSuccessor(cluster: ClusterConfig, view: ClusterView, context: StoresContext): Promise<void> {
  const state = await peekSuccessionState(cluster, view, context);
  const [dispute] = state.disputes ?? [];
  if (dispute !== undefined) {
    const { clusterId, members } = dispute.rival;
    const rival = `cluster ${clusterId} on ${members.map(({ name }) => name).join(', ')}`;
    throw refused(`${rival} may be the real cluster, so a replacement in cluster ${state.clusterId} could destroy its data`, HINT);
  }
  const verdict = successionVerdictOf(state);
  if (verdict.kind === 'settled' && verdict.winner === state.clusterId) return;
  // A successor lists no member of the other side, so it may repair its own during a contest.
  const isPredecessor = state.records.some(({ predecessor }) => predecessor === state.clusterId);
  if (verdict.kind === 'contested' && !isPredecessor && view.strays.every(({ clusterId }) => clusterId === view.clusterId)) return;
  const why = verdict.kind === 'settled' ? `is superseded by cluster ${verdict.winner}` : 'is one side of a contested recovery';
  throw refused(`cluster ${state.clusterId} ${why}, so a replacement could destroy the recovered data`, HINT);
}

// Assesses a cluster for a command that has not listed the stores, and must work without them.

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
