/** Decides whose catalog it is. A listing assumes the current generation; identify.ts can measure it instead. */
import { graphOf } from '../../format/succession-graph.ts';
import { backupsFor } from '../choice.ts';
import type { Backup, Catalog } from '../types.ts';
import { isAnnounced, isRestore } from './announcements.ts';
import { currentGeneration, isAccepted, isClone } from './states.ts';
import { relativesOf, successionsOf } from './successions.ts';
import type { Generation, ObservedMembers, Owner } from './types.ts';

export const ASSUMED_OWNER: Owner = { kind: 'assumed' };

export function withOwner(catalog: Catalog, generationId: string): Catalog {
  return { ...catalog, owner: { kind: 'identified', generationId } };
}

export function withTentativeOwner(catalog: Catalog, generationId: string): Catalog {
  return { ...catalog, owner: { kind: 'identified', generationId, isTentative: true } };
}

/** A *guest* is not the accepted, current cluster of the name. It may remove only what is certainly its own. */
export function isGuest({ owner, generations }: Pick<Catalog, 'owner' | 'generations'>): boolean {
  const current = currentGeneration(generations);
  if (current === undefined || owner.kind === 'assumed') return false;
  return !isIdentifiedAs(owner, current.id) || !isAccepted(current);
}

export function isIdentifiedAs(owner: Owner, generationId: string | undefined): boolean {
  return owner.kind === 'identified' && owner.generationId === generationId;
}

/**
 * Returns the generation that a running cluster should continue. After a recovery, the old cluster and its successor
 * each continue their own, or they would start a new one with every backup. So do a clone and its original.
 * @param clusterId undefined if the running cluster was not probed
 */
export function generationFor(
  catalog: Pick<Catalog, 'generations' | 'facts' | 'owner'>,
  clusterId: string | undefined,
): Generation | undefined {
  const identified = catalog.generations.find(({ id }) => isIdentifiedAs(catalog.owner, id));
  if (identified !== undefined) return identified;

  const current = currentGeneration(catalog.generations);
  if (current === undefined || clusterId === undefined) return current;
  const own = catalog.generations.findLast((each) => each.clusterId === clusterId && each.state !== 'imported');
  if (own === undefined) return current;
  const isRelated = relativesOf(catalog, clusterId).has(current.clusterId);
  const isSuperseded = graphOf(successionsOf(catalog)).isSuperseded(clusterId);
  return isRelated || isSuperseded || isClone(own) ? own : current;
}

/**
 * Returns the backups that count for the schedule and the backup age of a running cluster. A backup of its predecessor
 * or successor does not protect it, nor does one of its clone or original.
 * @param clusterId undefined if the running cluster was not probed
 */
export function backupsOfCluster(
  catalog: Pick<Catalog, 'backups' | 'facts' | 'generations' | 'owner'>,
  clusterId: string | undefined,
): Backup[] {
  const besideCurrent = catalog.generations.slice(0, -1).find(({ id }) => isIdentifiedAs(catalog.owner, id));
  if (besideCurrent !== undefined) return catalog.backups.filter(({ generationId }) => generationId === besideCurrent.id);

  const hasRelatives = clusterId !== undefined && relativesOf(catalog, clusterId).size > 0;
  if (hasRelatives) return backupsFor('related', catalog.backups).filter(({ manifest }) => manifest.clusterId === clusterId);
  return backupsFor('current', catalog.backups);
}

/** The backup of an unaccepted cluster must not lock out a member of the accepted one that has lost its quorum. */
export function withSurvivorAsOwner(catalog: Catalog, { clusterId, hasQuorum }: ObservedMembers): Catalog {
  const lastAccepted = catalog.generations.findLast(isAccepted);
  if (hasQuorum || lastAccepted?.clusterId !== clusterId) return catalog;
  const isCurrent = currentGeneration(catalog.generations)?.clusterId === clusterId;
  return isCurrent ? catalog : withOwner(catalog, lastAccepted.id);
}

/** Whether the owner must be measured before its rules remove anything, because they may be those of a clone. */
export function isOwnerInDoubt(catalog: Catalog): boolean {
  if (catalog.owner.kind !== 'assumed') return false;
  // A released clone counts too: it may still be running, and these may be its rules.
  return catalog.generations.some(isClone) || restoredIdsWithoutBackup(catalog).length > 0;
}

/**
 * Settles an owner in doubt that could not be identified.
 * @param clusterId that of the cluster at the endpoints; undefined if it does not respond
 */
export function unidentifiedOwnerOf(catalog: Catalog, clusterId: string | undefined): Owner {
  const isRestored = restoredIdsWithoutBackup(catalog).some((id) => id === clusterId);
  const isNewlyRestored = isRestored && clusterId !== currentGeneration(catalog.generations)?.clusterId;
  return hasProtectedClone(catalog) || isNewlyRestored ? { kind: 'unknown' } : ASSUMED_OWNER;
}

function hasProtectedClone({ generations }: Catalog): boolean {
  return generations.some((generation) => isClone(generation) && !generation.isReleased);
}

function restoredIdsWithoutBackup(catalog: Catalog): string[] {
  const restoredIds = catalog.facts.filter(isRestore).map(({ clusterId }) => clusterId);
  return restoredIds.filter((clusterId) => isAnnounced(catalog, clusterId));
}
