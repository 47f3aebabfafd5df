/** Keeps `member replace` from taking the recovered or the surviving cluster for a member that was started by mistake. */
import type { ClusterConfig } from '../../config/types.ts';
import { refused } from '../../errors.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { StoresContext } from './in-stores.ts';
import { peekSuccessionState } from './peek.ts';
import { successionVerdictOf } from './verdict.ts';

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
