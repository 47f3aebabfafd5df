import { hostFileNoteOf } from '../config/load/default-file.ts';
import { clusterText } from '../util/names.ts';
import { closest } from '../util/suggestions.ts';
import { WardenError } from '../errors.ts';
import { isIdPrefix } from '../format/ids.ts';
import { parseKey } from '../format/object-keys.ts';
import { command } from '../util/quote.ts';
import { shortList } from '../util/plural.ts';
import { MARKS } from './choice/marks.ts';
import { backupsFor, countsFor, excludingMarkOf, newestFor } from './choice/selectors.ts';
import { requireSignedMarks } from './signing/unsigned-marks.ts';
import { periodOf, readingsOf, requireSameData } from './time.ts';
import type { Backup, Catalog } from './types.ts';
import { requireLatestWithData } from './generations/emptied.ts';
import { acceptedAlternativeTo, unacceptedError } from './generations/unaccepted.ts';

/** The maximum number of candidates listed in an error. */
const MAX_LISTED_CANDIDATES = 5;

/**
 * Resolves a reference to a backup. `reference` can be:
 * - an ID or an ID prefix.
 * - `latest`: the newest backup for reading, as choice/purposes.ts defines it. Newest is by time, because a restore takes
 *   the cluster back to a lower revision.
 * - a time, such as `2026-11-22` or `2026-11-22T10:00`, in UTC unless it includes a time zone: like `latest`, but
 *   limited to backups that started by the end of that day, minute or second. So `10:00` finds the backup that was
 *   scheduled for 10:00.
 * @throws WardenError `nothing-found`, `ambiguous`; `refused` if `latest` would be an emptied cluster, or an unsigned mark decides;
 *   `time-zone-missing`
 */
export function findBackup(catalog: Catalog, reference: string): Backup {
  const { cluster, backups } = catalog;
  if (reference === 'latest') {
    requireLatestWithData(catalog);
    const hasOwnBackup = backupsFor('own', backups).some((backup) => countsFor('intact', backup));
    const newest = requireFound(newestFor(hasOwnBackup ? 'read-latest' : 'read-by-time', backups), catalog, '', backups);
    requireSignedMarks(catalog, { id: newest.id });
    return newest;
  }
  if (periodOf(reference) !== undefined) {
    const candidatesAt = (time: string): Backup[] => backups.filter((backup) => latestMs(backup) < periodOf(time)!.untilMs);
    const idAt = (time: string): string => newestFor('read-by-time', candidatesAt(time))?.id ?? 'no backup';
    const readings = readingsOf(reference, new Date());
    if (readings !== undefined) requireSameData(reference, { utc: idAt(readings.utc), local: idAt(readings.local) });
    const candidates = candidatesAt(reference);
    const newest = requireFound(newestFor('read-by-time', candidates), catalog, ` from ${reference} or earlier`, candidates);
    requireSignedMarks(catalog, { id: newest.id, candidates });
    return newest;
  }
  const matches = reference === '' ? [] : backups.filter(({ id }) => id.startsWith(reference));
  const exact = matches.find(({ id }) => id === reference) ?? (matches.length === 1 ? matches[0] : undefined);
  if (exact !== undefined) return exact;
  if (matches.length === 0) {
    requireSigned(catalog, reference);
    const meant = closest(reference, ['latest']) ?? similarIdsOf(backups, reference);
    const suggestion = meant === '' ? '' : `; did you mean ${meant}?`;
    throw nothingFound(catalog, `no backup ID of ${clusterText(cluster)} starts with ${JSON.stringify(reference)}${suggestion}`);
  }
  const ids = matches.map(({ id }) => id);
  throw new WardenError('ambiguous', `${matches.length} backup IDs of ${clusterText(cluster)} start with ${JSON.stringify(reference)}`, {
    hint: `specify one of ${shortList(ids, MAX_LISTED_CANDIDATES)}`,
  });
}

/**
 * Like {@link findBackup}, for a command that hands out the data.
 * @param rerun formats the current command with another source
 * @throws WardenError also `refused` if `latest` or a time selects a cluster that nobody has accepted
 */
export function findAcceptedBackup(catalog: Catalog, reference: string, rerun: (...source: string[]) => string): Backup {
  const backup = findBackup(catalog, reference);
  const isNamedById = backup.id.startsWith(reference);
  const accepted = isNamedById ? undefined : acceptedAlternativeTo(backup, catalog);
  if (accepted !== undefined) throw unacceptedError({ backup }, { backup: accepted }, rerun);
  return backup;
}

/** A shorter text is part of too many IDs. */
const MIN_PART_LENGTH = 4;

