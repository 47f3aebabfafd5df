/**
 * Determines when imported snapshots were taken. A file's modification time is meaningless if it was set by copying,
 * which shows as several files with the same time. Older manifests have that time even if the name has a better
 * one, and lack `undated`.
 */
import { timeOfId } from '../../format/ids.ts';
import type { Manifest } from '../../format/types.ts';
import { maximum, partitionPoint, pushAll } from '../../util/values.ts';
import { monthOfName } from '../../util/month-names.ts';
import { DAY_MS } from '../../util/units.ts';

/** Copies of large files finish minutes apart. */
const COPY_WINDOW_MS = 10 * 60_000;

/** Whether one copy operation may have set both modification times. */
export function isSameCopy(oneMs: number, otherMs: number): boolean {
  return Math.abs(oneMs - otherMs) <= COPY_WINDOW_MS;
}

/** @param times in ascending order, including `timeMs` itself */
function isCopyTime(timeMs: number, times: readonly number[]): boolean {
  const first = partitionPoint(times.length, (index) => times[index]! < timeMs - COPY_WINDOW_MS);
  const second = times[first + 1];
  return second !== undefined && isSameCopy(timeMs, second);
}

type ImportTime = { readonly timeMs: number } | { readonly undated: true };

/** Returns, by backup ID, the imports that were taken at another time than their ID says, or at an unknown time. */
export function importTimesOf(manifests: readonly Manifest[]): ReadonlyMap<string, ImportTime> {
  const corrected = new Map<string, ImportTime>();
  /** The modification times of files that have no timestamp in their names. */
  const fileTimes: number[] = [];
  const datedByFileIds: string[] = [];
  for (const { id, imported, time } of manifests) {
    if (imported === undefined) continue;
    if (imported.undated === true) {
      corrected.set(id, { undated: true });
      fileTimes.push(Date.parse(imported.modified));
      continue;
    }
    // A time that differs from the modification time came from the file name, or from `--time`.
    if (imported.modified !== time) continue;
    const named = parseTimeInName(imported.name, new Date(imported.modified));
    if (named === undefined) {
      datedByFileIds.push(id);
      fileTimes.push(Date.parse(time));
    } else corrected.set(id, { timeMs: named.getTime() });
  }
  fileTimes.sort((a, b) => a - b);
  for (const id of datedByFileIds) if (isCopyTime(timeOfId(id)!, fileTimes)) corrected.set(id, { undated: true });
  return corrected;
}

// Parses the timestamp that other tools and scripts write into the names of snapshots, such as
// `snapshot_2024-06-25_190035.db` (OpenShift), `db-2024-06-25_19-00` (Bitnami),
// `etcd-2025-11-22_10:00:00` (kubespray), `etcd-snapshot-node1-1716800000` (RKE2, k3s), or any common output format
// of `date`.

/** Hours ahead of UTC. `CST` and `IST` are omitted, because they are ambiguous. */
const ZONES: Readonly<Record<string, number>> = {
  z: 0,
  utc: 0,
  gmt: 0,
  wet: 0,
  west: 1,
  cet: 1,
  cest: 2,
  eet: 2,
  eest: 3,
  msk: 3,
  bst: 1,
  sast: 2,
  wib: 7,
  hkt: 8,
  sgt: 8,
  awst: 8,
  aest: 10,
  aedt: 11,
  nzst: 12,
  nzdt: 13,
  jst: 9,
  kst: 9,
  est: -5,
  edt: -4,
  cdt: -5,
  mst: -7,
  mdt: -6,
  pst: -8,
  pdt: -7,
};

