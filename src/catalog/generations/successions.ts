/**
 * After a recovery, the old cluster may run again beside its successor, and both write to the same stores. The
 * succession records show which backups belong to the history that counts.
 */
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import { graphOf, isReversed, type SuccessionGraph } from '../../format/succession-graph.ts';
import { type Backup, type Catalog, isImported } from '../types.ts';
import { factsOfKind } from './facts.ts';

type Dated = Pick<Backup, 'id' | 'generationId' | 'timeMs' | 'manifest'>;

/** Returns the merged records, oldest first. */
export function successionsOf({ facts }: Pick<Catalog, 'facts'>): Succession[] {
  return mergeSuccessions(factsOfKind(facts, 'succession').map(({ record }) => record));
}

/** Returns the ID of this cluster and those of its predecessors and successors. The set is empty if it has none. */
export function relativesOf(catalog: Pick<Catalog, 'facts'>, clusterId: string): ReadonlySet<string> {
  return graphOf(successionsOf(catalog)).familyOf(clusterId).clusterIds;
}

/** Whether the old cluster took this backup after the recovery. It then neither precedes nor follows the successor's backups. */
export function isAfterRecovery({ id, timeMs, manifest }: Dated, { predecessor, time, source }: Succession): boolean {
  return manifest.clusterId === predecessor && id !== source.backup && timeMs > Date.parse(time);
}

/**
 * Returns the cluster that counts instead of this backup's. The backups that a cluster took before it was recovered are
 * the past of its successor, so they still count.
 */
export function supersederOf(backup: Dated, graph: SuccessionGraph): string | undefined {
  const { clusterId } = backup.manifest;
  const wasReversed = graph.linksTo(clusterId).some(isReversed);
  const wasReplacedBefore = graph.linksFrom(clusterId).some(({ state, record }) => state === 'in-force' && isAfterRecovery(backup, record));
  const hasLost = wasReversed || wasReplacedBefore;
  return hasLost && !isImported(backup) ? graph.supersededBy(clusterId) : undefined;
}

/** Returns the clusters of which an operator has yet to choose one. Nothing of them may be pruned. */
export function contestedIdsOf(catalog: Pick<Catalog, 'facts'>): ReadonlySet<string> {
  const graph = graphOf(successionsOf(catalog));
  return new Set(graph.linksIn('contested').flatMap(({ successor }) => [...graph.familyOf(successor).clusterIds]));
}
