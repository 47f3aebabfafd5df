/**
 * A suspect mark or a failed check counts without a signature, because it may report real damage. But anyone who can
 * write to a store can add one, so it must not choose an older backup. Pure.
 */
import { refused } from '../../errors.ts';
import { type Mark, MARK_NAMES, MARKS } from '../choice/marks.ts';
import type { Backup, Catalog } from '../types.ts';

/** An unsigned record can cause these marks. */
const FORGEABLE_MARKS: ReadonlySet<Mark> = new Set(['suspect', 'damaged', 'unverified']);

export interface BackupChoice {
  readonly id: string;
  /** The revision up to which the change log continues the backup. */
  readonly revision?: string | undefined;
  /** The backups that the choice was made from, oldest first. Default: all. */
  readonly candidates?: readonly Backup[];
}

type MarkedBackups = Pick<Catalog, 'backups' | 'discreditedIds'>;

/** @returns the backup with newer data that was skipped only because of unsigned records */
export function discreditedAfter(
  { backups, discreditedIds }: MarkedBackups,
  { id, revision, candidates = backups }: BackupChoice,
): Backup | undefined {
  const chosen = candidates.find((backup) => backup.id === id);
  if (discreditedIds === undefined || chosen === undefined) return undefined;
  const newer = candidates.slice(candidates.indexOf(chosen) + 1);
  const skipped = newer.findLast((backup) => discreditedIds.has(backup.id) && hasOnlyForgeableMarks(backup));
  if (skipped === undefined || revision === undefined) return skipped;
  const isReached = skipped.generationId === chosen.generationId && BigInt(revision) >= BigInt(skipped.manifest.revision);
  return isReached ? undefined : skipped;
}

/** @throws WardenError `refused` if only unsigned records decide the choice */
export function requireSignedMarks(catalog: MarkedBackups, choice: BackupChoice): void {
  const skipped = discreditedAfter(catalog, choice);
  if (skipped === undefined) return;
  const { id } = choice;
  const isSuspect = skipped.suspect !== undefined;
  const claim = MARKS[isSuspect ? 'suspect' : 'unverified'].describe(skipped);
  const accepting = isSuspect ? ', which `restore` and `recover` accept with --accept-suspect' : '';
  throw refused(
    `${skipped.id} is newer than ${id}, and only a record without a trusted signature says that ${claim}`,
    `anyone who can write to the store can add such a record. If it is right, rerun the command with the ID ${id}. Otherwise use ${skipped.id}${accepting}`,
  );
}

function hasOnlyForgeableMarks(backup: Backup): boolean {
  return MARK_NAMES.every((mark) => FORGEABLE_MARKS.has(mark) || !MARKS[mark].isOn(backup));
}
