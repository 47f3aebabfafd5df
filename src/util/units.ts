/**
 * Parses and formats durations and sizes. The syntax is that of Go's time.ParseDuration and of Kubernetes, plus days
 * and weeks: `90s`, `1d12h`, `8GiB` (powers of 1024), `500MB` (powers of 1000). Units are case-sensitive, because `1M`
 * could mean a month.
 */

export const MINUTE_MS = 60_000;
export const HOUR_MS = 60 * MINUTE_MS;
export const DAY_MS = 24 * HOUR_MS;

/** Largest first, as in `1d12h`. */
export const DURATION_UNITS: readonly (readonly [string, number])[] = [
  ['w', 604_800_000],
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1000],
  ['ms', 1],
];

export const SIZE_UNITS: readonly (readonly [string, number])[] = [
  ['TiB', 2 ** 40],
  ['TB', 1e12],
  ['GiB', 2 ** 30],
  ['GB', 1e9],
  ['MiB', 2 ** 20],
  ['MB', 1e6],
  ['KiB', 1024],
  ['kB', 1000],
  ['B', 1],
];

/** @returns milliseconds, or undefined for an invalid duration */
export function parseDuration(text: string): number | undefined {
  if (text === '0') return 0;
  if (!/^(\d+(\.\d+)?(ms|[smhdw]))+$/.test(text)) return undefined;
  let sum = 0;
  let last = -1;
  for (const [, number, unit] of text.matchAll(/(\d+(?:\.\d+)?)(ms|[smhdw])/g)) {
    const index = DURATION_UNITS.findIndex(([name]) => name === unit);
    if (index <= last) return undefined; // `5m3h` and `1h1h` are probably mistakes
    last = index;
    sum += Number(number) * DURATION_UNITS[index]![1];
  }
  return wholeNumber(sum);
}

/** In restic, `m` means months. It can mean nothing else after years, or before a unit that is longer than a minute. */
const PERIOD = /^(?:(\d+(?:\.\d+)?)y)?(?:(\d+(?:\.\d+)?)(?:mo|(?<=y\d+)m(?!in|s)|m(?=[\d.]+[wdh])))?(.*)$/;

/**
 * Parses a retention period: a duration that may start with years and months, such as `1y6mo` or restic's `2y5m7d3h`.
 * A year has 366 days and a month 31, so that a period is never shorter than in the calendar.
 * @returns milliseconds, or undefined for an invalid period
 */
export function parsePeriod(text: string): number | undefined {
  const [, years = '0', months = '0', rest] = PERIOD.exec(text) ?? [];
  if (rest === undefined || text === '') return undefined;
  const restMs = rest === '' ? 0 : parseDuration(rest.replace(/(?<=\d)mins?(?![a-z])/, 'm'));
  const allMonths = 12 * Number(years) + Number(months);
  return restMs === undefined ? undefined : wholeNumber((Math.floor(allMonths / 12) * 366 + (allMonths % 12) * 31) * DAY_MS + restMs);
}

/** Returns both unambiguous spellings of a period such as `6m`, which is minutes here and months in restic. */
export function readingsOfPeriod(text: string): { readonly count: number; readonly minutes: string; readonly months: string } | undefined {
  // Nobody means months in `1h30m`.
  const [, days = '', count] = /^(\d+d)?0*([1-9]\d*(?:\.\d+)?)m$/.exec(text) ?? [];
  return count === undefined ? undefined : { count: Number(count), minutes: `${text}in`, months: `${count}mo${days}` };
}

/** Corrects spellings such as `6M`, `1Y` and `6 months`. A number alone means days, as in `find -mtime`. */
export function suggestPeriod(text: string): string | undefined {
  if (/^\d+(?:\.\d+)?$/.test(text.trim())) return `${text.trim()}d`;
  const spelled = text
    .replaceAll(/\s/g, '')
    .replace(/(?<=\d)M(?![a-z])/, 'mo')
    .toLowerCase()
    .replace(/(?<=\d)(?:months?|mons?|mos)/, 'mo')
    .replace(/(?<=\d)(?:years?|yrs?)/, 'y');
  return /mo|y/.test(spelled) && parsePeriod(spelled) !== undefined ? spelled : suggestDuration(text)?.replace(/m$/, 'min');
}

/** Formats a duration exactly: `36h` becomes `1d12h`. */
export function formatDuration(ms: number): string {
  if (!Number.isFinite(ms)) return String(ms);
  let rest = Math.round(Math.abs(ms));
  if (rest === 0) return '0s';
  let text = '';
  for (const [unit, length] of DURATION_UNITS) {
    // `10d` is easier to read than `1w3d`.
    if (unit === 'w' && rest % length !== 0) continue;
    const count = Math.floor(rest / length);
    if (count > 0) text += `${count}${unit}`;
    rest -= count * length;
  }
  return ms < 0 ? `-${text}` : text;
}

