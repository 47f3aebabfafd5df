/** Decides which backups a restore may choose without their ID. Pure. */
import { MARKS } from './choice/marks.ts';
import { countsFor, excludingMarkOf, newestFor } from './choice/selectors.ts';
import { confirmedIdsOf, isAccepted } from './generations/states.ts';
import type { Backup, Catalog } from './types.ts';

/** @returns why the backup is restored only when specified by ID; undefined for a good backup */
export function defectOf(backup: Backup): string | undefined {
  const mark = excludingMarkOf('restore', backup);
  return mark === undefined ? undefined : MARKS[mark].describe(backup);
}

export function isEligible(backup: Backup): boolean {
  return countsFor('restore', backup);
}

/**
 * Returns the backup that guards compare a cluster with. A schedule backs up whatever runs at the endpoints, so the
 * backup of an unaccepted cluster is no evidence that this cluster is the right one.
 */
export function newestAcceptedBackup(catalog: Pick<Catalog, 'backups' | 'generations'>): Backup | undefined {
  return newestFor('restore', acceptedBackups(catalog));
}

/** Whether the newest accepted backup is of a generation that only precedes a confirmed one. */
export function isNewestAcceptedUnconfirmed(catalog: Pick<Catalog, 'backups' | 'generations' | 'facts'>): boolean {
  const backup = newestAcceptedBackup(catalog);
  return backup !== undefined && !confirmedIdsOf(catalog.backups, catalog.facts).has(backup.generationId);
}

export function acceptedBackups({ backups, generations }: Pick<Catalog, 'backups' | 'generations'>): Backup[] {
  const unaccepted = new Set(generations.filter((each) => !isAccepted(each)).map(({ id }) => id));
  return backups.filter((backup) => !unaccepted.has(backup.generationId));
}