/** Lists the backups for a part of an ID, such as its suffix, and for a name that contains an ID, such as that of a stored file. */
function similarIdsOf(backups: readonly Backup[], reference: string): string {
  const text = reference.trim().toLowerCase();
  if (text.length < MIN_PART_LENGTH) return '';
  const ids = backups.map(({ id }) => id).filter((id) => id.toLowerCase().includes(text) || text.includes(id.toLowerCase()));
  return shortList(ids, MAX_LISTED_CANDIDATES);
}

/**
 * Returns the latest time at which the data can have been captured, in epoch ms. A backup selected by "this time or
 * earlier" must not contain anything newer.
 * @param nowMs the upper bound for the newest data, if its time is uncertain
 */
export function latestMs({ timeMs, doubt, undated }: Pick<Backup, 'timeMs' | 'doubt' | 'undated'>, nowMs = Infinity): number {
  if (undated === true) return Infinity;
  return doubt === undefined ? timeMs : (doubt.beforeMs ?? nowMs);
}

/** @throws WardenError `not-signed` if the only matching backup is not signed by a trusted key */
function requireSigned(catalog: Catalog, reference: string): void {
  const id = isIdPrefix(reference) ? unsignedBackups(catalog).find((each) => each.startsWith(reference)) : undefined;
  if (id === undefined) return;
  throw new WardenError('not-signed', `${id} is not signed by a key in signing.trusted`, {
    hint: `if you know that this backup is yours, accept it for one command, as in \`${command('etcd-warden', 'restore', id, '--accept-unsigned', '--plan')}\`, or permanently with \`${command('etcd-warden', 'sign', id)}\`${hostFileNoteOf(catalog.trust)}`,
  });
}

/** Returns undefined if the object key is not a manifest's. */
export function idOfManifest(key: string): string | undefined {
  const parsed = parseKey(key);
  return parsed?.type === 'manifest' ? parsed.id : undefined;
}

/** Returns the IDs of backups that are ignored because no trusted key has signed them. */
export function unsignedBackups({ backups, anomalies }: Pick<Catalog, 'backups' | 'anomalies'>): string[] {
  const ids = anomalies.flatMap(({ kind, key }) => (kind === 'not-signed' ? (idOfManifest(key) ?? []) : []));
  const signed = new Set(backups.map(({ id }) => id));
  return [...new Set(ids)].filter((id) => !signed.has(id)).sort();
}

/** @param candidates the backups of that period, with all marks */
function requireFound(found: Backup | undefined, catalog: Catalog, period: string, candidates: readonly Backup[]): Backup {
  if (found !== undefined) return found;
  const { cluster } = catalog;
  const marked = newestFor('intact', candidates);
  if (marked !== undefined) {
    const defect = MARKS[excludingMarkOf('read-by-time', marked) ?? 'imported'].describe(marked);
    const message = `the newest undamaged backup of ${clusterText(cluster)}${period} is ${marked.id}, but ${defect}`;
    throw nothingFound(catalog, message, 'to use that backup, give its ID');
  }
  throw nothingFound(
    catalog,
    catalog.backups.length === 0
      ? `there is no backup of ${clusterText(cluster)}`
      : `there is no undamaged backup of ${clusterText(cluster)}${period}`,
  );
}

/**
 * Returns the error for a backup that is not in the catalog. It may be in a store that could not be listed.
 * @param hint used only if all stores were listed
 */
export function nothingFound(catalog: Catalog, message: string, hint?: string): WardenError {
  const isComplete = catalog.unreachable.length === 0;
  const note = unsignedBackups(catalog).length > 0 ? hostFileNoteOf(catalog.trust) : '';
  return new WardenError('nothing-found', absenceText(catalog, message), {
    hint: ((isComplete ? hint : undefined) ?? notFoundHint(catalog)) + note,
  });
}

/** Limits the claim that something is absent to the stores that were listed. */
export function absenceText({ unreachable }: Pick<Catalog, 'unreachable'>, claim: string): string {
  if (unreachable.length === 0) return claim;
  return `${unreachable.map(({ store }) => store).join(', ')} cannot be listed; in the other stores, ${claim}`;
}

function notFoundHint(catalog: Catalog): string {
  const { unreachable } = catalog;
  const unsigned = unsignedBackups(catalog).length;
  const missing = unreachable.map(({ store, error }) => `${store} (${error.message})`).join(', ');
  if (missing !== '') return `these stores cannot be read: ${missing}`;
  if (unsigned === 1) return '1 other backup is not signed by a key in signing.trusted: `etcd-warden list` shows it';
  if (unsigned > 1) return `${unsigned} other backups are not signed by a key in signing.trusted: \`etcd-warden list\` shows them`;
  return '`etcd-warden list` shows all backups';
}
