/** Finds the backup that the user names: by ID, ID prefix, `latest` or time. */
import { hostFileNoteOf } from '../config/load/default-file.ts';
import { refused, WardenError } from '../errors.ts';
import { isIdPrefix } from '../format/ids.ts';
import { clusterText } from '../util/names.ts';
import { shortList } from '../util/words.ts';
import { command } from '../util/quote.ts';
import { closest } from '../util/suggestions.ts';
import { DAY_MS, formatDuration, MINUTE_MS } from '../util/units.ts';
import { backupsFor, countsFor, excludingMarkOf, MARKS, newestFor } from './choice.ts';
import { requireLatestWithData } from './generations/emptied.ts';
import { acceptedAlternativeTo, unacceptedError } from './latest-checks.ts';
import type { Backup, Catalog } from './types.ts';
import { requireSignedMarks } from './unsigned-marks.ts';
import { allRejectedText, unsignedBackups } from './unsigned.ts';

/** The maximum number of candidates listed in an error. */
const MAX_LISTED_CANDIDATES = 5;

/**
 * Resolves a reference to a backup. `reference` can be:
 * - an ID or an ID prefix.
 * - `latest`: the newest backup for reading, as choice.ts defines it. Newest is by time, because a restore takes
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
    requireSignedMarks(catalog, { id: newest.id, candidates, untilMs: periodOf(reference)!.untilMs });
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
  return new WardenError('nothing-found', absenceText(catalog, allRejectedText(catalog) ?? message), {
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
  if (unsigned > 0 && catalog.backups.length === 0) return '`etcd-warden list` shows the backups without a trusted signature';
  if (unsigned === 1) return '1 other backup is not signed by a key in signing.trusted: `etcd-warden list` shows it';
  if (unsigned > 1) return `${unsigned} other backups are not signed by a key in signing.trusted: \`etcd-warden list\` shows them`;
  return '`etcd-warden list` shows all backups';
}

// Interprets a time on the command line. Without a zone it is UTC, although operators often mean local time. So it is
// accepted only if both select the same data.

/** Matches RFC 3339 and the formats that date, git, journalctl and Go print: `2026-11-22 10:00:00.123456789 +0100 CET`. */
const TIME =
  /^(\d{4}-\d{2}-\d{2})(?:[T ](\d{2}:\d{2})(?::(\d{2})([.,]\d{1,9})?)?)?(?: ?(?:(Z|UTC|GMT)|([+-]\d{2})(?::?(\d{2}))?(?: [A-Z]{3,5})?))?$/i;

/** Clock skew between hosts is assumed to be smaller than this. */
const MAX_CLOCK_SKEW_MS = 5 * MINUTE_MS;

export interface Period {
  readonly fromMs: number;
  /** The exclusive end of the period. */
  readonly untilMs: number;
  /** False if the reference had no time zone and was read as UTC. */
  readonly hasZone: boolean;
}

/** Returns the day, minute, second or millisecond that a reference denotes. */
export function periodOf(reference: string): Period | undefined {
  const parts = TIME.exec(reference.trim());
  if (parts === null) return undefined;
  const [, date, minute = '00:00', second = '00', fraction = '', utc, hours, minutes = '00'] = parts;
  const zone = hours === undefined ? 'Z' : `${hours}:${minutes}`;
  const fromMs = Date.parse(`${date}T${minute}:${second}.${fraction.slice(1, 4).padEnd(3, '0')}${zone}`);
  if (Number.isNaN(fromMs)) return undefined;
  const lengthMs = parts[4] !== undefined ? 1 : parts[3] !== undefined ? 1000 : parts[2] === undefined ? DAY_MS : 60_000;
  return { fromMs, untilMs: fromMs + lengthMs, hasZone: utc !== undefined || hours !== undefined };
}

/** A time without a zone, with each zone that it may mean. */
export type Readings = Readonly<Record<'utc' | 'local', string>>;

