/**
 * Notices when an unsigned mark or inherited keys would decide which backup is the latest. A suspect mark or a failed
 * check counts without a signature, because it may report real damage. But anyone who can write to a store can add one,
 * so it must not choose an older backup. Pure.
 */
import { hostFileNoteOf } from '../config/load/default-file.ts';
import { refused } from '../errors.ts';
import { timeOfId } from '../format/ids.ts';
import { type Mark, MARK_NAMES, MARKS } from './choice.ts';
import type { Backup, Catalog } from './types.ts';
import { unsignedBackups } from './unsigned.ts';

/** An unsigned record can cause these marks. */
const FORGEABLE_MARKS: ReadonlySet<Mark> = new Set(['suspect', 'damaged', 'unverified']);

export interface BackupChoice {
  readonly id: string;
  /** The revision up to which the change log continues the backup. */
  readonly revision?: string | undefined;
  /** The backups that the choice was made from, oldest first. Default: all. */
  readonly candidates?: readonly Backup[];
  /** The exclusive end of the time that was asked for. Default: none. */
  readonly untilMs?: number;
}

type MarkedBackups = Pick<Catalog, 'backups' | 'discreditedIds' | 'anomalies' | 'trust'>;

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

/**
 * In a store that the default file lacks, an unsigned backup may well be the newest one of a cron line.
 * @returns the ID of a newer backup that was skipped only because of that file's trusted keys
 */
export function unsignedAfter(catalog: MarkedBackups, { id, untilMs = Infinity }: BackupChoice): string | undefined {
  if (catalog.trust?.isForOtherStores !== true) return undefined;
  return unsignedBackups(catalog).findLast((other) => other > id && timeOfId(other)! < untilMs);
}

/** @throws WardenError `refused` if only unsigned records, or inherited keys, decide the choice */
export function requireSignedMarks(catalog: MarkedBackups, choice: BackupChoice): void {
  const { id } = choice;
  const unsigned = unsignedAfter(catalog, choice);
  if (unsigned !== undefined)
    throw refused(
      `${unsigned} is newer than ${id}, but no trusted key has signed it`,
      `if it is yours, rerun the command with its ID, which \`restore\`, \`recover\` and \`export\` accept with --accept-unsigned. Otherwise use ${id}${hostFileNoteOf(catalog.trust)}`,
    );
  const skipped = discreditedAfter(catalog, choice);
  if (skipped === undefined) return;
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
