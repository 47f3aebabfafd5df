/**
 * Parses the timestamp that other tools and scripts write into the names of snapshots, such as
 * `snapshot_2024-06-25_190035.db` (OpenShift), `db-2024-06-25_19-00` (Bitnami),
 * `etcd-2025-11-22_10:00:00` (kubespray), `etcd-snapshot-node1-1716800000` (RKE2, k3s), or any common output format
 * of `date`.
 */

const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec'];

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

const TIME = String.raw`(?:[t_ .@-]{1,3}|(?<=\d{8}))(?<hour>[01]\d|2[0-3])(?:(?<colon>[-:_.h]?)(?<minute>[0-5]\d)(?:\k<colon>(?<second>[0-5]\d))?(?:[.,]\d{1,9})?)?`;
const ZONE = String.raw`(?:[_ -]?(?<zone>${Object.keys(ZONES).join('|')})(?![a-z])|(?<offset>[+-]\d{2}:?(?:\d{2})?))?`;
const MONTH_NAME = `(?<word>${MONTHS.join('|')})[a-z]*`;
const END = String.raw`(?!\d)`;

/** The formats are ordered from the most to the least certain. */
const FORMATS = [
  String.raw`(?<year>20\d{2})(?<dash>[-_.]?)(?<month>0[1-9]|1[0-2])\k<dash>(?<day>0[1-9]|[12]\d|3[01])(?:${TIME}${ZONE})?${END}`,
  String.raw`(?<day>\d{1,2})[-_. ]?${MONTH_NAME}[-_. ]?(?<year>20\d{2})(?:${TIME}${ZONE})?${END}`,
  String.raw`(?<year>20\d{2})[-_. ]?${MONTH_NAME}[-_. ]?(?<day>\d{1,2})(?:${TIME}${ZONE})?${END}`,
  // Without a format, `date` prints `Sat Dec  5 02:00:00 UTC 2026`.
  String.raw`${MONTH_NAME}[-_. ]+(?<day>\d{1,2})(?:${TIME})?(?:[_ -](?<zone>[a-z]{3,4}))?[-_. ,]+(?<year>20\d{2})${END}`,
  String.raw`(?<first>\d{2})(?<dash>[-_.]?)(?<other>\d{2})\k<dash>(?<year>20\d{2})(?:${TIME}${ZONE})?${END}`,
  // With separators, this could be part of an IP address.
  String.raw`(?<short>\d{2})(?<month>0[1-9]|1[0-2])(?<day>0[1-9]|[12]\d|3[01])(?:${TIME}${ZONE})?${END}`,
].map((form) => new RegExp(String.raw`(?<!\d)${form}`, 'gi'));

/** etcd 3 was first released in 2016, so a number that parses as an earlier time is not a timestamp. */
const EARLIEST_MS = Date.UTC(2016, 0);

/** Matches Unix timestamps from 2001 to 2033, in seconds or milliseconds. */
const UNIX = /(?<!\d)(1\d{9})(\d{3})?(?!\d)/g;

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
    const found = [...text.matchAll(form)].flatMap(({ groups = {} }) => candidatesOf(groups, modified));
    const [time, other] = [...new Set(found.filter(isPossible))].toSorted((a, b) => b - a);
    // In 05-12, either number could be the month.
    if (time !== undefined && (other === undefined || !form.source.includes('<first>'))) return new Date(time);
  }
  const unix = [...text.matchAll(UNIX)].map(([, seconds, ms = '000']) => Number(`${seconds}${ms}`)).findLast(isPossible);
  return unix === undefined ? undefined : new Date(unix);
}

/** Restores colons, which stores and copy tools replace because Windows and URLs do not allow them. */
function normalizeName(name: string): string {
  return name
    .replaceAll(/%([2-7][\dA-F])/gi, (_, hex: string) => String.fromCodePoint(Number.parseInt(hex, 16)))
    .normalize('NFKC')
    .replaceAll(/[\u{a789}\u{2236}\u{f03a}]/gu, ':');
}

type Groups = Readonly<Record<string, string | undefined>>;

function candidatesOf(groups: Groups, modified: Date): number[] {
  const { year, short, month, word, day, first, other } = groups;
  const fullYear = Number(year ?? `20${short}`);
  const named = word === undefined ? Number(month) : MONTHS.indexOf(word.toLowerCase().slice(0, 3)) + 1;
  const dates: [number, number][] =
    first === undefined
      ? [[named, Number(day)]]
      : [
          [Number(other), Number(first)],
          [Number(first), Number(other)],
        ];
  return dates.flatMap(([monthOf, dayOf]) => {
    const date = new Date(Date.UTC(fullYear, monthOf - 1, dayOf));
    // Rejects dates such as June 31.
    const isDate = date.getUTCMonth() === monthOf - 1 && date.getUTCDate() === dayOf;
    return isDate ? [timestampOf(fullYear, monthOf - 1, dayOf, groups, modified)] : [];
  });
}

function timestampOf(year: number, month: number, day: number, { hour, minute, second, zone, offset }: Groups, modified: Date): number {
  if (hour === undefined) return onDay(new Date(year, month, day, 12), modified);
  const clock = [Number(hour), Number(minute ?? 0), Number(second ?? 0)] as const;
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
  const [hours, minutes] = [Number(offset.slice(1, 3)), Number(offset.slice(3).replace(':', '') || 0)];
  return (offset.startsWith('-') ? -1 : 1) * (hours + minutes / 60);
}