const BEFORE_TIME = String.raw`(?:[_ -]at[_ -]|[t_ .,@-]{1,3}|(?<=\d{8}))`;
/** An hour of one digit is a time only with minutes after a colon or an `h`, or with AM or PM. */
const HOUR = String.raw`(?<hour>[01]\d|2[0-3]|\d(?=[:h]\d\d|(?:[-_.]\d\d){0,2}[_ -]?[ap]m))`;
const ZONE_NAME = `(?:${Object.keys(ZONES).join('|')})(?![a-z])`;
/** Tools that replace colons also replace the decimal point. Only a zone after it tells such a fraction from a counter. */
const FRACTION = String.raw`[.,]\d{1,9}|\d{3}(?:\d{3}){0,2}|[-_:]\d{1,9}(?=${ZONE_NAME}|\+\d\d)|[-_:](?:\d{3}){1,3}(?=[_ -]${ZONE_NAME})`;
const SECOND = String.raw`(?:(?:\k<colon>|m)(?<second>[0-5]\d)(?:${FRACTION})?)?`;
const CLOCK = String.raw`${HOUR}(?:(?<colon>[-:_.h]?)(?<minute>[0-5]\d)${SECOND})?(?:[hms](?![a-z]))?(?:[_ -]?(?<half>[ap])m(?![a-z]))?`;
const OFFSET = String.raw`(?<offset>\+(?:0\d|1[0-4])(?::?[0-5]\d|[-_.](?:30|45))?|-(?:0\d|1[0-2]):?(?:00|30)|(?<=:\d\d)-(?:0\d|1[0-2]))`;
const ZONE = String.raw`(?:[_ -]?(?<zone>${ZONE_NAME}))?(?:[_ ]?${OFFSET})?`;
const TIME = `(?:${BEFORE_TIME}${CLOCK}${ZONE})?`;
const MONTH_NAME = String.raw`(?<!\p{L})(?<word>\p{L}{3,12})`;
const DAY = String.raw`(?<day>\d{1,2})(?:st|nd|rd|th)?`;
const YEAR = String.raw`(?<year>20\d{2})`;
const GAP = '[-_. ,]{0,2}';
/** Numbers that continue with a dot and a digit are an IP address or a version. */
const PAIRS = String.raw`(?<!\d[-_.])(?<lead>\d{2})(?<dash>[-_.])(?<other>\d{2})\k<dash>(?<trail>\d{2})(?!\k<dash>\d{1,3}(?![\d:]))`;

/** The formats are ordered from the most to the least certain. */
const FORMATS = [
  String.raw`${YEAR}(?<dash>[-_. ]?)(?<month>0[1-9]|1[0-2])\k<dash>(?<day>0[1-9]|[12]\d|3[01])${TIME}`,
  String.raw`${YEAR}(?<dash>[-_.])(?<month>\d{1,2})\k<dash>${DAY}${TIME}`,
  String.raw`${YEAR}-(?<month>0[1-9]|1[0-2])(?<day>[0-3]\d)${TIME}`,
  `${YEAR}${GAP}${MONTH_NAME}${GAP}${DAY}${TIME}`,
  `${DAY}${GAP}${MONTH_NAME}${GAP}${YEAR}${TIME}`,
  `${MONTH_NAME}${GAP}${DAY}${GAP}${YEAR}${TIME}`,
  // Without a format, `date` prints `Sat Dec  5 02:00:00 UTC 2026`, or `Sa 5. Dez 02:00:00 CET 2026`.
  `${MONTH_NAME}${GAP}${DAY}${TIME}(?:[_ -][a-z]{3,4})?[-_. ,]+${YEAR}`,
  `${DAY}${GAP}${MONTH_NAME}${TIME}(?:[_ -][a-z]{3,4})?[-_. ,]+${YEAR}`,
  String.raw`(?<first>\d{1,2})(?<dash>[-_.])(?<other>\d{1,2})\k<dash>${YEAR}${TIME}`,
  String.raw`(?<first>\d{2})(?<other>\d{2})${YEAR}${TIME}`,
  String.raw`${DAY}${GAP}${MONTH_NAME}${GAP}(?<short>\d{2})${TIME}`,
  String.raw`(?<lead>\d{2})(?<other>\d{2})(?<trail>\d{2})(?<packed>)${TIME}`,
  `${PAIRS}${TIME}`,
].map((form) => new RegExp(String.raw`(?<!\d)${form}(?!\d)`, 'giu'));

/** A time before the date needs seconds or a colon, to tell it from the number of a node. */
const TIME_FIRST =
  /(?<![\d.-]\d|\d)((?:[01]\d|2[0-3])(?::[0-5]\d(?::[0-5]\d)?|[0-5]\d[0-5]\d|-[0-5]\d-[0-5]\d(?=_)))[-_ ](20\d\d[-_.]?\d\d[-_.]?\d\d|\d\d[-_.]?\d\d[-_.]?20\d\d)(?![-_ .t]?\d)/i;

/** etcd 3 was first released in 2016, so a number that parses as an earlier time is not a timestamp. */
const EARLIEST_MS = Date.UTC(2016, 0);

/** Matches Unix timestamps from 2001 to 2033, in seconds, milliseconds, microseconds or nanoseconds. */
const UNIX = /(?<!\d)(1\d{9})(?:(\d{3})(?:\d{3}){0,2})?(?!\d)/g;

/** A snapshot is completely written within this time after its name was generated. */
const MAX_WRITE_DURATION_MS = 30 * 60_000;
/** The tolerated clock skew between two hosts. */
export const SKEW_MS = 5 * 60_000;

/**
 * @param modified the modification time of the file. A number in the name that parses as a later time is not a
 *   timestamp. If the name has no time zone, this may show whether it uses UTC or local time.
 */
