/** Interprets a time on the command line. Without a zone it is UTC, although users often mean local time. */
import { periodOf } from '../../catalog/find.ts';
import { formatDuration, MINUTE_MS } from '../../util/units.ts';
import { WardenError } from '../../errors.ts';

/** Clock skew between hosts is assumed to be smaller than this. */
const MAX_CLOCK_SKEW_MS = 5 * 60_000;

/** Appends this host's UTC offset. Returns undefined if the time already has a zone, or if local time is UTC. */
export function inLocalTime(time: string): string | undefined {
  const period = periodOf(time);
  if (period === undefined || period.hasZone) return undefined;
  const { fromMs } = period;
  // Use the offset at the intended instant: near a daylight saving transition it differs from the offset at the UTC interpretation.
  const zone = zoneAt(fromMs - offsetAt(fromMs) * MINUTE_MS);
  return zone === '+00:00' ? undefined : `${time.trim()}${zone}`;
}

/** Returns text such as `2026-11-22T15:10:00.000Z, which is 2026-11-22 23:10:00+08:00 in local time`. */
export function formatUtcAndLocal(ms: number): string {
  const utc = new Date(ms).toISOString();
  const zone = zoneAt(ms);
  if (zone === '+00:00') return `${utc}, which is also local time`;
  const local = new Date(ms + offsetAt(ms) * MINUTE_MS).toISOString().slice(0, 19).replace('T', ' ');
  return `${utc}, which is ${local}${zone} in local time`;
}

/** @throws WardenError `refused` for a time in the future */
export function refuseFuture(time: string, now: Date): void {
  const aheadMs = (periodOf(time)?.fromMs ?? 0) - now.getTime();
  if (aheadMs <= MAX_CLOCK_SKEW_MS) return;
  const local = inLocalTime(time);
  const isLocal = local !== undefined && periodOf(local)!.fromMs <= now.getTime() + MAX_CLOCK_SKEW_MS;
  const ahead = formatDuration(Math.round(aheadMs / MINUTE_MS) * MINUTE_MS);
  throw new WardenError(
    'refused',
    `${time}${local === undefined ? '' : ' (UTC)'} is ${ahead} in the future: the current time is ${now.toISOString()}`,
    {
      hint: isLocal
        ? `if you mean local time, give '${local}'`
        : 'give an earlier time; `latest` (`restore --latest`) means the newest data',
    },
  );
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
