/** Human-readable text. Line breaks depend on the terminal width, so they are added at print time. */
import { stripVTControlCharacters } from 'node:util';
import { eastAsianWidth } from 'get-east-asian-width';
import { HINT_LABEL } from '../../errors.ts';
import { maximum } from '../../util/values.ts';

/**
 * A string is a paragraph, and an empty string an empty line. A function makes its own line breaks.
 * `undefined` and `false` print nothing.
 */
export type Text = string | undefined | false | ((width: number, edit: Edit, paint: Paint) => string) | readonly Text[];

/** Transforms a paragraph before it is wrapped. */
export type Edit = (paragraph: string) => string;

export type Color = 'red' | 'yellow' | 'green';
export type Paint = (color: Color, text: string) => string;

export function render(text: Text, width: number, edit: Edit = (paragraph) => paragraph, paint: Paint = (_, plain) => plain): string {
  return piecesOf(text, width, edit, paint).join('\n');
}

function piecesOf(text: Text, width: number, edit: Edit, paint: Paint): string[] {
  if (text === undefined || text === false) return [];
  if (typeof text === 'string') return [wrap(printable(edit(text)), width).join('\n')];
  return typeof text === 'function' ? [text(width, edit, paint)] : text.flatMap((part) => piecesOf(part, width, edit, paint));
}

/** Marks text such as commands and documents that is never wrapped, so that it can be copied. */
export function verbatim(text: string): Text {
  return () => text.split('\n').map(printable).join('\n');
}

/** Marks a sentence that ends with a long command. It gets the flags of that command, and no line breaks. */
export function unwrapped(sentence: string): Text {
  return (_, edit) => printable(edit(sentence));
}

/** Marks a paragraph whose commands in backticks get no line breaks, so that they can be copied. */
export function withWholeCommands(paragraph: string): Text {
  return (width, edit) => wrapAroundCommands(printable(edit(paragraph)), width).join('\n');
}

/** Colors the verdict in a paragraph, unless a line break splits it. The default is the label, up to the first colon. */
export function colored(color: Color, paragraph: string, verdict = paragraph.split(':')[0]!): Text {
  return (width, edit, paint) => render(paragraph, width, edit).replace(verdict, (found) => paint(color, found));
}

export function indented(text: Text, spaces: number): Text {
  return (width, edit, paint) => render(text, width - spaces, edit, paint).replaceAll(/^(?=.)/gm, ' '.repeat(spaces));
}

/** Formats names and values in two columns. Undefined values are omitted. */
export function fields(rows: readonly (readonly [name: string, value: Text])[]): Text {
  const known = rows.filter(([, value]) => value !== undefined);
  const column = maximum(known.map(([name]) => name.length)) + 2;
  return known.map(
    ([name, value]) =>
      (width, edit) =>
        `${name.padEnd(column)}${render(indented(value, column), width, edit).trimStart()}`,
  );
}

/** Formats each sentence as a line such as `warning: the clock was wrong`. */
export function labelled(label: 'note' | 'warning' | 'cause', sentences: readonly string[]): Text {
  const lines = sentences.map((sentence) => `${label}: ${sentence}`);
  return label === 'note' ? lines : lines.map((line) => colored(label === 'cause' ? 'red' : 'yellow', line));
}

/** Like {@link labelled}, for warnings that may name a command to copy. */
export function warningsText(sentences: readonly string[]): Text {
  return sentences.map((sentence) => (width, edit, paint) => {
    const wrapped = render(withWholeCommands(`warning: ${sentence}`), width, edit);
    return wrapped.replace('warning', (label) => paint('yellow', label));
  });
}

/** Escapes control characters and direction overrides, which could manipulate the terminal or break a table. */
export function printable(text: string): string {
  return text.replaceAll(/[\p{Cc}\p{Bidi_Control}]/gu, (character) => {
    const code = character.charCodeAt(0).toString(16).padStart(2, '0');
    return code.length === 2 ? `\\x${code}` : `\\u{${code}}`;
  });
}

/** Breaks lines at spaces where possible, and never splits a character. */
export function wrap(text: string, maxWidth: number): string[] {
  const lines: string[] = [];
  let rest = [...text];
  for (let fitting = fittingIn(rest, maxWidth); fitting < rest.length; fitting = fittingIn(rest, maxWidth)) {
    const space = rest.lastIndexOf(' ', fitting);
    const cut = space > 0 ? space : Math.max(1, fitting);
    lines.push(rest.slice(0, cut).join(''));
    rest = rest.slice(rest[cut] === ' ' ? cut + 1 : cut);
  }
  return [...lines, rest.join('')];
}

/** A hint can end with a command that has no backticks. */
const CLOSING_COMMAND = /(?<=: )(?:sudo|etcd-warden|etcdctl|kubectl|systemctl|mkdir|mount(?= -)) .*/;
/** Spaces inside backticks, and between a flag and its value, do not end a word. */
const WORD = /(?:--[\w-]+ )?(?:`[^`]*`|[^ ])+/;
const UNBREAKABLE = new RegExp(`${CLOSING_COMMAND.source}|${WORD.source}`, 'g');

/** Breaks lines only between words. A command or a path that is too long gets its own line. */
export function wrapAroundCommands(text: string, maxWidth: number): string[] {
  const lines: string[] = [];
  let lineStart = 0;
  let lastEnd = 0;
  for (const [position, { 0: word, index }] of [...text.matchAll(UNBREAKABLE)].entries()) {
    const end = index + word.length;
    // The first word is a label, which gets no line of its own.
    if (position > 1 && widthOf(text.slice(lineStart, end)) > maxWidth) {
      lines.push(text.slice(lineStart, lastEnd));
      lineStart = index;
    }
    lastEnd = end;
  }
  return [...lines, text.slice(lineStart)];
}

export function truncateTo(text: string, maxWidth: number): string {
  const characters = [...text];
  return characters.slice(0, fittingIn(characters, maxWidth)).join('');
}

/** Returns the width of a text in terminal columns, ignoring escape sequences. */
export function widthOf(text: string): number {
  return [...stripVTControlCharacters(text)].reduce((sum, character) => sum + columnsOf(character), 0);
}

function fittingIn(characters: readonly string[], maxWidth: number): number {
  // No character takes more than two columns.
  if (characters.length * 2 <= maxWidth) return characters.length;
  let width = 0;
  const beyond = characters.findIndex((character) => (width += columnsOf(character)) > maxWidth);
  return beyond === -1 ? characters.length : beyond;
}

/** Combining marks and format characters have no width of their own. */
const MARKS = /[\p{Mn}\p{Me}\p{Cf}]/u;

function columnsOf(character: string): number {
  if (character <= '~') return 1;
  return MARKS.test(character) ? 0 : eastAsianWidth(character.codePointAt(0)!);
}

export function hintLine(hint: string): string {
  return `${HINT_LABEL}${hint}`;
}