export function parseTimeInName(name: string, modified: Date): Date | undefined {
  const text = normalizeName(name);
  const isPossible = (ms: number): boolean => ms >= EARLIEST_MS && ms <= modified.getTime() + SKEW_MS;
  for (const form of FORMATS) {
    const times: number[] = [];
    for (const { groups = {} } of text.matchAll(form)) {
      const readings = [...new Set(candidatesOf(groups, modified).filter(isPossible))];
      // In 05-12, either number could be the month. Only a file that was written on one of these days tells which.
      const certain = readings.length > 1 ? readings.filter((ms) => modified.getTime() - ms < DAY_MS) : readings;
      if (readings.length > 1 && certain.length !== 1) return undefined;
      pushAll(times, certain);
    }
    if (times.length > 0) return new Date(maximum(times));
  }
  const unix = [...text.matchAll(UNIX)].map(([, seconds, ms = '000']) => Number(`${seconds}${ms}`)).findLast(isPossible);
  return unix === undefined ? undefined : new Date(unix);
}

/** Restores colons, which stores and copy tools replace, rewrites Chinese, Japanese and Korean units, and puts the date first. */
function normalizeName(name: string): string {
  return name
    .replaceAll(/%([2-7][\dA-F])/gi, (_, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)))
    .normalize('NFKC')
    .replaceAll(/[\u{a789}\u{2236}\u{f03a}]/gu, ':')
    .replace(/(\d{4})[年년] ?(\d{1,2})[月월] ?(\d{1,2})[日일]/u, '$1-$2-$3_')
    .replace(
      /(\d{1,2})[时時点시] ?(\d\d)[分분] ?(\d\d)?/u,
      (_, hour: string, minute: string, second = '00') => `${hour}:${minute}:${second}`,
    )
    .replace(TIME_FIRST, '$2_$1');
}

type Groups = Readonly<Record<string, string | undefined>>;

type Reading = readonly [year: number, month: number, day: number];

function candidatesOf(groups: Groups, modified: Date): number[] {
  const toTimes = (readings: readonly Reading[]): number[] =>
    readings.flatMap(([year, month, day]) => {
      const date = new Date(Date.UTC(year, month - 1, day));
      // Rejects dates such as June 31.
      return date.getUTCMonth() === month - 1 && date.getUTCDate() === day ? [timestampOf(year, month - 1, day, groups, modified)] : [];
    });
  const number = (name: string): number => Number(groups[name]);
  const dayOrMonthFirst = (year: number, first: number): Reading[] => [
    [year, number('other'), first],
    [year, first, number('other')],
  ];
  if (groups['first'] !== undefined) return toTimes(dayOrMonthFirst(number('year'), number('first')));
  if (groups['lead'] === undefined) {
    const month = groups['word'] === undefined ? number('month') : monthOfName(groups['word']);
    return toTimes([[Number(groups['year'] ?? `20${groups['short']}`), month ?? 0, number('day')]]);
  }
  const yearFirst = toTimes([[2000 + number('lead'), number('other'), number('trail')]]);
  const yearLast = toTimes(dayOrMonthFirst(2000 + number('trail'), number('lead')));
  if (groups['packed'] === undefined) return [...yearFirst, ...yearLast];
  // Six digits usually are `%y%m%d`. Another order counts only if the file was written on that day.
  const written = yearLast.filter((ms) => Math.abs(modified.getTime() - ms) < DAY_MS);
  return written.length > 0 ? written : yearFirst;
}

function timestampOf(
  year: number,
  month: number,
  day: number,
  { hour, minute, second, half, zone, offset }: Groups,
  modified: Date,
): number {
  if (hour === undefined) return onDay(new Date(year, month, day, 12), modified);
  const hourOfDay = half === undefined || Number(hour) > 12 ? Number(hour) : (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0);
  const clock = [hourOfDay, Number(minute ?? 0), Number(second ?? 0)] as const;
  const utc = Date.UTC(year, month, day, ...clock);
  const hours = offset === undefined ? ZONES[zone?.toLowerCase() ?? ''] : hoursOf(offset);
  if (hours !== undefined) return utc - hours * 3_600_000;
  const sinceMs = modified.getTime() - utc;
  return sinceMs >= -SKEW_MS && sinceMs <= MAX_WRITE_DURATION_MS ? utc : new Date(year, month, day, ...clock).getTime();
}

/** Only the day is known. Noon falls on the same day in most time zones. */
function onDay(noon: Date, modified: Date): number {
  return noon.toDateString() === modified.toDateString() ? modified.getTime() : noon.getTime();
}

function hoursOf(offset: string): number {
  const [hours, minutes] = [Number(offset.slice(1, 3)), Number(offset.slice(3).replace(/\D/, '') || 0)];
  return (offset.startsWith('-') ? -1 : 1) * (hours + minutes / 60);
}
