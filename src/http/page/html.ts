/** Builds HTML. All text goes through {@link escapeText}, because names, keys, paths and errors can contain anything. */
import type { Verdict } from '../../doctor/types.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../util/units.ts';
import { getOrCreate } from '../../util/values.ts';

/** Markup that needs no escaping. */
export class Html {
  readonly markup: string;

  constructor(markup: string) {
    this.markup = markup;
  }
}

export type Content = string | number | Html | undefined | false | readonly Content[];

/** Use this only for our own constants, never for external input. */
export function constant(markup: string): Html {
  return new Html(markup);
}

/** Caches templates without their indentation, which would be a third of the page. */
const templateCache = new WeakMap<TemplateStringsArray, readonly string[]>();

/** Escapes every value except Html. Always quote attributes, because their values are escaped the same way. */
export function html(strings: TemplateStringsArray, ...values: readonly Content[]): Html {
  const parts = getOrCreate(templateCache, strings, () => strings.map((part) => part.replaceAll(/\s*\n\s*/g, '\n')));
  let markup = parts[0]!;
  for (let index = 0; index < values.length; index += 1) markup += markupOf(values[index]) + parts[index + 1]!;
  return new Html(markup);
}

export function tableContent(titles: readonly string[], rows: readonly Html[]): Html {
  return html`<thead>
      <tr>
        ${titles.map((title) => html`<th scope="col">${title}</th> `)}
      </tr>
    </thead>
    <tbody>
      ${rows}
    </tbody>`;
}

function markupOf(value: Content): string {
  if (value instanceof Html) return value.markup;
  if (typeof value === 'string') return escapeText(value);
  if (typeof value === 'number') return String(value);
  if (value === undefined || value === false) return '';
  return value.map(markupOf).join('');
}

const ENTITIES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;', "'": '&#39;' };
/**
 * Matches HTML metacharacters, control characters, and invisible characters that reorder or split the surrounding text.
 * U+200C and U+200D are kept, because Persian and emoji need them.
 */
