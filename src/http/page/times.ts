import { html, type Html } from './html.ts';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** Formats a duration, such as `2 h 5 min` or `3 days`. It is rounded down, as is usual for ages. */
export function formatSpan(ms: number): string {
  if (ms < MINUTE) return '< 1 min';
  if (ms < HOUR) return `${Math.floor(ms / MINUTE)} min`;
  const hours = Math.floor(ms / HOUR);
  const minutes = Math.floor((ms % HOUR) / MINUTE);
  if (ms < 10 * HOUR && minutes > 0) return `${hours} h ${minutes} min`;
  if (ms < 2 * DAY) return `${hours} h`;
  return `${Math.floor(ms / DAY)} days`;
}

/** Formats a relative time, such as `3 h ago` or `in 20 min`. */
export function formatRelative(ms: number, nowMs: number): string {
  const age = nowMs - ms;
  if (Math.abs(age) < MINUTE) return age < 0 ? 'in a moment' : 'just now';
  return age < 0 ? `in ${formatSpan(-age)}` : `${formatSpan(age)} ago`;
}

/** Formats a day, such as `4 May`. */
export function formatDay(ms: number): string {
  const date = new Date(ms);
  return `${date.getUTCDate()} ${MONTHS[date.getUTCMonth()] ?? ''}`;
}

const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];

/** Renders a relative time. The script shows the exact time instead while the daemon does not respond. */
export function ago(ms: number, nowMs: number): Html {
  const iso = isoOf(ms);
  return html`<time datetime="${iso}" title="${exact(iso, 'minutes')}">${formatRelative(ms, nowMs)}</time>`;
}

/** Renders an exact time, such as `2026-05-04 03:12 UTC`. The script never changes it. */
export function exactly(ms: number, precision: 'minutes' | 'seconds' = 'minutes'): Html {
  const iso = isoOf(ms);
  return html`<time datetime="${iso}">${exact(iso, precision)}</time>`;
}

function exact(iso: string, precision: 'minutes' | 'seconds'): string {
  return `${iso.slice(0, precision === 'minutes' ? 16 : 19).replace('T', ' ')} UTC`;
}

/** A backup can have any date, but Date supports years only up to 275760. */
function isoOf(ms: number): string {
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? 'unknown' : `${date.toISOString().slice(0, -5)}Z`;
}
