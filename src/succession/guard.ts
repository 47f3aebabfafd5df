/** Keeps `member replace` from taking the recovered cluster for a member that was started by mistake. */
import type { ClusterConfig } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import type { ClusterView } from '../etcd/types.ts';
import { assessSuccession } from './assess.ts';
import { peekSuccessions, type StoresContext } from './in-stores.ts';
import { successionVerdictOf } from './verdict.ts';

/** @throws WardenError `refused` if another cluster supersedes this one, or may do so, even if that cluster is stopped */
export async function refuseBesideSuccessor(cluster: ClusterConfig, view: ClusterView, context: StoresContext): Promise<void> {
  const stored = await peekSuccessions(cluster, context);
  const state = await assessSuccession(accessOf(cluster), view, { keyPrefix: cluster.keyPrefix, stored }, context);
  const verdict = successionVerdictOf(state);
  if (verdict.kind === 'settled' && verdict.winner === state.clusterId) return;
  // A successor lists no member of the other side, so it may repair its own during a contest.
  const isPredecessor = state.records.some(({ predecessor }) => predecessor === state.clusterId);
  if (verdict.kind === 'contested' && !isPredecessor && view.strays.every(({ clusterId }) => clusterId === view.clusterId)) return;
  const why = verdict.kind === 'settled' ? `is superseded by cluster ${verdict.winner}` : 'is one side of a contested recovery';
  throw new WardenError('refused', `cluster ${state.clusterId} ${why}, so a replacement could destroy the recovered data`, {
    hint: '`etcd-warden doctor` shows both clusters and the next steps',
  });
}
