/**
 * An operator can accept a running cluster before its first backup. Until that backup, the old cluster can take more,
 * whose writes `accept-cluster` has not shown. Pure.
 */
import { type Backup, type Catalog, isImported } from '../types.ts';
import { factsOfKind } from './facts.ts';

/** IDs start with their time. With the highest one, no listed backup can pass for a later one, whatever the clocks say. */
export function highestBackupId({ backups }: Pick<Catalog, 'backups'>): string | undefined {
  const ids = backups.filter((backup) => !isImported(backup)).map(({ id }) => id);
  return ids.toSorted().at(-1);
}

/** Returns the backups that such an acceptance has ended without having seen them. Any later decision covers them. */
export function unseenBackupsOf({ backups, facts, generations }: Pick<Catalog, 'backups' | 'facts' | 'generations'>): Backup[] {
  const decision = factsOfKind(facts, 'acceptance', 'advance-acceptance', 'restore', 'restore-without-record', 'succession').at(-1);
  const lastSeenId = decision?.kind === 'advance-acceptance' ? decision.backup : undefined;
  if (lastSeenId === undefined) return [];
  const endedIds = new Set(generations.filter(({ state, isReleased }) => state === 'ended' && !isReleased).map(({ id }) => id));
  return backups.filter(({ id, generationId }) => id > lastSeenId && endedIds.has(generationId));
}
