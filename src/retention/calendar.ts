/** Creating a formatter takes about a hundred times as long as using it. */
const formatters = new Map<string, Intl.DateTimeFormat>();

/** The names of the periods that contain a point in time. Names of the same kind sort chronologically. */
export interface CalendarNames {
  /** For example `2026-11-22 10h +01:00`. When DST repeats an hour, only the offset differs. */
  readonly hour: string;
  readonly day: string;
  /** The ISO 8601 week: weeks start on Monday, and week 1 contains the first Thursday of the year. */
  readonly week: string;
  readonly month: string;
  readonly year: string;
}

/** @throws RangeError for an unknown time zone, which configuration validation rejects earlier */
export function calendarNames(timeMs: number, timeZone: string): CalendarNames {
  const parts = Object.fromEntries(
    formatterOf(timeZone)
      .formatToParts(timeMs)
      .map(({ type, value }) => [type, value]),
  );
  const { year, month, day, hour, timeZoneName } = parts as Record<'year' | 'month' | 'day' | 'hour' | 'timeZoneName', string>;
  const date = `${year}-${month}-${day}`;
  return {
    // The zone name looks like `GMT+01:00`. For an offset of zero, some versions of ICU return only `GMT`.
    hour: `${date} ${hour}h ${timeZoneName.slice(3).padEnd(6, '+00:00')}`,
    day: date,
    week: isoWeek(Number(year), Number(month), Number(day)),
    month: `${year}-${month}`,
    year,
  };
}

function formatterOf(timeZone: string): Intl.DateTimeFormat {
  let formatter = formatters.get(timeZone);
  if (formatter === undefined) {
    formatter = new Intl.DateTimeFormat('en-GB-u-ca-iso8601', {
      timeZone,
      hourCycle: 'h23',
      year: 'numeric',
      month: '2-digit',
      day: '2-digit',
      hour: '2-digit',
      timeZoneName: 'longOffset',
    });
    formatters.set(timeZone, formatter);
  }
  return formatter;
}

function isoWeek(year: number, month: number, day: number): string {
  const date = new Date(Date.UTC(year, month - 1, day));
  // A week belongs to the year of its Thursday.
  date.setUTCDate(date.getUTCDate() + 4 - (date.getUTCDay() || 7));
  const days = (date.getTime() - Date.UTC(date.getUTCFullYear(), 0, 1)) / 86_400_000;
  return `${date.getUTCFullYear()}-W${String(Math.floor(days / 7) + 1).padStart(2, '0')}`;
}
