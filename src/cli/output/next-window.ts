/** Computes when a maintenance or proof window opens next. Users often write it in the host's zone, which does not apply. */
import { windowAt } from '../../config/time-window.ts';
import type { TimeWindow } from '../../config/values.ts';
import { clockText, hostTime, localTime } from './next-runs.ts';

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
