/**
 * Measures the cluster at the configured endpoints, so that src/catalog/generations can decide who owns a catalog. It is
 * in this directory because it compares records with a watch, as the recorder does.
 */
import { identifyOwner } from '../catalog/generations/identify.ts';
import { currentGeneration, isAccepted } from '../catalog/generations/states.ts';
import type { LiveCluster, ObservedCluster } from '../catalog/generations/types.ts';
import { settingsOf } from '../catalog/signing.ts';
import { differenceAt } from '../catalog/history/fingerprints.ts';
import type { Catalog } from '../catalog/types.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { chooseMembers } from '../etcd/cluster/snapshot-candidates.ts';
import { hex } from '../etcd/ids.ts';
import { isReplayBounded } from '../etcd/kv/pages.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import { SAME_HISTORY, unknownBecause } from '../format/history-comparison.ts';
import { withTimeout } from '../util/timeouts.ts';
import { observedClusterOf } from './observed-cluster.ts';

const PROBE_TIMEOUT_MS = 10_000;
const COMPARISON_TIMEOUT_MS = 15_000;

type ProbeContext = Pick<JobContext, 'config' | 'logger' | 'signal'>;

export interface ProbedCluster {
  readonly view: ClusterView;
  readonly access: ClusterAccess;
}

/** Has neither field if the cluster is only watched. */
export interface ProbeOutcome {
  readonly probed?: ProbedCluster;
  readonly failure?: Error;
}

/** A cluster with a quorum, and the member whose records are compared. */
export interface RunningCluster extends ObservedCluster {
  readonly access: ClusterAccess;
  readonly endpoint: string;
}

export function identifyOwnerByProbe(catalog: Catalog, probed: ProbedCluster | undefined, signal: AbortSignal): Promise<Catalog> {
  return identifyOwnerAs(catalog, probed, (cluster) => liveClusterOf(cluster, signal));
}

/** For `status` and `doctor`, which only inform. If a comparison could make etcd load too much, the records count as compacted. */
export function identifyOwnerForReport(catalog: Catalog, probed: ProbedCluster | undefined, signal: AbortSignal): Promise<Catalog> {
  const mayCompare = probed?.view.members.every(({ status }) => isReplayBounded(status?.dbSizeInUse ?? 0)) === true;
  return identifyOwnerAs(catalog, probed, (cluster): LiveCluster => {
    const live = liveClusterOf(cluster, signal);
    const skipped = unknownBecause('no-overlap', 'the database is too large for a comparison');
    return mayCompare ? live : { ...live, compareRecords: () => Promise.resolve(skipped) };
  });
}

async function identifyOwnerAs(
  catalog: Catalog,
  probed: ProbedCluster | undefined,
  liveOf: (cluster: RunningCluster) => LiveCluster,
): Promise<Catalog> {
  if (probed === undefined || catalog.generations.length < 2) return catalog;
  const cluster = runningClusterOf(probed);
  if (cluster === undefined) return catalog;
  return hasCurrentAsStray(catalog, probed.view) ? catalog : identifyOwner(catalog, liveOf(cluster));
}

/** If the endpoints also lead to the current cluster, that has replaced the one that responds on its own hosts. */
export function hasCurrentAsStray({ generations }: Catalog, view: ClusterView): boolean {
  const currentId = currentGeneration(generations)?.clusterId;
  return hex(view.clusterId) !== currentId && view.strays.some(({ clusterId }) => hex(clusterId) === currentId);
}

/** For work that usually needs no etcd. It probes the cluster only if the stores have a generation that is not accepted. */
export async function probeOwnerIfUnaccepted(catalog: Catalog, context: ProbeContext): Promise<Catalog> {
  if (catalog.generations.every(isAccepted)) return catalog;
  const { probed } = await probeConfigured(catalog, context);
  return identifyOwnerByProbe(catalog, probed, context.signal);
}

/** @returns undefined without a quorum */
export function runningClusterOf({ view, access }: ProbedCluster): RunningCluster | undefined {
  const [member] = view.quorum ? chooseMembers(view, 'follower') : [];
  return member && { ...observedClusterOf(view), access, endpoint: member.status.endpoint };
}

export function liveClusterOf(
  { clusterId, revision, raftTerm, raftIndex, access, endpoint }: RunningCluster,
  signal: AbortSignal,
): LiveCluster {
  return {
    clusterId,
    revision,
    raftTerm,
    raftIndex,
    endpoint,
    async compareRecords(manifest) {
      const { compareLiveRecords } = await import('./recorder/live-records.ts');
      try {
        const { difference, hasMatch } = await withTimeout(COMPARISON_TIMEOUT_MS, signal, (limited) =>
          compareLiveRecords(access, endpoint, manifest, limited),
        );
        if (difference !== undefined) return differenceAt(difference);
        return hasMatch ? SAME_HISTORY : unknownBecause('no-overlap', 'etcd has compacted all fingerprinted revisions');
      } catch {
        signal.throwIfAborted();
        return unknownBecause('unreadable', `the records of ${endpoint} cannot be read`);
      }
    },
  };
}

/** @throws only when the signal aborts */
export async function probeConfigured({ cluster }: Catalog, { config, logger, signal }: ProbeContext): Promise<ProbeOutcome> {
  const settings = settingsOf(config, cluster);
  if (settings === undefined || !Object.hasOwn(config.clusters, settings.name)) return {};
  const { probeCluster } = await import('../etcd/cluster/probe.ts');
  try {
    const access = accessOf(settings);
    const view = await withTimeout(PROBE_TIMEOUT_MS, signal, (limited) => probeCluster(access, { signal: limited, logger }));
    return { probed: { view, access } };
  } catch (error) {
    signal.throwIfAborted();
    return { failure: asError(error) };
  }
}
