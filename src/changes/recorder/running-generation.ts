/** Finds out which generation a running cluster continues, if several clusters may write to its name. */
import { backupsBeforeForks } from '../../catalog/history/forks.ts';
import { announcedRestore, currentGeneration, newGenerationReason, type ObservedCluster } from '../../catalog/history/generations.ts';
import { generationsOutlivedBy, unendedGenerations } from '../../catalog/history/running.ts';
import type { Catalog, Generation } from '../../catalog/types.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { Manifest } from '../../format/types.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { findLiveDifference } from './live-records.ts';

const COMPARISON_TIMEOUT_MS = 15_000;

/** The cluster must have a quorum, because a lone member of an old cluster does not show that it is in use. */
export interface RunningCluster extends ObservedCluster {
  readonly access: ClusterAccess;
  /** The member whose records are compared. */
  readonly endpoint: string;
}

/** Sets `running`, unless there is only one candidate, or the cluster continues none. */
export async function withRunningGeneration(catalog: Catalog, cluster: RunningCluster, signal: AbortSignal): Promise<Catalog> {
  const candidates = candidatesOf(catalog, cluster.clusterId);
  if (candidates.length < 2) return catalog;
  const sameId = candidates.filter(({ clusterId }) => clusterId === cluster.clusterId);
  const possible = sameId.flatMap((generation) => headIfReached(catalog, generation, cluster) ?? []);

  // A copied VM keeps the cluster ID, so its records decide. If they are compacted, the more similar backup does.
  const hasClone = sameId.some(({ clone }) => clone === true);
  const similarity = ({ member, raftTerm }: Manifest): number =>
    2 * Number(member?.endpoint === cluster.endpoint) + Number(BigInt(raftTerm) === cluster.raftTerm);
  const heads = hasClone ? possible.toSorted((a, b) => similarity(b) - similarity(a)) : possible;
  for (const head of heads) {
    const isObvious = sameId.length === 1 || (heads.length === 1 && head.lineage === candidates[0]?.lineage);
    const comparison = isObvious ? 'consistent' : await compareLive(head, cluster, signal);
    if (comparison === 'failed') break;
    if (comparison === 'consistent') return { ...catalog, running: { lineage: head.lineage } };
  }
  return catalog;
}

/** The current generation comes first. */
function candidatesOf(catalog: Catalog, clusterId: string): Generation[] {
  const current = currentGeneration(catalog.generations);
  if (current === undefined) return [];
  // An operator who has accepted the running cluster expects it to start a generation.
  const isAnnounced = announcedRestore(catalog, clusterId) !== undefined;
  const earlier = isAnnounced ? [] : unendedGenerations(catalog).filter((generation) => !mayBeTakenByCopy(catalog, generation));
  // Any cluster with the same ID has passed the counters of an emptied one.
  const emptied = new Set(catalog.backups.filter(({ emptiedAfter }) => emptiedAfter !== undefined).map(({ manifest }) => manifest.lineage));
  const clones = catalog.generations.filter(
    (each) => each.clone === true && !(each.clusterId === current.clusterId && emptied.has(each.lineage)),
  );
  return [current, ...earlier.toReversed(), ...clones.toReversed()];
}

/** Whether a later generation has the rules that this one had before a fork. That one is then more likely the original. */
function mayBeTakenByCopy(catalog: Catalog, { lineage, clusterId }: Generation): boolean {
  const rules = backupsBeforeForks(catalog, lineage).at(-1)?.manifest.retention;
  if (rules === undefined) return false;
  const later = generationsOutlivedBy(catalog, lineage).filter((each) => each.clusterId === clusterId);
  return catalog.backups.some(({ manifest }) => manifest.retention === rules && later.some((each) => each.lineage === manifest.lineage));
}

/** Returns the newest manifest of the generation, unless the cluster is behind it. */
function headIfReached({ backups }: Catalog, generation: Generation, cluster: ObservedCluster): Manifest | undefined {
  const own = backups.filter(({ manifest }) => manifest.lineage === generation.lineage);
  if (newGenerationReason(cluster, generation, own) !== undefined) return undefined;
  return (own.findLast(({ suspect }) => suspect === undefined) ?? own.at(-1))?.manifest;
}

export async function compareLive(
  manifest: Manifest,
  { access, endpoint }: RunningCluster,
  signal: AbortSignal,
): Promise<'consistent' | 'differs' | 'failed'> {
  try {
    const revision = await withTimeout(COMPARISON_TIMEOUT_MS, signal, (limited) => findLiveDifference(access, endpoint, manifest, limited));
    return revision === undefined ? 'consistent' : 'differs';
  } catch {
    signal.throwIfAborted();
    return 'failed';
  }
}
