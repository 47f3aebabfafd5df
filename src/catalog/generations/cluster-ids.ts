/** Tells other commands which clusters the generations stand for: their IDs and their sizes. */
import { graphOf } from '../../format/succession-graph.ts';
import { newestFor } from '../choice.ts';
import type { Catalog } from '../types.ts';
import { announcementsIn, isAnnounced, isRestore } from './announcements.ts';
import { generationFor } from './owner.ts';
import { isAccepted, isClone } from './states.ts';
import { successionsOf } from './successions.ts';
import type { Generation } from './types.ts';

type Known = Pick<Catalog, 'backups' | 'generations' | 'facts'>;

/** Returns all IDs that etcd has assigned to the cluster, as recorded by backups and facts. */
export function clusterIdsOf({ backups, facts }: Pick<Catalog, 'backups' | 'facts'>): readonly string[] {
  return [...new Set([...backups.map(({ manifest }) => manifest.clusterId), ...facts.map(({ clusterId }) => clusterId)])];
}

/** Leaves out the generations that nobody has accepted, which may be unrelated clusters that wrote to the same store. */
export function relatedClusterIds(catalog: Pick<Catalog, 'generations' | 'facts'> | undefined): string[] {
  if (catalog === undefined) return [];
  const accepted = catalog.generations.filter(isAccepted);
  const named = catalog.facts.filter(({ kind }) => kind !== 'clone');
  return [...accepted, ...named].map(({ clusterId }) => clusterId);
}

/** Returns the cluster ID of each accepted generation, oldest first, and then those of later restores and recoveries that have no backup yet. */
export function acceptedClusterIds(catalog: Known): string[] {
  const accepted = catalog.generations.filter((each) => isAccepted(each) && each.state !== 'imported');
  const last = accepted.at(-1);
  const newest = catalog.backups.findLast(({ generationId }) => generationId === last?.id);
  const recoveries = graphOf(successionsOf(catalog)).linksIn('in-force');
  const successors = recoveries.map(({ record }) => ({ clusterId: record.successor, time: record.time }));
  const announced = [...announcementsIn(catalog.facts), ...successors].toSorted((a, b) => a.time.localeCompare(b.time));
  const announcedSince = announced.filter(({ time }) => newest === undefined || Date.parse(time) > newest.timeMs);
  return [...accepted, ...clonesRestoredFrom(last, catalog), ...announcedSince].map(({ clusterId }) => clusterId);
}

/**
 * An old cluster that returns after a restore and takes a backup makes the restored cluster look like a clone. So these
 * clusters still count as accepted, until an operator accepts one.
 */
function clonesRestoredFrom(source: Generation | undefined, { generations, facts }: Known): { readonly clusterId: string }[] {
  const undecided = facts.slice(facts.findLastIndex(({ kind }) => kind === 'acceptance') + 1);
  const cloneClusterIds = new Set(generations.filter(isClone).map(({ clusterId }) => clusterId));
  return undecided
    .filter(isRestore)
    .filter(({ sourceGenerationId, clusterId }) => sourceGenerationId === source?.id && cloneClusterIds.has(clusterId));
}

/** Returns the number of voters before the restore that created the running cluster, if a backup recorded it. */
export function votersBeforeRestore(catalog: Known & Pick<Catalog, 'owner'>, clusterId: string): number | undefined {
  const { backups, generations } = catalog;
  const generation = generationFor(catalog, clusterId);
  const isBackedUp = generation?.clusterId === clusterId;
  const isRightCluster = isBackedUp ? isAccepted(generation) : isAnnounced(catalog, clusterId);
  if (!isRightCluster) return undefined;
  const earlier = isBackedUp ? generations.slice(0, generations.indexOf(generation)) : generations;
  const earlierIds = new Set(earlier.map(({ id }) => id));
  return newestFor('generations', backups, ({ generationId }) => earlierIds.has(generationId))?.manifest.voters;
}

/** Returns the most voters that a backup recorded in the last generation of each cluster, by cluster ID. */
export function votersReached({ backups, generations }: Pick<Catalog, 'backups' | 'generations'>): Record<string, number> {
  const byGeneration = Map.groupBy(backups, ({ generationId }) => generationId);
  const most = (id: string): number => (byGeneration.get(id) ?? []).reduce((max, { manifest }) => Math.max(max, manifest.voters ?? 0), 0);
  const own = generations.filter(({ state }) => state !== 'imported');
  return Object.fromEntries(own.map(({ id, clusterId }) => [clusterId, most(id)]));
}
