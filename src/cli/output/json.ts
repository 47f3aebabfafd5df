/** Prints JSON documents to standard output. Their fields are a public interface (docs/reference/json.md). */
import { errorDetails, ERRORS } from '../../errors.ts';
import type { Output } from './terminal.ts';
import { writeAll } from './write-all.ts';

/** Terminal control characters that `JSON.stringify` does not escape. */
const UNSAFE = /[\u007f-\u009f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

export function jsonText(value: unknown, indent = 2): string {
  // 64-bit numbers are strings, because many JSON parsers would round them.
  const text = JSON.stringify(value, (_name, part: unknown) => (typeof part === 'bigint' ? String(part) : part), indent);
  return text.replaceAll(UNSAFE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Adds the warnings about the configuration, for scripts that do not read standard error. */
export function withWarnings(document: object, warnings: readonly string[]): object {
  return warnings.length === 0 ? document : { ...document, warnings };
}

/** Picks fields of an object, with `null` for missing values as in {@link nullable}. */
export function pick<From extends object>(from: From, ...names: readonly (keyof From & string)[]): Record<string, unknown> {
  return Object.fromEntries(names.map((name) => [name, from[name] ?? null]));
}

/**
 * Streams a list that does not fit in memory. Prints one document with the fields of `head`, the list, and the fields
 * of `tail`. If the list fails midway, the field `error` replaces `tail`, so that the document remains valid.
 * @returns the exit code
 */
export async function printJsonList(
  output: Output,
  head: Readonly<Record<string, unknown>>,
  name: string,
  elements: AsyncIterable<unknown>,
  tail: () => Readonly<Record<string, unknown>>,
): Promise<number> {
  await output.write(`${jsonText(head).slice(0, -2)},\n  "${name}": [`);
  let separator = '';
  let exitCode = 0;
  let end: Readonly<Record<string, unknown>>;
  async function* lines(): AsyncGenerator<string, void, undefined> {
    for await (const element of elements) {
      yield `${separator}\n    ${jsonText(element, 0)}`;
      separator = ',';
    }
  }
  try {
    await writeAll(output, lines());
    end = tail();
  } catch (thrown) {
    const error = errorDetails(thrown);
    exitCode = ERRORS[error.code].exit;
    end = { error };
  }
  await output.write(`${separator === '' ? '' : '\n  '}],${jsonText(end).slice(1)}\n`);
  return exitCode;
}