// eslint-disable-next-line no-control-regex
const SPECIAL = /[&<>"'\u0000-\u001f\u007f-\u009f\u061c\u200b\u200e\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]|\p{Surrogate}/gu;

/** A fast pre-check, because most text contains no special character. */
const MAYBE_SPECIAL = /[^\u0020-\u0021\u0023-\u0025\u0028-\u003b\u003d\u003f-\u007e]/;

export function escapeText(text: string): string {
  if (!MAYBE_SPECIAL.test(text)) return text;
  return text.replace(SPECIAL, (character) => ENTITIES[character] ?? visible(character.codePointAt(0)!));
}

function visible(code: number): string {
  return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
}

/** Renders an untrusted name, isolated so that its text direction does not affect the surrounding text. */
export function name(text: string): Html {
  return html`<bdi>${text}</bdi>`;
}

/** Matches a path of the manual, such as `docs/guides/restore.md`, but not the end of a longer path. */
const MANUAL_PATH = /(?<![\w./-])(docs\/(?:guides|reference|tutorials)\/[a-z0-9-]+\.md(?:#[a-z0-9-]+)?)/;

/** Renders sentences with commands in backticks, as the finding definitions have them, and links the paths of the manual. */
export function prose(text: string, runbookUrl?: string): Html {
  const parts = text.split('`');
  const withLinks = (part: string): Content =>
    part.split(MANUAL_PATH).map((piece, index) => (index % 2 === 0 ? piece : manualLink(piece, runbookUrl)));
  // An unpaired backtick is literal text.
  if (parts.length % 2 === 0) return html`${withLinks(text)}`;
  return html`${parts.map((part, index) => (index % 2 === 0 ? withLinks(part) : html`<code>${part}</code>`))}`;
}

function manualLink(path: string, runbookUrl: string | undefined): Content {
  return runbookUrl === undefined ? path : html`<a href="${runbookUrl}${path.slice('docs'.length)}">${path}</a>`;
}

/** Renders commands to copy, preserving their lines. A narrow page wraps them at spaces, not after the hyphens of an option. */
export function commands(lines: readonly string[]): Html {
  const tokensOf = (line: string): Html[] =>
    line.split(/( +)/).map((token) => (token.includes('-') ? html`<span>${token}</span>` : html`${token}`));
  const each = lines.flatMap((line) => line.split('\n')).map((line) => markupOf(tokensOf(line)));
  return new Html(`<pre><code>${each.join('\n')}</code></pre>`);
}

/** Verdicts differ by label and shape as well as by color. */
export const VERDICT_LABELS: Readonly<Record<Verdict, string>> = { ok: 'healthy', unknown: 'unknown', warn: 'warning', bad: 'critical' };

/** The symbols are defined once and referenced by {@link icon}. */
export const SYMBOLS: Html = html`<svg class="symbols" aria-hidden="true">
  <symbol id="ok" viewBox="0 0 24 24">
    <circle cx="12" cy="12" r="11" />
    <path d="M6.5 12.5l3.7 3.7 7.3-8" />
  </symbol>
  <symbol id="warn" viewBox="0 0 24 24">
    <path class="shape" d="M12 1.8 23.2 21.6H.8z" />
    <path d="M12 8.6v6M12 17.6v.9" />
  </symbol>
  <symbol id="bad" viewBox="0 0 24 24">
    <path class="shape" d="M7.4 1h9.2L23 7.4v9.2L16.6 23H7.4L1 16.6V7.4z" />
    <path d="M8 8l8 8M16 8l-8 8" />
  </symbol>
  <symbol id="unknown" viewBox="0 0 24 24">
    <circle cx="12" cy="12" r="10" class="ring" />
    <path class="dark" d="M9 9.5a3 3 0 1 1 4.4 2.6c-1 .5-1.4 1-1.4 2M12 17v.6" />
  </symbol>
</svg>`;

/** An icon needs a text label next to it. */
export function icon(verdict: Verdict): Html {
  return html`<svg class="icon ${verdict}" aria-hidden="true"><use href="#${verdict}" /></svg>`;
}

const FAVICONS: Readonly<Record<Verdict, readonly [color: string, path: string]>> = {
  ok: ['#11734f', 'M9 17l5 5 10-11'],
  warn: ['#a86400', 'M16 8v10M16 22v2'],
  bad: ['#b4232a', 'M10 10l12 12M22 10l-12 12'],
  unknown: ['#566072', 'M10 16h12'],
};

/** The browser tab also shows the state. */
export function favicon(verdict: Verdict): string {
  const [color, path] = FAVICONS[verdict];
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><rect width="32" height="32" rx="8" fill="${color}"/><path d="${path}" fill="none" stroke="#fff" stroke-width="4" stroke-linecap="round"/></svg>`;
  return `data:image/svg+xml,${encodeURIComponent(svg)}`;
}

/** Formats a duration, such as `2 h 5 min` or `3 days`. It is rounded down, as is usual for ages. */
export function formatSpan(ms: number): string {
  if (ms < MINUTE_MS) return '< 1 min';
  if (ms < HOUR_MS) return `${Math.floor(ms / MINUTE_MS)} min`;
  const hours = Math.floor(ms / HOUR_MS);
  const minutes = Math.floor((ms % HOUR_MS) / MINUTE_MS);
  if (ms < 10 * HOUR_MS && minutes > 0) return `${hours} h ${minutes} min`;
  if (ms < 2 * DAY_MS) return `${hours} h`;
  return `${Math.floor(ms / DAY_MS)} days`;
}

/** Formats a relative time, such as `3 h ago` or `in 20 min`. */
export function formatRelative(ms: number, nowMs: number): string {
  const age = nowMs - ms;
  if (Math.abs(age) < MINUTE_MS) return age < 0 ? 'in a moment' : 'just now';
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
