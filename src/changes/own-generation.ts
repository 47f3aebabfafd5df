/** Tells a catalog which generation the cluster at the configured endpoints continues. */
import { announcedRestore, currentGeneration } from '../catalog/history/generations.ts';
import { isRestoreRecord } from '../catalog/history/running.ts';
import { settingsOf } from '../catalog/signing/settings.ts';
import type { Catalog } from '../catalog/types.ts';
import type { RunningCluster } from './recorder/running-generation.ts';
import type { JobContext } from '../context.ts';
import { accessOf } from '../etcd/client/access.ts';
import { chooseMembers } from '../etcd/cluster/snapshot-candidates.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import { withTimeout } from '../util/timeouts.ts';
import { observedClusterOf } from './observed-cluster.ts';

const PROBE_TIMEOUT_MS = 10_000;

type ProbeContext = Pick<JobContext, 'config' | 'logger' | 'signal'>;

export interface ProbedCluster {
  readonly view: ClusterView;
  readonly access: ClusterAccess;
}

/** @returns undefined without a quorum */
export function runningClusterOf({ view, access }: ProbedCluster): RunningCluster | undefined {
  const [member] = view.quorum ? chooseMembers(view, 'follower') : [];
  return member && { ...observedClusterOf(view), access, endpoint: member.status.endpoint };
}

export async function identifyGeneration(catalog: Catalog, probed: ProbedCluster | undefined, signal: AbortSignal): Promise<Catalog> {
  if (probed === undefined || catalog.generations.length < 2) return catalog;
  const cluster = runningClusterOf(probed);
  // If the endpoints also lead to the current cluster, that has replaced this one on its own hosts.
  const currentId = currentGeneration(catalog.generations)?.clusterId;
  const isReplaced = cluster?.clusterId !== currentId && probed.view.strays.some(({ clusterId }) => hex(clusterId) === currentId);
  if (cluster === undefined || isReplaced) return catalog;
  const { withRunningGeneration } = await import('./recorder/running-generation.ts');
  return withRunningGeneration(catalog, cluster, signal);
}

/** For work that usually needs no etcd. It probes the cluster only if the stores have a generation that is not accepted. */
export async function probeGeneration(catalog: Catalog, context: ProbeContext): Promise<Catalog> {
  if (catalog.generations.every(({ accepted }) => accepted)) return catalog;
  return identifyGeneration(catalog, await probeConfigured(catalog, context), context.signal);
}

/** Rules belong to a cluster. Beside a clone, a cluster that cannot be identified therefore owns no generation. */
export async function probeOwnerOfRules(catalog: Catalog, context: ProbeContext): Promise<Catalog> {
  const hasClone = catalog.generations.some(({ clone, released }) => clone === true && !released);
  const restoredIds = catalog.acceptances.filter(isRestoreRecord).map(({ clusterId }) => clusterId);
  const withoutBackup = restoredIds.filter((clusterId) => announcedRestore(catalog, clusterId) !== undefined);
  if (catalog.running !== undefined || (!hasClone && withoutBackup.length === 0)) return catalog;

  const probed = await probeConfigured(catalog, context);
  const identified = await identifyGeneration(catalog, probed, context.signal);
  if (identified.running !== undefined) return identified;
  const clusterId = probed && hex(probed.view.clusterId);
  const isNewlyRestored = withoutBackup.some((id) => id === clusterId && id !== currentGeneration(catalog.generations)?.clusterId);
  return hasClone || isNewlyRestored ? { ...catalog, running: { lineage: undefined } } : catalog;
}

/** @returns undefined if the cluster is only watched, or does not respond */
async function probeConfigured({ cluster }: Catalog, { config, logger, signal }: ProbeContext): Promise<ProbedCluster | undefined> {
  const settings = settingsOf(config, cluster);
  if (settings === undefined || !Object.hasOwn(config.clusters, settings.name)) return undefined;
  const { probeCluster } = await import('../etcd/cluster/probe.ts');
  try {
    const access = accessOf(settings);
    const view = await withTimeout(PROBE_TIMEOUT_MS, signal, (limited) => probeCluster(access, { signal: limited, logger }));
    return { view, access };
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}
