/**
 * Interprets a time on the command line. Without a zone it is UTC, although operators often mean local time. So it is
 * accepted only if both select the same data.
 */
import { refused, WardenError } from '../errors.ts';
import { DAY_MS, formatDuration, MINUTE_MS } from '../util/units.ts';
import type { Backup } from './types.ts';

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
