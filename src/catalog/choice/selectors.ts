/** Chooses backups for a purpose of purposes.ts. All lists are oldest first, like the catalog. Pure. */
import type { Backup } from '../types.ts';
import { type Mark, MARK_NAMES, MARKS } from './marks.ts';
import { LAST, NO, type Purpose, PURPOSES, type Tolerance } from './purposes.ts';

export function countsFor(purpose: Purpose, backup: Backup): boolean {
  return excludingMarkOf(purpose, backup) === undefined;
}

export function backupsFor(purpose: Purpose, backups: readonly Backup[]): Backup[] {
  return backups.filter((backup) => countsFor(purpose, backup));
}

/**
 * Returns the newest backup that counts, and a last resort only if there is no other.
 * @param matches a condition on anything but marks, such as the generation
 */
export function newestFor(
  purpose: Purpose,
  backups: readonly Backup[],
  matches: (backup: Backup) => boolean = () => true,
): Backup | undefined {
  const counts = (backup: Backup): boolean => matches(backup) && countsFor(purpose, backup);
  const isLastResort = (backup: Backup): boolean => firstMarkOf(backup, purpose, LAST) !== undefined;
  return backups.findLast((backup) => counts(backup) && !isLastResort(backup)) ?? backups.findLast(counts);
}

/** @returns undefined if the backup counts */
export function excludingMarkOf(purpose: Purpose, backup: Backup): Mark | undefined {
  return firstMarkOf(backup, purpose, NO);
}

/** Whether this store alone can restore the backup. */
export function isRestorableFrom(store: string, backup: Backup): boolean {
  return countsFor('restorable', backup) && backup.copies.some((copy) => copy.store === store && copy.verified);
}

/** Returns the backups that `verify latest` checks. If the newest is lagging, a restore uses the one that it lags behind. */
export function latestToVerify(backups: readonly Backup[]): Backup[] {
  const newest = newestFor('verify', backups);
  return backups.filter((backup) => backup === newest || backup.id === newest?.behind);
}

function firstMarkOf(backup: Backup, purpose: Purpose, tolerance: Tolerance): Mark | undefined {
  const { marks } = PURPOSES[purpose];
  return MARK_NAMES.find((mark) => marks[mark] === tolerance && MARKS[mark].isOn(backup));
}
