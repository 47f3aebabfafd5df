/**
 * Builds compound shell commands from parts that are already quoted. A short result is a string. A long one is a
 * {@link Block}, with one statement on a line:
 *
 *     line    for pid in $pids; do [ -e /proc/$pid ] || continue; kill $pid; done
 *     block   for pid in $pids; do
 *               [ -e /proc/$pid ] || continue
 *               kill $pid
 *             done
 *
 * No line of a block but the last completes the command. A shell therefore reads all of it before it runs anything, so
 * ssh or kubectl cannot consume the rest of a paste. Blocks are indented with spaces, because a pasted tab completes.
 */
import { Block, type Command, lineOf } from '../step.ts';
import { inQuotes, quote } from './quote.ts';

/** A command of up to this many characters stays on one line. */
const SHORT_LENGTH = 100;

/** Runs each command only if the one before it has succeeded. */
export function and(...commands: readonly Command[]): Command {
  return chain('&&', commands);
}

/** Runs each command only if the one before it has failed. */
export function or(...commands: readonly Command[]): Command {
  return chain('||', commands);
}

export function pipe(...commands: readonly Command[]): Command {
  return chain('|', commands);
}

/** Joins commands that only work together, so that they are pasted as one. Its line has no braces: use {@link group} in a chain. */
export function sequence(commands: readonly Command[]): Command {
  const [only, another] = commands;
  if (only !== undefined && another === undefined) return only;
  return shortest(statementsLine(commands), ['{', ...bodyOf(commands), '}']);
}

export function group(commands: readonly Command[]): Command {
  return compound('{', commands, '}');
}

/** @param head for example, `for pid in $pids` or `while read -r file` */
export function loop(head: string, body: readonly Command[]): Command {
  return compound(`${head}; do`, body, 'done');
}

export function ifThen(condition: string, body: readonly Command[], otherwise: readonly Command[] = []): Command {
  const head = `if ${condition}; then`;
  if (otherwise.length === 0) return compound(head, body, 'fi');
  const line = `${head} ${statementsLine(body)}; else ${statementsLine(otherwise)}; fi`;
  return shortest(line, [head, ...bodyOf(body), 'else', ...bodyOf(otherwise), 'fi']);
}

export function subshell(command: Command): Command {
  return enclosed('(', command, ')');
}

/** Puts a command between parentheses and the text around them, such as `pids=$(` and `)`. */
export function enclosed(opening: string, command: Command, closing: string): Command {
  return shortest(`${opening}${lineOf(command)}${closing}`, [opening, ...bodyOf([command]), closing]);
}

/**
 * Passes commands to another shell, as one argument.
 * @param runner for example, `sh -ec` or `ssh HOST`
 */
export function runBy(runner: string, commands: readonly Command[]): Command {
  const script = inQuotes(['', ...bodyOf(commands), ''].join('\n'));
  return shortest(`${runner} ${quote(statementsLine(commands))}`, `${runner} ${script}`.split('\n'));
}

/** Puts words before a command, such as `kubectl exec POD --`. */
export function prefixed(words: string, command: Command): Command {
  if (typeof command === 'string') return `${words} ${command}`;
  return new Block(`${words} ${command.line}`, command.lines.with(0, `${words} ${command.lines[0]}`), command.purpose);
}

export function withInput(command: Command, file: string): Command {
  const redirection = `< ${quote(file)}`;
  if (typeof command === 'string') return `${command} ${redirection}`;
  return new Block(`${command.line} ${redirection}`, endedWith(command.lines, redirection), command.purpose);
}

/**
 * Adds the sentence above a block. It is not shown for a short command, or inside another block.
 * @param purpose fixed text. A line break in a user's text would end the comment
 */
export function described(purpose: string, command: Command): Command {
  return typeof command === 'string' ? command : new Block(command.line, command.lines, purpose);
}

/** An operator at the end of a line continues the command. */
function chain(operator: string, commands: readonly Command[]): Command {
  const lines = commands.flatMap((command, index) => {
    const own = index === 0 ? linesOf(command) : bodyOf([command]);
    return index === commands.length - 1 ? own : endedWith(own, operator);
  });
  return shortest(commands.map(lineOf).join(` ${operator} `), lines);
}

function compound(opening: string, body: readonly Command[], closing: string): Command {
  return shortest(`${opening} ${statementsLine(body)}; ${closing}`, [opening, ...bodyOf(body), closing]);
}

function shortest(line: string, lines: readonly string[]): Command {
  return line.length <= SHORT_LENGTH ? line : new Block(line, lines);
}

function statementsLine(commands: readonly Command[]): string {
  return commands.map(lineOf).join('; ');
}

function bodyOf(commands: readonly Command[]): string[] {
  return commands.flatMap(linesOf).map((line) => `  ${line}`);
}

/** Only the YAML of a Job has line breaks of its own, and it may be indented. {@link quote} escapes those of a user's text. */
function linesOf(command: Command): readonly string[] {
  return typeof command === 'string' ? command.split('\n') : command.lines;
}

function endedWith(lines: readonly string[], words: string): string[] {
  return [...lines.slice(0, -1), `${lines.at(-1)} ${words}`];
}
