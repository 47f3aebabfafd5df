/** Finds out which generation a running cluster continues, if several clusters may write to its name. */
import { isUncontradicted, SAME_HISTORY } from '../../format/history-comparison.ts';
import type { Manifest } from '../../format/types.ts';
import { newestFor } from '../choice.ts';
import type { Catalog } from '../types.ts';
import { isAnnounced } from './announcements.ts';
import { mayBeTakenByCopy, newGenerationReason } from './continuity.ts';
import { withOwner } from './owner.ts';
import { currentGeneration, earlierActiveGenerations, isClone } from './states.ts';
import type { Generation, LiveCluster, ObservedCluster } from './types.ts';

interface Match {
  readonly generation: Generation;
  readonly head: Manifest;
}

/** Leaves the owner as it is if there is only one candidate, if the cluster continues none, or if a comparison fails. */
export async function identifyOwner(catalog: Catalog, cluster: LiveCluster): Promise<Catalog> {
  const candidates = candidatesOf(catalog, cluster.clusterId);
  if (candidates.length < 2) return catalog;
  const withSameId = candidates.filter(({ clusterId }) => clusterId === cluster.clusterId);
  const byCounters = withSameId.flatMap((generation) => matchByCounters(catalog, generation, cluster) ?? []);

  // A copied VM keeps the cluster ID, so its records decide. If they are compacted, the more similar backup does.
  const matches = withSameId.some(isClone) ? mostSimilarFirst(byCounters, cluster) : byCounters;
  const matchesOnlyCurrent = matches.length === 1 && matches[0]?.generation === currentGeneration(catalog.generations);
  const isObvious = withSameId.length === 1 || matchesOnlyCurrent;
  for (const { generation, head } of matches) {
    const comparison = isObvious ? SAME_HISTORY : await cluster.compareRecords(head);
    if (isUncontradicted(comparison)) return withOwner(catalog, generation.id);
    if (comparison.kind === 'unknown') break;
  }
  return catalog;
}

/** Returns the generations that the cluster may continue: the current one, then earlier ones, then clones. */
function candidatesOf(catalog: Catalog, clusterId: string): Generation[] {
  const current = currentGeneration(catalog.generations);
  if (current === undefined) return [];
  // An operator who has accepted the running cluster expects it to start a generation.
  const active = isAnnounced(catalog, clusterId) ? [] : earlierActiveGenerations(catalog.generations);
  const earlier = active.filter((generation) => !mayBeTakenByCopy(catalog, generation));
  // Any cluster with the same ID has passed the counters of an emptied one.
  const emptiedIds = new Set(
    catalog.backups.filter(({ emptiedAfter }) => emptiedAfter !== undefined).map(({ generationId }) => generationId),
  );
  const wouldAlwaysMatch = (clone: Generation): boolean => clone.clusterId === current.clusterId && emptiedIds.has(clone.id);
  const clones = catalog.generations.filter((generation) => isClone(generation) && !wouldAlwaysMatch(generation));
  return [current, ...earlier.toReversed(), ...clones.toReversed()];
}

/** @returns undefined if the cluster is behind a backup of the generation */
function matchByCounters({ backups }: Catalog, generation: Generation, cluster: ObservedCluster): Match | undefined {
  const own = backups.filter(({ generationId }) => generationId === generation.id);
  if (newGenerationReason(cluster, generation, own) !== undefined) return undefined;
  const newest = newestFor('reference', own) ?? own.at(-1);
  return newest && { generation, head: newest.manifest };
}

/** The same address counts for more than the same raft term. */
function mostSimilarFirst(matches: readonly Match[], { endpoint, raftTerm }: LiveCluster): Match[] {
  const similarityOf = ({ head }: Match): number =>
    2 * Number(head.member?.endpoint === endpoint) + Number(BigInt(head.raftTerm) === raftTerm);
  return matches.toSorted((a, b) => similarityOf(b) - similarityOf(a));
}
