/** Finds the *foreign* backups: those that the owner's rules must not remove. Read the example in generations.ts first. */
import { HOUR_MS } from '../../util/units.ts';
import type { Backup, Catalog } from '../types.ts';
import { currentGeneration, earlierActiveGenerations, isClone, promotionsOf } from './states.ts';
import { backupsBeforeForks } from './continuity.ts';
import { isGuest } from './owner.ts';
import type { Generation } from './types.ts';

/** A cluster without a backup for this long has stopped, even on a monthly schedule. */
const MAX_SILENCE_MS = 32 * 24 * HOUR_MS;
/** Within this time, the original of a copied VM shows itself, even on a daily schedule. */
const FORK_GRACE_MS = 25 * HOUR_MS;

const OWNER_UNKNOWN = 'several clusters use this name, and the endpoints do not lead to the one that took it';
const OF_OTHER_CLUSTER = 'it belongs to another cluster, which may still be running (see release)';

export interface ForeignBackup {
  readonly id: string;
  readonly generationId: string;
  readonly reason: string;
}

/** The change log of their generations stays too. */
export function foreignBackups(catalog: Catalog, nowMs: number): ForeignBackup[] {
  const foreignIds = new Set(foreignGenerations(catalog, nowMs).map(({ id }) => id));
  const foreign = catalog.backups.filter(({ generationId }) => foreignIds.has(generationId));
  const reason = catalog.owner.kind === 'unknown' ? OWNER_UNKNOWN : OF_OTHER_CLUSTER;
  return [...withReason(foreign, reason), ...backupsBeforeRecentFork(catalog, nowMs)];
}

function foreignGenerations(catalog: Catalog, nowMs: number): readonly Generation[] {
  const { generations, owner } = catalog;
  const current = currentGeneration(generations);
  switch (owner.kind) {
    case 'stranger':
    case 'unknown':
      // If all backups are imported, no cluster has stored any that could be foreign.
      return current === undefined ? [] : generations;
    case 'identified':
      // Only the accepted, current generation has a past to prune. Any other owner prunes nothing but its own backups.
      if (current === undefined || isGuest(catalog)) return generations.filter(({ id }) => id !== owner.generationId);
      return foreignToCurrent(catalog, nowMs);
    case 'assumed':
      return foreignToCurrent(catalog, nowMs);
  }
}

/** Returns the clones that may still be running, and the original if the current generation may be a clone itself. */
function foreignToCurrent(catalog: Catalog, nowMs: number): Generation[] {
  const { backups, generations } = catalog;
  const hasRecentBackup = ({ id }: Generation): boolean =>
    backups.some(({ generationId, timeMs }) => generationId === id && timeMs > nowMs - MAX_SILENCE_MS);
  const mayRun = (generation: Generation): boolean => !generation.isReleased && hasRecentBackup(generation);

  const clones = generations.filter(isClone).filter(mayRun);
  const original = possibleOriginalsOf(catalog).findLast(mayRun);
  if (original === undefined) return clones;
  // The generations before the original are its past, which its own rules prune.
  const withItsPast = generations.slice(0, generations.indexOf(original) + 1);
  return [...withItsPast.filter(({ isReleased }) => !isReleased), ...clones];
}

function possibleOriginalsOf({ generations, facts }: Catalog): readonly Generation[] {
  const currentId = currentGeneration(generations)?.id;
  const isPromotedClone = promotionsOf(facts).some(({ generationId }) => generationId === currentId);
  // The original of a promoted clone was seen running, whatever the operator has decided.
  return isPromotedClone ? generations.slice(-2, -1) : earlierActiveGenerations(generations);
}

/** If a copied VM has continued the current generation, everything before the fork belongs to its original. */
function backupsBeforeRecentFork(catalog: Catalog, nowMs: number): ForeignBackup[] {
  const last = backupsBeforeForks(catalog, currentGeneration(catalog.generations)?.id).at(-1);
  if (last === undefined) return [];
  const untilMs = last.timeMs + FORK_GRACE_MS;
  if (nowMs >= untilMs) return [];
  const reason = `kept until ${new Date(untilMs).toISOString()}: the rules and the raft term changed together, as on a copied VM`;
  return withReason(catalog.backups.slice(0, catalog.backups.indexOf(last) + 1), reason);
}

function withReason(backups: readonly Backup[], reason: string): ForeignBackup[] {
  return backups.map(({ id, generationId }) => ({ id, generationId, reason }));
}
