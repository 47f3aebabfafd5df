/** Measures what src/catalog/generations needs to choose the generation of a backup, and to refuse a clone. */
import { randomBytes } from 'node:crypto';
import { assignGeneration, type BackupSource, type ObservedMember, refuseClone } from '../../catalog/generations/assignment.ts';
import { isOriginalOfFork } from '../../catalog/generations/continuity.ts';
import { withOwner, withSurvivorAsOwner, withTentativeOwner } from '../../catalog/generations/owner.ts';
import type { Catalog } from '../../catalog/types.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { liveClusterOf, identifyOwnerByProbe, type ProbedCluster, runningClusterOf } from '../../changes/probe-owner.ts';
import { withoutLogin } from '../../etcd/client/access.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { isListening } from '../../etcd/cluster/address-probes.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, ClusterView, MemberStatus } from '../../etcd/types.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { BackupRun, SnapshotRun } from './backup-run.ts';

const STATUS_TIMEOUT_MS = 2_000;

type ChosenGeneration = Pick<SnapshotRun, 'catalog' | 'assignment'>;

/** @throws WardenError `refused` for a clone or a new generation that the caller must accept first */
export async function chooseGeneration(run: BackupRun, listed: Catalog, view: ClusterView): Promise<ChosenGeneration> {
  // Only a configured endpoint can show that a new history is ours.
  if (view.fallback === 'unconfirmed') run.request = { ...run.request, onNewGeneration: 'refuse' };
  const { request, access } = run;
  const { signal } = run.context;
  const probed = { view, access };
  const observed = observedClusterOf(view);
  const catalog = await identifyOwnerByProbe(withSurvivorAsOwner(listed, observed), probed, signal);

  const running = runningClusterOf(probed);
  const isOriginal = running !== undefined && (await isOriginalOfFork(catalog, liveClusterOf(running, signal)));
  const acceptCluster = request.acceptCluster || isOriginal;
  if (!acceptCluster) await refuseClone(catalog, sourceOf(probed, signal), request);

  const assignment = assignGeneration(catalog, observed, { ...request, acceptCluster }, randomBytes);
  // A run that frees up space for this backup removes nothing of another cluster.
  const { generationId, parent } = assignment;
  const mayStillBeRefused = parent !== undefined && !acceptCluster;
  return { catalog: mayStillBeRefused ? withTentativeOwner(catalog, generationId) : withOwner(catalog, generationId), assignment };
}

export function sourceOf({ view, access }: ProbedCluster, signal: AbortSignal): BackupSource {
  const statuses = statusesOf(view);
  return {
    observed: observedClusterOf(view),
    members: statuses.map(observedMemberOf),
    endpoints: [...view.members, ...view.strays, ...statuses].flatMap(({ endpoint }) => endpoint ?? []),
    queryOwnMember: (endpoint) => queryMember(access, endpoint, signal),
    queryStoredAddress: (endpoint) => queryMember(withoutLogin(access), endpoint, signal),
  };
}

async function queryMember(access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<ObservedMember | undefined> {
  try {
    if (!(await isListening(endpoint, { signal, timeoutMs: STATUS_TIMEOUT_MS }))) return undefined;
    const status = await withTimeout(STATUS_TIMEOUT_MS, signal, (limited) =>
      withMember(access, endpoint, (client) => client.status(limited)),
    );
    return observedMemberOf(status);
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

function observedMemberOf({ endpoint, clusterId, memberId, leader, revision, raftTerm, raftIndex }: MemberStatus): ObservedMember {
  return { endpoint, clusterId: hex(clusterId), memberId: hex(memberId), hasLeader: leader !== 0n, revision, raftTerm, raftIndex };
}
