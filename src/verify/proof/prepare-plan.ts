/** Plans a proof from the current state of the members and from earlier proofs. */
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { windowAt } from '../../config/time-window.ts';
import type { JobContext } from '../../context.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import type { ClusterAccess, ClusterView, MemberStatus } from '../../etcd/types.ts';
import { namesIn, sideOf, statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { maximum } from '../../util/arrays.ts';
import { expectedKeys, proofHistory, type KeyEstimate } from './history.ts';
import { planProof, type ProofPlan } from './policy.ts';

export interface PlanContext {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly view: ClusterView;
  readonly catalog: Catalog;
  readonly generationId: string | undefined;
  /** The number of keys, or the input for an estimate if they have not been counted yet. */
  readonly keys: number | KeyEstimate;
  /** The name of the member that streamed the snapshot. */
  readonly source?: string | undefined;
  readonly context: JobContext;
}

/** @throws only when the signal aborts */
export async function prepareProofPlan({
  cluster,
  access,
  view,
  catalog,
  generationId,
  keys,
  source,
  context,
}: PlanContext): Promise<ProofPlan> {
  // On another side, the same revision stands for different data, or does not exist.
  const otherSides = view.divergence?.filter((side) => source !== undefined && !namesIn(side).includes(source));
  const members = view.members.filter(({ id }) => sideOf(otherSides, id) === undefined);
  const statuses = await refreshStatuses(access, { ...view, members }, context.signal);
  const { proofs, sinceMs, disagreement } = proofHistory(catalog, generationId);
  const inUse = maximum([0, ...statuses.map(({ dbSizeInUse }) => dbSizeInUse)]);
  const nowMs = context.now().getTime();
  return planProof({
    statuses,
    keyCount: typeof keys === 'number' ? keys : expectedKeys(catalog, generationId, keys, inUse),
    history: proofs,
    sinceMs,
    disagreeing: disagreement?.members ?? [],
    source,
    config: cluster.proof,
    nowMs,
    inWindow: windowAt(cluster.proof.window, nowMs).open,
  });
}

/**
 * Queries the members again, because one may have gone down or become the leader since.
 * @throws only when the signal aborts
 */
export async function refreshStatuses(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<MemberStatus[]> {
  const fresh = await Promise.all(statusesOf(view).map((status) => refreshStatus(access, status, signal)));
  return fresh.flat();
}

async function refreshStatus(access: ClusterAccess, known: MemberStatus, signal: AbortSignal): Promise<MemberStatus[]> {
  // Another member may respond at this address.
  if (known.balanced === true) return [known];
  try {
    const status = await withMember(access, known.endpoint, (client) => client.status(signal));
    // Only the member list has the name.
    return status.memberId === known.memberId && status.clusterId === known.clusterId ? [{ ...status, name: known.name }] : [];
  } catch {
    signal.throwIfAborted();
    return [];
  }
}
