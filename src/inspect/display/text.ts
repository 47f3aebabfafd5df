/** Converts bytes from a database to text without characters that control a terminal or reorder text. */
import { isUtf8 } from 'node:buffer';

/* eslint-disable no-control-regex */
/**
 * Control characters (C0, DEL, C1), characters that reorder or break lines (Trojan Source), and invisible ones, which make two
 * different keys look alike.
 */
const UNSAFE =
  /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]|[\u{e0000}-\u{e0fff}]/gu;

const TAB = '    ';
/* eslint-enable no-control-regex */

/** Shows unsafe characters as `\x1b` or `\u{202e}`. */
export function safeLine(text: string): string {
  return text.replaceAll(UNSAFE, escaped);
}

/** Splits text into safe lines, and replaces tabs with spaces. */
export function safeLines(text: string): string[] {
  return text.split(/\r?\n/u).map((line) => safeLine(line.replaceAll('\t', TAB)));
}

/** Shows a key so that no two keys look alike: invalid UTF-8 as `\xff`, and a backslash as `\\`. */
export function displayKey(key: Buffer): string {
  if (isUtf8(key)) return safeLine(key.toString().replaceAll('\\', '\\\\'));
  let text = '';
  for (let at = 0; at < key.length;) {
    const length = characterLength(key, at);
    text += length === 0 ? hexEscape(key[at]!) : safeLine(key.toString('utf8', at, at + length).replaceAll('\\', '\\\\'));
    at += Math.max(1, length);
  }
  return text;
}

/** Whether bytes are UTF-8 without control characters, except tabs, line breaks and the escape characters of colored logs. */
export function isText(bytes: Buffer): boolean {
  if (!isUtf8(bytes)) return false;
  for (const byte of bytes) if (byte < 0x20 && byte !== 0x09 && byte !== 0x0a && byte !== 0x0d && byte !== 0x1b) return false;
  return true;
}

/** Whether a terminal can show the bytes without any escaping. */
export function isHarmless(bytes: Buffer): boolean {
  if (!isUtf8(bytes)) return false;
  const text = bytes.toString();
  return safeLines(text).join('\n') === text.replaceAll('\r\n', '\n').replaceAll('\t', TAB);
}

/** Length of the UTF-8 character at `at`; 0 for invalid UTF-8. */
function characterLength(bytes: Buffer, at: number): number {
  for (let length = 1; length <= 4 && at + length <= bytes.length; length += 1) {
    if (isUtf8(bytes.subarray(at, at + length))) return length;
  }
  return 0;
}

function escaped(character: string): string {
  const code = character.codePointAt(0)!;
  return code < 0x100 ? hexEscape(code) : `\\u{${code.toString(16)}}`;
}

function hexEscape(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, '0')}`;
}