/** @returns undefined if the text has only one meaning: it has a zone, local time is UTC, or that local time is in the future */
export function readingsOf(time: string, now: Date): Readings | undefined {
  const period = periodOf(time);
  if (period === undefined || period.hasZone) return undefined;
  // Use the offset at the intended instant: near a daylight saving transition it differs from the offset at the UTC interpretation.
  const zone = zoneAt(period.fromMs - offsetAt(period.fromMs) * MINUTE_MS);
  const local = `${time.trim()}${zone}`;
  return zone === '+00:00' || isInFuture(local, now) ? undefined : { utc: `${time.trim()}Z`, local };
}

/**
 * The command line turns the error into a prompt, or adds the command for each zone.
 * @param data describes what each reading selects
 * @throws WardenError `time-zone-missing`
 */
export function requireSameData(time: string, data: Readings): void {
  if (data.utc === data.local) return;
  throw new WardenError('time-zone-missing', `${time} has no time zone: in UTC it selects ${data.utc}, and in local time ${data.local}`);
}

/** Like {@link requireSameData}, for data that has to be read. */
export async function compareReadings(time: string, now: Date, describeData: (zoned: string) => Promise<string>): Promise<void> {
  const readings = readingsOf(time, now);
  if (readings === undefined) return;
  requireSameData(time, { utc: await describeData(readings.utc), local: await describeData(readings.local) });
}

export function isInFuture(time: string, now: Date): boolean {
  return aheadMsOf(time, now) > MAX_CLOCK_SKEW_MS;
}

/** @throws WardenError `refused` */
export function refuseFuture(time: string, now: Date): void {
  if (!isInFuture(time, now)) return;
  const ahead = formatDuration(Math.round(aheadMsOf(time, now) / MINUTE_MS) * MINUTE_MS);
  throw refused(
    `${time} is ${ahead} in the future: the current time is ${now.toISOString()}`,
    'give an earlier time; `latest` (`restore --latest`) means the newest data',
  );
}

function aheadMsOf(time: string, now: Date): number {
  return (periodOf(time)?.fromMs ?? 0) - now.getTime();
}

/**
 * A time without seconds selects the last backup of that minute, which may already contain an accident of that minute.
 * @returns undefined unless the time with `:00` would select another backup
 */
export function laterInMinuteNote(reference: string, { id, timeMs }: Pick<Backup, 'id' | 'timeMs'>): string | undefined {
  const period = periodOf(reference);
  if (period === undefined || period.untilMs - period.fromMs !== MINUTE_MS) return undefined;
  const seconds = Math.floor((timeMs - period.fromMs) / 1000);
  if (seconds < 1) return undefined;
  const start = new Date(period.fromMs).toISOString().replace('.000', '');
  return `${id} was started ${seconds} s after ${start}, because a time without seconds includes the whole minute. For the backup before that, give ${start}`;
}

/** Returns text such as `2026-11-22T15:10:00.000Z, which is 2026-11-22 23:10:00+08:00 in local time`. */
export function formatUtcAndLocal(ms: number): string {
  const utc = new Date(ms).toISOString();
  const zone = zoneAt(ms);
  if (zone === '+00:00') return `${utc}, which is also local time`;
  const local = new Date(ms + offsetAt(ms) * MINUTE_MS).toISOString().slice(0, 19).replace('T', ' ');
  return `${utc}, which is ${local}${zone} in local time`;
}

/** Returns the local offset from UTC in minutes, positive east of UTC. */
function offsetAt(ms: number): number {
  return -new Date(ms).getTimezoneOffset();
}

function zoneAt(ms: number): string {
  const minutes = offsetAt(ms);
  const twoDigits = (value: number): string => String(Math.trunc(value)).padStart(2, '0');
  return `${minutes < 0 ? '-' : '+'}${twoDigits(Math.abs(minutes) / 60)}:${twoDigits(Math.abs(minutes) % 60)}`;
}
