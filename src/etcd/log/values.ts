/** Parses values in log lines, which may be truncated anywhere. */
import { orUndefined } from '../../util/values.ts';

/**
 * Returns the value of the first JSON field with this name. A list or number is returned as text, and an object
 * together with the rest of the line.
 */
export function jsonField(text: string, name: string): string | undefined {
  const key = `"${name}"`;
  for (let found = text.indexOf(key); found !== -1; found = text.indexOf(key, found + key.length)) {
    const colon = skipBlanks(text, found + key.length);
    if (text[colon] === ':') return jsonValue(text, skipBlanks(text, colon + 1));
  }
  return undefined;
}

function jsonValue(text: string, from: number): string {
  if (text[from] === '"') return jsonString(text, from + 1);
  if (text[from] === '{') return text.slice(from);
  const end = text[from] === '[' ? text.indexOf(']', from) + 1 : text.slice(from).search(/[\s,}]/) + from;
  return text.slice(from, end > from ? end : undefined);
}

function skipBlanks(text: string, from: number): number {
  let at = from;
  while (text[at] === ' ' || text[at] === '\t') at += 1;
  return at;
}

/** Reads up to the closing quote or the end of the text. @param from the offset after the opening quote */
function jsonString(text: string, from: number): string {
  let end = text.indexOf('"', from);
  while (end > from && isEscaped(text, end)) end = text.indexOf('"', end + 1);
  const inner = utf8(end === -1 ? text.slice(from).replace(/\\(?:u[\da-f]{0,3})?$/i, '') : text.slice(from, end));
  if (!inner.includes('\\')) return inner;
  return orUndefined(() => JSON.parse(`"${inner}"`) as string) ?? inner;
}

/** The file is read as latin1, one character per byte. Text that is already decoded is returned unchanged. */
export function utf8(text: string): string {
  // A decoded `µ` or `é` is a latin1 character too, but no sequence of a lead byte and a continuation byte.
  const hasSequence = /[\u00c2-\u00f4][\u0080-\u00bf]/.test(text);
  // eslint-disable-next-line no-control-regex
  return hasSequence && !/[^\u0000-\u00ff]/.test(text) ? Buffer.from(text, 'latin1').toString() : text;
}

/**
 * Makes logged text safe for a terminal, and short. Go wraps errors from the outside in, so the reason is at the end,
 * and the middle is dropped.
 */
export function quotable(text: string): string {
  const visible = text.replaceAll(/[\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g, '').replaceAll(/\p{Cc}+/gu, ' ');
  return visible.length > 400 ? `${visible.slice(0, 150)}…${visible.slice(-250)}` : visible;
}

function isEscaped(text: string, at: number): boolean {
  let slashes = 0;
  while (text[at - 1 - slashes] === '\\') slashes += 1;
  return slashes % 2 === 1;
}

/** Returns epoch milliseconds. A time without a zone is treated as UTC. Date.parse needs a `T`, and reads only three fractional digits. */
export function timeOf(text: string): number | undefined {
  // This is a fast path for etcd's own format, which avoids Date.parse and the rewriting that it needs.
  if (text.length >= 20 && text[10] === 'T' && text.endsWith('Z')) {
    const part = (from: number, to: number): number => Number(text.slice(from, to));
    const ms = text[19] === '.' ? Number(text.slice(20, -1).padEnd(3, '0').slice(0, 3)) : 0;
    const time = Date.UTC(part(0, 4), part(5, 7) - 1, part(8, 10), part(11, 13), part(14, 16), part(17, 19), ms);
    return Number.isNaN(time) ? undefined : time;
  }
  const plain = text
    .replace(' ', 'T')
    .replace(',', '.')
    .replace(/(\.\d{3})\d+/, '$1')
    .replace(/([+-]\d\d)(\d\d)$/, '$1:$2');
  const ms = Date.parse(/(?:Z|[+-]\d\d:\d\d)$/.test(plain) ? plain : `${plain}Z`);
  return Number.isNaN(ms) ? undefined : ms;
}

const UNIT_MS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1, µs: 0.001, us: 0.001, ns: 0.000_001 };

/** Parses a Go duration such as `1m3.5s` into milliseconds. */
export function goDuration(text: string): number {
  return [...text.matchAll(/([\d.]+)(ms|µs|us|ns|[hms])/g)].reduce((sum, [, number, unit]) => sum + Number(number) * UNIT_MS[unit!]!, 0);
}
