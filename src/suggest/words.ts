/** Splits a command line into words, as a shell does with the quoting of `util/quote.ts`. */

/** Quoted parts and escaped characters belong to their word. Double quotes only enclose a `$(printf ...)`. */
const WORD = /(?:'[^']*'|"(?:'[^']*'|[^"'])*"|\\.|\S)+/g;
const QUOTING = /'([^']*)'|\\(.)/g;

export function splitWords(line: string): string[] {
  const words = line.match(WORD) ?? [];
  return words.map((word) => word.replaceAll(QUOTING, '$1$2'));
}
