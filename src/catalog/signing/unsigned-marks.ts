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

/** @throws WardenError `refused` if newer data was skipped only because of unsigned records */
export function requireSignedMarks(
  { backups, discreditedIds }: Pick<Catalog, 'backups' | 'discreditedIds'>,
  { id, revision, candidates = backups }: BackupChoice,
): void {
  const chosen = candidates.find((backup) => backup.id === id);
  if (discreditedIds === undefined || chosen === undefined) return;
  const newer = candidates.slice(candidates.indexOf(chosen) + 1);
  const skipped = newer.findLast((backup) => discreditedIds.has(backup.id) && hasOnlyForgeableMarks(backup));
  if (skipped === undefined) return;
  const isReached = skipped.generationId === chosen.generationId && BigInt(revision ?? -1) >= BigInt(skipped.manifest.revision);
  if (isReached) return;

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
