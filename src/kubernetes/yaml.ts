/**
 * Writes YAML as kubectl prints it: with the same key order, and with quotes around every string that kubectl's YAML
 * library (sigs.k8s.io/yaml) would read as another type.
 */
import { Document, isScalar, isSeq, Scalar, visit } from 'yaml';
import type { Json } from './types.ts';

/* eslint-disable no-control-regex */
/**
 * Characters that YAML forbids or turns into line breaks, that control a terminal or that hide text. They are escaped, and only
 * double quotes allow escapes.
 */
const UNSAFE =
  /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb\ufffe\uffff]|[\u{e0000}-\u{e0fff}]|\p{Surrogate}/u;
/* eslint-enable no-control-regex */
const EACH_UNSAFE = new RegExp(UNSAFE, 'gu');

/** YAML 1.1 has many keywords for booleans, null and special numbers. */
const KEYWORD = /^(?:y|n|yes|no|on|off|true|false|null|~|[-+]?\.(?:inf|nan)|<<|=)$/i;

/** Matches strings that start like a number and contain only the characters of numbers in any base, dates and times. */
const NUMBER = /^[-+.]?[-+.\d][-+.:_\w]*(?:[ T][-+.:\dZ ]*)?$/;

/** Characters that numbers and times can have. Without this, `10m` and `1.25-alpine` would need quotes. */
const NUMBER_CHARACTERS = /^(?:[-+.:_\dTtZz eE]*|[-+]?0x[-+\da-f_]*|[-+]?0[bo][-+\d_]*)$/i;

/** Matches IP addresses and version numbers. */
const DOTTED = /^\d+(?:\.\d+){2,}$/;

/** The maximum length of an inline collection, in JSON characters, so that a line stays under 100 characters. */
const MAX_INLINE_LENGTH = 80;

export function yamlOf(value: Json): string {
  const document = new Document(value, { schema: 'core', compat: 'yaml-1.1', aliasDuplicateObjects: false, sortMapEntries: inOrder });
  visit(document, {
    Scalar(_position, node) {
      const type = typeof node.value === 'string' ? styleOf(node.value) : undefined;
      if (type !== undefined) node.type = type;
    },
  });
  // At this point, unsafe characters occur only in double-quoted strings.
  return escapeUnsafe(document.toString({ lineWidth: 0, indentSeq: false, singleQuote: true, nullStr: 'null' }));
}

/** Renders compact YAML for users to read and paste: keys keep the object's order, and small collections go on one line. */
export function shortYamlOf(value: Json): string {
  const document = new Document(value, { schema: 'core', compat: 'yaml-1.1', aliasDuplicateObjects: false });
  visit(document, {
    Collection(_position, node) {
      const isScalarList = isSeq(node) && node.items.every(isScalar);
      if (isScalarList || JSON.stringify(node).length <= MAX_INLINE_LENGTH) node.flow = true;
    },
    Scalar(_position, node) {
      if (typeof node.value === 'string' && (UNSAFE.test(node.value) || isAmbiguous(node.value))) node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return escapeUnsafe(document.toString({ lineWidth: 0, indentSeq: false, singleQuote: false, nullStr: 'null' }));
}

/** Renders a one-line comment. Names come from the database, and must not be able to end the comment. */
export function yamlComment(text: string): string {
  return `# ${escapeUnsafe(text.replaceAll('\n', '\\n'))}`;
}

function styleOf(text: string): Scalar.Type | undefined {
  // Trailing spaces are too easily lost in a block scalar.
  if (UNSAFE.test(text) || isAmbiguous(text) || / \n|\n $/.test(text)) return Scalar.QUOTE_DOUBLE;
  return text.includes('\n') ? Scalar.BLOCK_LITERAL : undefined;
}

function isAmbiguous(text: string): boolean {
  return text === '' || KEYWORD.test(text) || (NUMBER.test(text) && NUMBER_CHARACTERS.test(text) && !DOTTED.test(text));
}

function escapeUnsafe(text: string): string {
  return text.replaceAll(EACH_UNSAFE, escaped);
}

function escaped(character: string): string {
  const code = character.codePointAt(0)!;
  return code > 0xffff ? `\\U${code.toString(16).padStart(8, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
}

function inOrder(a: { readonly key: unknown }, b: { readonly key: unknown }): number {
  return compareNames(nameOf(a.key), nameOf(b.key));
}

function nameOf(key: unknown): string {
  return String(isScalar(key) ? key.value : key);
}

const LETTER = /\p{L}/u;
const DIGITS = /^\d*/;

/** Letters come after other characters, and numbers are compared by their value: `a2` comes before `a10`. */
function compareNames(a: string, b: string): number {
  const [left, right] = [[...a], [...b]];
  const at = left.findIndex((character, index) => character !== right[index]);
  if (at === -1) return left.length - right.length;
  if (at >= right.length) return 1;
  const [one, other] = [left[at]!, right[at]!];
  const [letter, otherLetter] = [LETTER.test(one), LETTER.test(other)];
  if (letter !== otherLetter) return letter ? 1 : -1;
  if (!letter) {
    const [digits, otherDigits] = [left, right].map((text) => DIGITS.exec(text.slice(at).join(''))![0]) as [string, string];
    const difference = BigInt(digits || 0) - BigInt(otherDigits || 0);
    if (difference !== 0n) return difference < 0n ? -1 : 1;
    if (digits.length !== otherDigits.length) return digits.length - otherDigits.length;
  }
  return one.codePointAt(0)! - other.codePointAt(0)!;
}
