/** Keeps `member replace` from taking the recovered cluster for a member that was started by mistake. */
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import { assessSuccession } from './assess.ts';
import { successionVerdictOf } from './verdict.ts';

/** @throws WardenError `refused` if a cluster that supersedes this one, or may do so, responds at one of its addresses */
export async function refuseBesideSuccessor(
  access: ClusterAccess,
  view: ClusterView,
  keyPrefix: string,
  context: Pick<JobContext, 'signal' | 'now'>,
): Promise<void> {
  if (view.strays.every(({ clusterId }) => clusterId === view.clusterId)) return;
  const state = await assessSuccession(access, view, { keyPrefix, stored: [] }, context);
  const verdict = successionVerdictOf(state);
  if (verdict.kind === 'settled' && verdict.winner === state.clusterId) return;
  const why = verdict.kind === 'settled' ? `is superseded by cluster ${verdict.winner}` : 'is one side of a contested recovery';
  throw new WardenError('refused', `cluster ${state.clusterId} ${why}, so a replacement could destroy the recovered data`, {
    hint: '`etcd-warden doctor` shows both clusters and the next steps',
  });
}
