/** Splits a command line into words, as a shell does with the quoting of `util/quote.ts`. */

/** Quoted parts and escaped characters belong to their word. Double quotes only enclose a `$(printf ...)`. */
const WORD = / *((?:'[^']*'|"(?:'[^']*'|[^"'])*"|\\.|[^\s|;&<>])+)/gy;
const QUOTING = /'([^']*)'|\\(.)/g;

export interface FirstCommand {
  readonly words: readonly string[];
  /** The index in the line at which the command ends. A pipe, a redirection or another command may follow. */
  readonly end: number;
}

export function splitCommand(line: string): FirstCommand {
  const matches = [...line.matchAll(WORD)];
  const words = matches.map(([, word = '']) => word.replaceAll(QUOTING, '$1$2'));
  const end = matches.reduce((length, [text]) => length + text.length, 0);
  return { words, end };
}
