/** Builds HTML. All text goes through {@link escapeText}, because names, keys, paths and errors can contain anything. */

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
  let parts = templateCache.get(strings);
  if (parts === undefined) {
    parts = strings.map((part) => part.replaceAll(/\s*\n\s*/g, '\n'));
    templateCache.set(strings, parts);
  }
  let markup = parts[0]!;
  for (let index = 0; index < values.length; index += 1) markup += markupOf(values[index]) + parts[index + 1]!;
  return new Html(markup);
}

/** The head and the body of a table. */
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

/** Renders sentences with commands in backticks, as the finding definitions have them. */
export function prose(text: string): Html {
  const parts = text.split('`');
  // An unpaired backtick is literal text.
  if (parts.length % 2 === 0) return html`${text}`;
  return html`${parts.map((part, index) => (index % 2 === 0 ? part : html`<code>${part}</code>`))}`;
}

/** Renders commands to copy, preserving their lines. A narrow page wraps them at spaces, not after the hyphens of an option. */
export function commands(lines: readonly string[]): Html {
  const tokensOf = (line: string): Html[] =>
    line.split(/( +)/).map((token) => (token.includes('-') ? html`<span>${token}</span>` : html`${token}`));
  const each = lines
    .flatMap((line) => line.split('\n'))
    .map((line) =>
      tokensOf(line)
        .map(({ markup }) => markup)
        .join(''),
    );
  return new Html(`<pre><code>${each.join('\n')}</code></pre>`);
}