/** Formats a duration rounded to at most two units: `1.2s`, `3m12s`, `12d4h`. */
export function formatDurationShort(ms: number): string {
  const sign = ms < 0 ? '-' : '';
  const length = Math.abs(ms);
  if (length < 1000) return `${sign}${Math.round(length)}ms`;
  if (length < 9950) return `${sign}${(length / 1000).toFixed(1)}s`;
  const units = DURATION_UNITS.slice(1, 5);
  for (const [index, [unit, unitLength]] of units.entries()) {
    const next = units[index + 1];
    // Rounding in the smaller unit first turns 59.6 s into 1m, not 60s.
    const rounded = next === undefined ? Math.round(length / unitLength) * unitLength : Math.round(length / next[1]) * next[1];
    if (rounded < unitLength) continue;
    const count = Math.floor(rounded / unitLength);
    const rest = next === undefined ? 0 : Math.round((rounded - count * unitLength) / next[1]);
    return `${sign}${count}${unit}${rest > 0 ? `${rest}${next![0]}` : ''}`;
  }
  return `${sign}${Math.round(length)}ms`;
}

/** Allows for clock skew between hosts. */
const CLOCK_SKEW_MS = 60_000;

/** Formats an age as `3m12s ago`, or as `3m12s in the future` if a clock was wrong. */
export function formatAgo(ms: number): string {
  return ms < -CLOCK_SKEW_MS ? `${formatDurationShort(-ms)} in the future` : `${formatDurationShort(Math.max(0, ms))} ago`;
}

/** @returns bytes, or undefined for an invalid size */
export function parseBytes(text: string): number | undefined {
  if (/^\d+$/.test(text)) return wholeNumber(Number(text));
  const match = /^(\d+(?:\.\d+)?) ?([A-Za-z]+)$/.exec(text);
  if (match === null) return undefined;
  const unit = SIZE_UNITS.find(([name]) => name === match[2]);
  return unit === undefined ? undefined : wholeNumber(Number(match[1]) * unit[1]);
}

/** Formats a size exactly: `8GiB`, `500MB`, `1025B`. */
export function formatBytesExact(bytes: number): string {
  for (const [unit, size] of SIZE_UNITS) {
    if (bytes >= size && bytes % size === 0) return `${bytes / size}${unit}`;
  }
  return `${bytes}B`;
}

/** Formats a size rounded to three digits: `1.24 GiB`. */
export function formatBytes(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let value = Math.abs(bytes);
  let unit = 0;
  // From 999.5 on, the rounded value would have four digits.
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1024;
    unit += 1;
  }
  const digits = unit === 0 || value >= 99.95 ? 0 : value >= 9.995 ? 1 : 2;
  return `${bytes < 0 ? '-' : ''}${value.toFixed(digits)} ${units[unit]}`;
}

const DURATION_SPELLINGS: Readonly<Record<string, RegExp>> = {
  ms: /^(ms|msec|millis)$/,
  s: /^s(ecs?|econds?)?$/,
  m: /^m(ins?|inutes?)?$/,
  h: /^h(rs?|ours?)?$/,
  d: /^d(ays?)?$/,
  w: /^w(eeks?)?$/,
};

/** Corrects spellings such as `1D`, `5 min` and `30sec`. */
export function suggestDuration(text: string): string | undefined {
  const match = /^(\d+(?:\.\d+)?)\s*([a-z]+)$/i.exec(text.trim());
  if (match === null) return /^\d+$/.test(text.trim()) ? `${text.trim()}s` : undefined;
  const word = match[2]!.toLowerCase();
  const unit = Object.keys(DURATION_SPELLINGS).find((name) => DURATION_SPELLINGS[name]!.test(word));
  return unit === undefined || match[2] === 'M' ? undefined : `${match[1]}${unit}`;
}

/** Corrects spellings such as `8gib` and `8G`. `8G` becomes `8GiB`, because etcd's quota is usually a power of 1024. */
export function suggestBytes(text: string): string | undefined {
  const match = /^(\d+(?:\.\d+)?)\s*([kmgt]?)(i?)b?(?:ytes?)?$/i.exec(text.trim());
  if (match === null) return undefined;
  const letter = match[2]!.toUpperCase();
  const decimal = match[3] === '' && /b/i.test(text.slice(match[1]!.length + 1)) && letter !== '';
  const unit = letter === '' ? 'B' : decimal ? (letter === 'K' ? 'kB' : `${letter}B`) : `${letter}iB`;
  const suggestion = `${match[1]}${unit}`;
  return parseBytes(suggestion) === undefined ? undefined : suggestion;
}

function wholeNumber(value: number): number | undefined {
  // In floating point, 1.1h is 3960000.0000000005 ms.
  const rounded = Math.round(value);
  return Number.isSafeInteger(rounded) && Math.abs(value - rounded) < 1e-3 ? rounded : undefined;
}

/** How much etcd history to keep. */
export type HistoryLimit = { readonly revisions: number } | { readonly ms: number };

/** Parses `10000` or `10m`. Rejects 0, because compacting all history is never intended. */
export function parseHistory(value: unknown): HistoryLimit | undefined {
  if (typeof value !== 'string' && typeof value !== 'number') return undefined;
  const text = String(value);
  if (/^[1-9]\d{0,14}$/.test(text)) return { revisions: Number(text) };
  const ms = parseDuration(text);
  return ms === undefined || ms === 0 ? undefined : { ms };
}

export function formatHistory(history: HistoryLimit): string {
  return 'ms' in history ? formatDuration(history.ms) : String(history.revisions);
}
