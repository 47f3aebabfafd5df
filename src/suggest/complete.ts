/** Completes etcd-warden commands, so that an operator can paste them unchanged. */
import type { Command, Note, Step } from '../step.ts';
import { command } from '../util/quote.ts';

/** Returns the flags that `etcd-warden ARGS` lacks to reach the intended cluster and stores. */
export type FlagsFor = (args: readonly string[]) => readonly string[];

/** Adds the missing flags to an `etcd-warden COMMAND ...` line. Other lines are returned unchanged. */
export function completeCommand(line: string, flagsFor: FlagsFor): string {
  const { words, end } = splitCommand(line);
  const [program, ...args] = words[0] === 'sudo' ? words.slice(1) : words;
  const missing = program === 'etcd-warden' ? flagsFor(args) : [];
  return missing.length === 0 ? line : `${line.slice(0, end)} ${command(...missing)}${line.slice(end)}`;
}

/**
 * Rewrites the commands of a step, including those in its notes. The parts of a block are complete when it is built.
 * @param complete rewrites one line, for example with {@link completeCommand}
 */
export function withCommands(step: Step, complete: (line: string) => string): Step {
  const inCommand = (each: Command): Command => (typeof each === 'string' ? complete(each) : each);
  const inNote = (note: Note): Note => (typeof note === 'string' ? note.split('\n').map(complete).join('\n') : note);
  return { ...step, commands: step.commands.map(inCommand), notes: step.notes?.map(inNote) };
}

// Splits a command line into words, as a shell does with the quoting of `util/quote.ts`.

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
