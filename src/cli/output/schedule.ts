/** Computes when the next backups are due, and when a maintenance or proof window opens next. */
import { runsOf } from '../../config/formats/cron.ts';
import { windowAt } from '../../config/time-window.ts';
import type { Schedule } from '../../config/types.ts';
import type { TimeWindow } from '../../config/values.ts';

export interface NextRuns {
  readonly cron: string;
  readonly timeZone: string;
  /** The times exclude the jitter. `local` is the same time with the offset of the time zone. */
  readonly next: readonly { readonly time: string; readonly local: string }[];
}

const RUNS_SHOWN = 2;

/** Returns undefined for a cluster without a schedule. */
export function nextRuns({ cron, timeZone }: Pick<Schedule, 'cron' | 'timeZone'>, now: Date): NextRuns | undefined {
  if (cron === undefined) return undefined;
  const runs = runsOf(cron, timeZone);
  const next: NextRuns['next'][number][] = [];
  for (let at = runs.next(now.getTime()); at !== undefined && next.length < RUNS_SHOWN; at = runs.next(at))
    next.push({ time: new Date(at).toISOString(), local: localTime(at, timeZone) });
  return { cron, timeZone, next };
}

/** Example: `next backups: 2026-12-19 02:00 and 2026-12-20 02:00 in Asia/Shanghai, which is … UTC`. */
export function nextRunsText({ timeZone, next }: NextRuns): string {
  const withSeconds = next.some(({ time }) => hasSeconds(time));
  const list = (times: readonly string[]): string => times.map((time) => clockText(time, withSeconds)).join(' and ');
  const utc = `${list(next.map(({ time }) => time))} UTC`;
  return `next backups: ${timeZone === 'UTC' ? utc : `${list(next.map(({ local }) => local))} in ${timeZone}, which is ${utc}`}`;
}

/** Shortens an ISO 8601 time to `2026-12-19 02:00`. */
function clockText(time: string, withSeconds = hasSeconds(time)): string {
  return time.slice(0, withSeconds ? 'YYYY-MM-DD hh:mm:ss'.length : 'YYYY-MM-DD hh:mm'.length).replace('T', ' ');
}

function hasSeconds(time: string): boolean {
  return time.slice(17, 19) !== '00';
}

/** Like `localTime`, in the zone of this host. That may have no name, as with `TZ=CST-8`. */
function hostTime(ms: number): string {
  return timeAtOffset(ms, -new Date(ms).getTimezoneOffset());
}

/** Returns the time in ISO 8601, with the offset of the zone. */
function localTime(ms: number, timeZone: string): string {
  const parts = new Intl.DateTimeFormat('en-US', { timeZone, timeZoneName: 'longOffset' }).formatToParts(ms);
  const zone = parts.find(({ type }) => type === 'timeZoneName')?.value ?? '';
  const [, sign = '+', hours = '00', minutes = '00'] = /([+-])(\d\d):(\d\d)/.exec(zone) ?? [];
  return timeAtOffset(ms, Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)));
}

function timeAtOffset(ms: number, offsetMinutes: number): string {
  const offset = new Date(Math.abs(offsetMinutes) * 60_000).toISOString().slice(11, 16);
  return `${new Date(ms + offsetMinutes * 60_000).toISOString().slice(0, 19)}${offsetMinutes < 0 ? '-' : '+'}${offset}`;
}

/** Users often write a window in the host's zone, which does not apply. */
export interface NextWindow {
  readonly cron: string;
  readonly timeZone: string;
  readonly open: boolean;
  /** The next opening. `local` is the same time with the offset of the time zone. */
  readonly next: { readonly time: string; readonly local: string };
}

/** Returns undefined if no window is set, or it never opens again. */
export function nextWindow(window: TimeWindow | undefined, nowMs: number): NextWindow | undefined {
  const { open, nextMs } = windowAt(window, nowMs);
  if (window === undefined || nextMs === undefined) return undefined;
  const { cron, timeZone } = window;
  return { cron, timeZone, open, next: { time: new Date(nextMs).toISOString(), local: localTime(nextMs, timeZone) } };
}

/** Example: `next maintenance window: 2026-12-19 10:00 UTC, which is 2026-12-19 18:00 on this host (UTC+08:00)`. */
export function nextWindowText(kind: 'maintenance' | 'proof', { timeZone, open, next }: NextWindow): string {
  const utc = `${clockText(next.time)} UTC`;
  const own = timeZone === 'UTC' ? utc : `${clockText(next.local)} in ${timeZone}`;
  const others = timeZone === 'UTC' ? [] : [utc];
  const onHost = hostTime(Date.parse(next.time));
  const isShown = [next.local, next.time].some((time) => clockText(time) === clockText(onHost));
  if (!isShown) others.push(`${clockText(onHost)} on this host (UTC${onHost.slice(-'+hh:mm'.length)})`);
  const times = others.length === 0 ? own : `${own}, which is ${others.join(' and ')}`;
  return open ? `the ${kind} window is open; next opening: ${times}` : `next ${kind} window: ${times}`;
}
