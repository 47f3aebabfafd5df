/** Reads what a recorder must know about the cluster and its backups before it starts. */
import { newestFor } from '../../catalog/choice.ts';
import { detectGeneration } from '../../catalog/generations/continuity.ts';
import { identifyOwner } from '../../catalog/generations/identify.ts';
import { catalogCache, readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import type { Config } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { MemberClient } from '../../etcd/client/member-client.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { chooseMembers } from '../../etcd/cluster/snapshot-candidates.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { Store } from '../../store/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { clusterText } from '../../util/names.ts';
import { liveClusterOf, type RunningCluster } from '../probe-owner.ts';
import type { KnownBackups } from './start-position.ts';
import type { RecorderGate } from './uploads.ts';

/**
 * Queries one member after a linearizable read, because a lagging member would look like a rollback. The read also
 * renews an expired auth token, which a watch cannot do. The client is that of a follower if possible, because the
 * leader is busier.
 * @param avoid the endpoint of a member that is used only if no other member responds
 * @throws WardenError `unreachable`, `no-quorum` and others
 */
export async function connectToCluster(
  access: ClusterAccess,
  { signal, logger, avoid }: { readonly signal: AbortSignal; readonly logger: Logger; readonly avoid?: string | undefined },
): Promise<RunningCluster & { readonly client: MemberClient }> {
  const view = await probeCluster(access, { signal, logger });
  const members = chooseMembers(view, 'follower');
  const best = members.find(({ status }) => status.endpoint !== avoid) ?? members[0];
  if (best === undefined) throw new WardenError('unreachable', `no member of ${clusterText(view.cluster)} responds`);
  const client = new MemberClient(access, best.status.endpoint);
  try {
    await client.linearizableRead(signal);
    const { clusterId, revision, raftTerm, raftIndex } = await client.status(signal);
    return { clusterId: hex(clusterId), revision, raftTerm, raftIndex, access, endpoint: best.status.endpoint, client };
  } catch (error) {
    client.close();
    throw error;
  }
}

/** Also updates the gate. @throws when the signal aborts, or the identity that gives the recipients is unreadable */
export async function readBackups(
  stores: readonly Store[],
  cluster: string,
  observed: RunningCluster,
  { config, gate, signal }: { readonly config: Config; readonly gate: RecorderGate; readonly signal: AbortSignal },
): Promise<KnownBackups> {
  const options = { cache: catalogCache(config), timeoutMs: SLOW_STORE_TIMEOUT_MS };
  const catalog = await readTrustedCatalog(stores, cluster, { config, signal }, options);
  await gate.update(catalog, stores);
  if (catalog.unreachable.length === stores.length) return { generation: undefined, backup: undefined };
  const identified = await identifyOwner(catalog, liveClusterOf(observed, signal));
  const generation = detectGeneration(identified, observed);
  if (generation.kind !== 'same') return { generation: generation.kind, backup: undefined };
  const { generationId } = generation;
  const newest = newestFor('readable', catalog.backups, (backup) => backup.generationId === generationId);
  return {
    generation: 'same',
    backup: newest && {
      generationId,
      revision: BigInt(newest.manifest.revision),
      timeMs: newest.timeMs,
      records: newest.manifest.history?.records ?? [],
    },
  };
}
