/** Reads output as a reader does: by its layout, on a terminal of 25 rows and 80 columns. */
import { wrap } from '../../src/cli/output/text.ts';

export const SCREEN_ROWS = 25;
export const SCREEN_COLUMNS = 80;

/** Matches a command. The further lines of a block are indented more, or close it. */
function commandPattern(indent: string): RegExp {
  return new RegExp(String.raw`^(${indent})([^\s#].*(?:\n\1(?: .*|(?:[})']|done\b|else\b|fi\b).*))*)`, 'gm');
}

/**
 * Returns the commands and settings of a screen. A block is one element, without its margin.
 * @param margin the least indentation of a command. In steps, prose has at most three spaces
 */
export function commandsIn(text: string, margin = 4): string[] {
  const matches = text.replaceAll('\r', '').matchAll(commandPattern(` {${margin},}`));
  return Array.from(matches, ([, indent, command]) => command!.replaceAll(`\n${indent}`, '\n'));
}

/** Returns the commands that move data. */
export function dataCommandsIn(text: string): string[] {
  return Array.from(text.matchAll(/^( +)sh -ec '$[^]*?^\1'$/gm), ([block]) => block.trimStart());
}

/** Counts the rows that the text takes. A command, which is indented by five spaces, counts as one row, however long it is. */
export function rowsOf(text: string): number {
  const lines = text.trimEnd().replaceAll('\r', '').replaceAll(commandPattern(' {5}'), 'command').split('\n');
  return lines.reduce((rows, line) => rows + wrap(line, SCREEN_COLUMNS).length, 0);
}
