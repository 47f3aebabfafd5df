/** Tells a cluster from its copy before the stores can, which is when only one of them has been backed up since. */
import { backupsBeforeForks } from '../../catalog/history/forks.ts';
import { announcedRestore, currentGeneration, newGenerationReason } from '../../catalog/history/generations.ts';
import { isRestoreRecord } from '../../catalog/history/running.ts';
import type { Catalog } from '../../catalog/types.ts';
import { withoutLogin } from '../../etcd/client/access.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { isListening } from '../../etcd/cluster/address-probes.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, MemberStatus } from '../../etcd/types.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { type ProbedCluster, runningClusterOf } from '../../changes/own-generation.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';

const STATUS_TIMEOUT_MS = 2_000;

/**
 * After a restore or a restart, queries the member that sent the last backup. Its address comes from a store, so it gets
 * no password.
 * @returns that address, if a separate cluster still continues the backups there
 */
export async function findRunningOriginal(catalog: Catalog, probed: ProbedCluster, signal: AbortSignal): Promise<string | undefined> {
  const { view, access } = probed;
  const current = currentGeneration(catalog.generations);
  const last = catalog.backups.findLast(({ manifest, suspect }) => manifest.lineage === current?.lineage && suspect === undefined);
  if (current?.accepted !== true || last?.manifest.member === undefined) return undefined;
  const { endpoint, id: memberId } = last.manifest.member;
  const ownEndpoints = [...view.members, ...view.strays, ...statusesOf(view)].map((each) => each.endpoint);
  if (ownEndpoints.includes(endpoint)) return undefined;

  const observed = observedClusterOf(view);
  const announced = announcedRestore(catalog, observed.clusterId);
  const twin = statusesOf(view).find((status) => hex(status.clusterId) === current.clusterId && hex(status.memberId) === memberId);
  const hasRestarted = twin !== undefined && observed.raftTerm !== BigInt(last.manifest.raftTerm);
  const mayBeCopy = announced === undefined ? hasRestarted : isRestoreRecord(announced);
  if (!mayBeCopy) return undefined;

  const other = await fetchStatus(withoutLogin(access), endpoint, signal);
  if (other === undefined || other.leader === 0n) return undefined;
  if (newGenerationReason({ ...other, clusterId: hex(other.clusterId) }, current, [last]) !== undefined) return undefined;
  if (observed.clusterId !== current.clusterId) return endpoint;

  // One member can have two addresses. Its counters then lie between those of an earlier and a later query.
  if (twin?.memberId !== other.memberId) return undefined;
  const later = await fetchStatus(access, twin.endpoint, signal);
  if (later === undefined) return undefined;
  const counters = ['raftTerm', 'raftIndex', 'revision'] as const;
  return counters.every((name) => twin[name] <= other[name] && other[name] <= later[name]) ? undefined : endpoint;
}

async function fetchStatus(access: ClusterAccess, endpoint: string, signal: AbortSignal): Promise<MemberStatus | undefined> {
  try {
    if (!(await isListening(endpoint, { signal, timeoutMs: STATUS_TIMEOUT_MS }))) return undefined;
    return await withTimeout(STATUS_TIMEOUT_MS, signal, (limited) => withMember(access, endpoint, (client) => client.status(limited)));
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/**
 * Whether a copy has continued the generation of this cluster. The cluster is then still in the raft term of the backup
 * before the fork, which a rollback of its disk would have ended.
 */
export async function isOriginalOfFork(catalog: Catalog, probed: ProbedCluster, signal: AbortSignal): Promise<boolean> {
  const current = currentGeneration(catalog.generations);
  const cluster = runningClusterOf(probed);
  if (current?.accepted !== true || cluster === undefined) return false;
  const last = backupsBeforeForks(catalog, current.lineage).find(({ manifest }) => BigInt(manifest.raftTerm) === cluster.raftTerm);
  if (last === undefined || newGenerationReason(cluster, current, [last]) !== undefined) return false;
  const { compareLive } = await import('../../changes/recorder/running-generation.ts');
  return (await compareLive(last.manifest, cluster, signal)) === 'consistent';
}
