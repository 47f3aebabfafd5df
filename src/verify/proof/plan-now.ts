/** Plans a proof from the current state of the members and from earlier proofs. */
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { windowAt } from '../../config/window.ts';
import type { JobContext } from '../../context.ts';
import { withMember } from '../../etcd/member.ts';
import type { ClusterAccess, ClusterView, MemberStatus } from '../../etcd/types.ts';
import { statusesOf } from '../../etcd/view.ts';
import { expectedKeys, proofHistory, type Keys } from './history.ts';
import { planProof, type ProofPlan } from './policy.ts';

export interface PlanSetting {
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly view: ClusterView;
  readonly catalog: Catalog;
  readonly lineage: string | undefined;
  /** The number of keys, or the input for an estimate if they have not been counted yet. */
  readonly keys: number | Keys;
  /** The name of the member that streamed the snapshot. */
  readonly source?: string | undefined;
  readonly context: JobContext;
}

/** @throws only when the signal aborts */
export async function planNow({ cluster, access, view, catalog, lineage, keys, source, context }: PlanSetting): Promise<ProofPlan> {
  const statuses = await freshStatuses(access, view, context.signal);
  const { proofs, sinceMs, disagreement } = proofHistory(catalog, lineage);
  const inUse = Math.max(0, ...statuses.map(({ dbSizeInUse }) => dbSizeInUse));
  const nowMs = context.now().getTime();
  return planProof({
    statuses,
    keyCount: typeof keys === 'number' ? keys : expectedKeys(catalog, lineage, keys, inUse),
    history: proofs,
    sinceMs,
    doubted: disagreement?.members ?? [],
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
export async function freshStatuses(access: ClusterAccess, view: ClusterView, signal: AbortSignal): Promise<MemberStatus[]> {
  const fresh = await Promise.all(statusesOf(view).map((status) => freshStatus(access, status, signal)));
  return fresh.flat();
}

async function freshStatus(access: ClusterAccess, known: MemberStatus, signal: AbortSignal): Promise<MemberStatus[]> {
  try {
    const status = await withMember(access, known.endpoint, (client) => client.status(signal));
    // Only the member list has the name.
    return status.memberId === known.memberId && status.clusterId === known.clusterId ? [{ ...status, name: known.name }] : [];
  } catch {
    signal.throwIfAborted();
    return [];
  }
}
