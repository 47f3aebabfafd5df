/** Finds the earlier recoveries that a recovery must name. */
import { MAX_PREDECESSORS } from '../../format/claim.ts';
import { mergeSuccessions, type Succession } from '../../format/succession.ts';
import { graphOf } from '../../format/succession-graph.ts';
import type { PastRebuild } from './types.ts';

/** Returns the clusters that this recovery replaces, and then those that the earlier ones have replaced. */
export function ancestorsOf({ rebuild }: PastRebuild, records: readonly Succession[]): string[] {
  const ids = rebuild.clusters.flatMap(({ clusterId }) => clusterId ?? []);
  const graph = graphOf(records);
  const earlier = ids.flatMap((id) => graph.ancestryOf(id).links.toReversed());
  return [...new Set([...ids, ...earlier.map(({ predecessor }) => predecessor)])];
}

/**
 * Adds the recoveries that have led to the old clusters, if only the restored data knows them: a backup can reach a store
 * that the record of its recovery has missed.
 */
export function withRestoredOrigins({ rebuild }: PastRebuild, known: readonly Succession[], restored: readonly Succession[]): Succession[] {
  const graph = graphOf(restored);
  const origins = new Set(rebuild.clusters.flatMap(({ clusterId }) => graph.ancestryOf(clusterId).records));
  const unknown = [...origins].filter(({ id }) => known.every((each) => each.id !== id));
  // Without its withdrawal, an undone recovery of an added cluster would become a rival.
  const undone = unknown.length === 0 ? [] : graph.linksIn('undone').map(({ record }) => record);
  return mergeSuccessions([...unknown, ...undone, ...known]);
}

/** A claim names the ancestors too, because a host and the stores may both have missed the recoveries in between. */
export function claimedBy(run: PastRebuild, records: readonly Succession[]): string[] {
  return ancestorsOf(run, records).slice(0, MAX_PREDECESSORS);
}
