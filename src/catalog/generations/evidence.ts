/**
 * Decides whose retention rules a process has. Two kinds of evidence can show that the backups have another owner: the
 * cluster at the endpoints that the user gave, and a refusal on this host. Without either, the stores alone decide.
 */
import { newestFor } from '../choice.ts';
import type { Catalog } from '../types.ts';
import { isAnnounced } from './announcements.ts';
import { isOriginalOfFork, newGenerationReason } from './continuity.ts';
import { isIdentifiedAs } from './owner.ts';
import { generationOfRefused, isInForce, type Refusal } from './refusal.ts';
import { currentGeneration } from './states.ts';
import { relativesOf } from './successions.ts';
import type { Generation, LiveCluster, Owner } from './types.ts';

/** The cluster at the endpoints that the user gave. */
export interface RespondingCluster {
  readonly clusterId: string;
  /** Undefined without a quorum, because its members may then just be lagging. */
  readonly live: LiveCluster | undefined;
  /** Returns the address of a separate cluster with the same IDs that continues the backups. */
  readonly findOriginal: () => Promise<string | undefined>;
}

export type Relation = { readonly clusterId: string } & (
  | { readonly kind: 'unrelated'; readonly reason: string }
  /** A restore, a recovery or an operator has linked it to the backups. */
  | { readonly kind: 'linked' }
  /** A copied VM has continued its generation, which therefore has the backups of both. */
  | { readonly kind: 'displaced' }
  /** Nothing contradicts that it took the backups of this generation. */
  | { readonly kind: 'continues'; readonly generationId: string; readonly hasMatchingRecords: boolean }
);

export interface Evidence {
  /** Undefined if the user gave no endpoints, or they do not respond. */
  readonly relation: Relation | undefined;
  readonly refusals: readonly Refusal[];
}

/** @param catalog with the owner that identify.ts has found, if any */
export async function findRelation(catalog: Catalog, cluster: RespondingCluster): Promise<Relation | undefined> {
  const { clusterId } = cluster;
  const current = currentGeneration(catalog.generations);
  if (current === undefined) return undefined;
  const isRelative = clusterId !== current.clusterId && relativesOf(catalog, clusterId).has(current.clusterId);
  if (isRelative || isAnnounced(catalog, clusterId)) return { kind: 'linked', clusterId };

  const identified = catalog.generations.find(({ id }) => isIdentifiedAs(catalog.owner, id));
  const generation = identified ?? catalog.generations.findLast((each) => each.state !== 'imported' && each.clusterId === clusterId);
  if (generation === undefined)
    return { kind: 'unrelated', clusterId, reason: `its ID is ${clusterId}, but the backups are from cluster ${current.clusterId}` };

  const relation = await compareHistory(catalog, generation, cluster);
  if (relation.kind !== 'unrelated' || cluster.live === undefined) return relation;
  return (await isOriginalOfFork(catalog, cluster.live)) ? { kind: 'displaced', clusterId } : relation;
}

/** Equal IDs prove little: every etcd with default settings has the same, and so has a copied VM. */
async function compareHistory(catalog: Catalog, generation: Generation, cluster: RespondingCluster): Promise<Relation> {
  const { clusterId, live } = cluster;
  const unrelated = (reason: string): Relation => ({ kind: 'unrelated', clusterId, reason });
  const continues = { kind: 'continues', clusterId, generationId: generation.id } as const;
  const backups = catalog.backups.filter(({ generationId }) => generationId === generation.id);
  const newest = newestFor('reference', backups);
  if (live === undefined || newest === undefined) return { ...continues, hasMatchingRecords: false };

  const movedBack = newGenerationReason(live, generation, backups);
  if (movedBack !== undefined) return unrelated(movedBack);
  const records = await live.compareRecords(newest.manifest);
  if (records.kind === 'other') return unrelated(`its records are not those of backup ${newest.id}`);
  const original = generation === currentGeneration(catalog.generations) ? await cluster.findOriginal() : undefined;
  if (original !== undefined) return unrelated(`it is a clone of the cluster at ${original}`);
  return { ...continues, hasMatchingRecords: records.kind === 'same' };
}

/** @param catalog with the owner that applies without evidence */
export function ownerByEvidence(catalog: Catalog, { relation, refusals }: Evidence): Owner {
  if (relation?.kind === 'unrelated')
    return { kind: 'stranger', evidence: 'endpoints', reason: `the endpoints lead to a different cluster: ${relation.reason}` };

  const refusal = refusals.findLast((each) => isInForce(each, catalog) && !isDisproved(each, relation));
  if (refusal !== undefined) {
    const own = generationOfRefused(refusal, catalog);
    if (own !== undefined) return { kind: 'identified', generationId: own.id };
    const reason = `on ${refusal.time}, this host's backup of cluster ${refusal.clusterId} was refused, and it has stored none since`;
    return { kind: 'stranger', evidence: 'refusal', reason };
  }

  if (relation?.kind === 'displaced') return { kind: 'unknown' };
  if (relation?.kind !== 'continues') return catalog.owner;
  // Beside a clone with the same ID, it is not enough that nothing contradicts.
  const mayBeClone = catalog.owner.kind === 'unknown' && relation.generationId === currentGeneration(catalog.generations)?.id;
  return mayBeClone ? catalog.owner : { kind: 'identified', generationId: relation.generationId };
}

/** Whether the endpoints now lead to a cluster that is not the refused one, as after a typing error was corrected. */
function isDisproved(refusal: Refusal, relation: Relation | undefined): boolean {
  if (relation === undefined) return false;
  if (relation.clusterId !== refusal.clusterId) return true;
  if (relation.kind !== 'continues') return false;
  if (!refusal.generationIds.includes(relation.generationId)) return true;
  // The records of a clone match too.
  return refusal.cause === 'history' && relation.hasMatchingRecords;
}
