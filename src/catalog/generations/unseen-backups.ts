/**
 * Finds the backups whose writes `accept-cluster` has not shown. An operator can accept a running cluster before its
 * first backup, and until then the old cluster can take more. Pure.
 */
import { backupsFor } from '../choice.ts';
import type { Backup, Catalog } from '../types.ts';
import { announcedStartOf, firstBackupsOf } from './announcements.ts';
import { factsOfKind } from './facts.ts';
import { isAccepted } from './states.ts';

type Listed = Pick<Catalog, 'backups' | 'facts' | 'generations'>;

/** IDs start with their time. With the highest one, no listed backup can pass for a later one, whatever the clocks say. */
export function highestBackupId({ backups }: Pick<Catalog, 'backups'>): string | undefined {
  const ids = backupsFor('own', backups).map(({ id }) => id);
  return ids.toSorted().at(-1);
}

/** Returns the backups with writes that such an acceptance has ended without having seen them. */
export function unseenBackupsOf(catalog: Listed): Backup[] {
  const lastSeen = lastSeenBackupOf(catalog);
  if (lastSeen === undefined) return [];
  const ended = catalog.generations.filter(({ state, isReleased }) => state === 'ended' && !isReleased);
  const endedIds = new Set(ended.map(({ id }) => id));
  const hasSameData = ({ generationId, manifest }: Backup): boolean =>
    generationId === lastSeen.generationId && manifest.revision === lastSeen.manifest.revision;
  return catalog.backups.filter((backup) => backup.id > lastSeen.id && endedIds.has(backup.generationId) && !hasSameData(backup));
}

/** @returns undefined once that generation is accepted again or replaced, or retention has removed the backup */
function lastSeenBackupOf({ backups, facts, generations }: Listed): Backup | undefined {
  const acceptedId = generations.findLast(isAccepted)?.id;
  const isAcceptedAgain = factsOfKind(facts, 'acceptance').some(({ generationId }) => generationId === acceptedId);
  if (isAcceptedAgain) return undefined;
  const firsts = firstBackupsOf(backups);
  const acceptance = factsOfKind(facts, 'advance-acceptance').findLast(
    (fact) => announcedStartOf(fact, firsts)?.generationId === acceptedId,
  );
  return backups.find(({ id }) => id === acceptance?.backup);
}
