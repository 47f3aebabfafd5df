/** Indents JSON. Operates on the text, to preserve numbers beyond 2^53 and the order of fields. */
import { tryParseJson } from '../../util/fallback.ts';

/** In deeper documents, lines would be mostly indentation. */
const MAX_DEPTH = 100;
const INDENT = '  ';

/** @returns undefined unless the text is a JSON object or array */
export function parseJson(text: string): unknown {
  const first = /^\s*([{[])/u.exec(text);
  if (first === null) return undefined;
  return tryParseJson(text);
}

/** @param text valid JSON. @returns undefined for a document deeper than {@link MAX_DEPTH} */
export function indentJson(text: string): string | undefined {
  const parts: string[] = [];
  let depth = 0;
  let opened = false; // Whether the previous token opened an object or array.
  for (const token of tokensOf(text)) {
    const closes = token === '}' || token === ']';
    if (closes) depth -= 1;
    // Start a new line after an opening bracket and before a closing one, except between `{}` or `[]`.
    if (opened !== closes) parts.push(newline(depth));
    opened = token === '{' || token === '[';
    if (opened) depth += 1;
    if (depth > MAX_DEPTH) return undefined;
    parts.push(token === ':' ? ': ' : token);
    if (token === ',') parts.push(newline(depth));
  }
  return parts.join('');
}

/** Uses no regular expression, because strings of a megabyte are common. */
function* tokensOf(text: string): Generator<string, void, undefined> {
  for (let at = 0; at < text.length;) {
    const character = text[at]!;
    let end = at + 1;
    if (character === '"') {
      while (text[end] !== '"') end += text[end] === '\\' ? 2 : 1;
      end += 1;
    } else if (!PUNCTUATION.has(character) && !BLANK.has(character)) {
      while (end < text.length && !PUNCTUATION.has(text[end]!) && !BLANK.has(text[end]!)) end += 1;
    }
    if (!BLANK.has(character)) yield text.slice(at, end);
    at = end;
  }
}

const PUNCTUATION: ReadonlySet<string> = new Set('{}[],:');
const BLANK: ReadonlySet<string> = new Set(' \t\r\n');

function newline(depth: number): string {
  return `\n${INDENT.repeat(depth)}`;
}
