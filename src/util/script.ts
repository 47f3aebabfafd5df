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
 *
 * A screen shows most blocks as the script of `sh -c`, so that `sudo` applies to all statements. A block can therefore
 * neither set nor use a variable, an alias or a function of the operator's shell.
 */
import { Block, type Command, lineOf } from '../step.ts';
import { inQuotes, quote } from './quote.ts';

/** A command of up to this many characters stays on one line. */
const SHORT_LENGTH = 100;
const INDENT = '  ';
const STARTS_WITH_PROGRAM = /^(?!(?:for|while|until|if) )[\w./-]+ /;
/** Matches a call that relies on the operator's kubeconfig, and perhaps on a function that selects the context. */
const OPERATORS_KUBECTL = /(?:^|[;&|({] ?|\bdo )kubectl (?!--kubeconfig)/;

/** Runs each command only if the one before it has succeeded. */
export function and(...commands: readonly Command[]): Command {
  return chain('&&', commands);
}

/**
 * Prints `ready` if all commands succeed. `echo` needs no `sudo`, so a single command stays in the operator's shell,
 * where etcd-warden may be an alias or a function.
 */
export function thenReady(...commands: readonly string[]): Command {
  const chained = and(...commands, 'echo ready');
  return chained instanceof Block && commands.length === 1 ? new Block(chained.line, chained.lines) : chained;
}

/** Runs each command only if the one before it has failed. */
export function or(...commands: readonly Command[]): Command {
  return chain('||', commands);
}

export function pipe(...commands: readonly Command[]): Command {
  const piped = chain('|', commands);
  const [first = ''] = commands;
  // After `sudo`, the first command reads the data as root, and ssh keeps the keys of the operator.
  return piped instanceof Block && isOneCommand(first) ? new Block(piped.line, piped.lines) : piped;
}

/** Joins commands that only work together, so that they are pasted as one. Its line has no braces: use {@link group} in a chain. */
export function sequence(commands: readonly Command[]): Command {
  const [only, another] = commands;
  if (only !== undefined && another === undefined) return only;
  const statements = commands.flatMap((command) => withoutBraces(linesOf(command)));
  return shortest(statementsLine(commands), ['{', ...indented(statements), '}']);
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

/** Puts a command between parentheses and the text around them, such as `pids=$(` and `)`. */
export function enclosed(opening: string, command: Command, closing: string): Command {
  return shortest(`${opening}${lineOf(command)}${closing}`, [opening, ...bodyOf([command]), closing]);
}

/**
 * Passes commands to another shell, as one argument.
 * @param runner for example, `sh -ec` or `ssh HOST`
 */
export function runBy(runner: string, commands: readonly Command[]): Command {
  const line = `${runner} ${quote(statementsLine(commands))}`;
  return line.length <= SHORT_LENGTH ? line : new Block(line, scriptLines(runner, commands.flatMap(linesOf)));
}

/** Puts words before a command, such as `kubectl exec POD --`. */
export function prefixed(words: string, command: Command): Command {
  if (typeof command === 'string') return `${words} ${command}`;
  const lines = command.lines.with(0, `${words} ${command.lines[0]}`);
  return new Block(`${words} ${command.line}`, lines, lines, command.purpose);
}

export function withInput(command: Command, file: string): Command {
  const redirection = `< ${quote(file)}`;
  if (typeof command === 'string') return `${command} ${redirection}`;
  return new Block(
    `${command.line} ${redirection}`,
    endedWith(command.lines, redirection),
    endedWith(command.pasted, redirection),
    command.purpose,
  );
}

/** Adds the sentence that says what a block does. It is not shown for a short command, inside another block, or on a brief screen. */
export function described(purpose: string, command: Command): Command {
  return typeof command === 'string' ? command : new Block(command.line, command.lines, command.pasted, purpose);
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
  return line.length <= SHORT_LENGTH ? line : new Block(line, lines, asOneCommand(line, lines));
}

/** `sudo {` or `sudo for` would fail, and the shell would run the following lines one by one. */
function asOneCommand(line: string, lines: readonly string[]): string[] {
  const statements = withoutBraces(lines);
  if (!OPERATORS_KUBECTL.test(line)) return scriptLines('sh -c', statements);
  // In another shell, kubectl could reach another cluster. So `sudo` gets a command of its own.
  return ['true && {', ...indented(statements), '}'];
}

function isOneCommand(command: Command): boolean {
  return typeof command === 'string' ? STARTS_WITH_PROGRAM.test(command) : command.pasted[0] === command.lines[0];
}

function scriptLines(runner: string, statements: readonly string[]): string[] {
  return `${runner} ${inQuotes(['', ...indented(statements), ''].join('\n'))}`.split('\n');
}

function withoutBraces(lines: readonly string[]): readonly string[] {
  const inner = lines.slice(1, -1);
  const isGroup = lines[0] === '{' && lines.at(-1) === '}' && inner.every((line) => line.startsWith(INDENT));
  return isGroup ? inner.map((line) => line.slice(INDENT.length)) : lines;
}

function statementsLine(commands: readonly Command[]): string {
  return commands.map(lineOf).join('; ');
}

function bodyOf(commands: readonly Command[]): string[] {
  return indented(commands.flatMap(linesOf));
}

function indented(lines: readonly string[]): string[] {
  return lines.map((line) => INDENT + line);
}

/** Only the YAML of a Job has line breaks of its own, and it may be indented. {@link quote} escapes those of a user's text. */
function linesOf(command: Command): readonly string[] {
  return typeof command === 'string' ? command.split('\n') : command.lines;
}

function endedWith(lines: readonly string[], words: string): string[] {
  return [...lines.slice(0, -1), `${lines.at(-1)} ${words}`];
}
