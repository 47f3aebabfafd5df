/** Commands that are too long to read on one line. `util/script.ts` builds them. */

/** One command in two forms, which behave the same in a shell. A screen shows `lines`; JSON and messages have `line`. */
export class Block {
  readonly line: string;
  readonly lines: readonly string[];
  /** A sentence that says what the command does. */
  readonly purpose: string | undefined;

  constructor(line: string, lines: readonly string[], purpose?: string) {
    this.line = line;
    this.lines = lines;
    this.purpose = purpose;
  }

  toString(): string {
    return this.line;
  }

  toJSON(): string {
    return this.line;
  }
}

/** A string is printed as it is. */
export type Command = string | Block;

/** The first line of a note is a sentence. Further lines are commands or settings to copy. */
export type Note = string | Block;

export function lineOf(command: Command): string {
  return typeof command === 'string' ? command : command.line;
}

/** Returns the lines for a screen. The purpose is a shell comment, so that it can be pasted along. */
export function screenLinesOf(command: Command): readonly string[] {
  if (typeof command === 'string') return command.split('\n');
  return command.purpose === undefined ? command.lines : [`# ${command.purpose}`, ...command.lines];
}

export function noteWith(sentence: string, ...commands: readonly Command[]): Note {
  const line = [sentence, ...commands.map(lineOf)].join('\n');
  const hasBlock = commands.some((command) => command instanceof Block);
  return hasBlock ? new Block(line, [sentence, ...commands.flatMap(screenLinesOf)]) : line;
}
