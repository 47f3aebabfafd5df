/**
 * Extracts the etcd arguments from the shell script that starts etcd, as far as they can be derived from the pod name.
 * Charts use scripts such as `exec etcd --name ${HOSTNAME} ...`. Values computed by loops, conditions or commands
 * remain unknown.
 */
import { basename } from 'node:path/posix';
import type { Variables } from './environment.ts';
import { unknown, unknownIn } from './unknown-values.ts';

/** These commands can mention etcd without running it. */
const NON_LAUNCHING_COMMANDS = new Set([
  'echo',
  'printf',
  'mkdir',
  'rm',
  'ls',
  'cd',
  'chown',
  'chmod',
  'cp',
  'mv',
  'test',
  '[',
  'which',
  'command',
  'pgrep',
]);
const OPENING = new Set(['do', 'then']);
const CLOSING = new Set(['done', 'fi']);

/**
 * @param given must contain HOSTNAME, the pod name
 * @returns undefined if the script does not start etcd
 */
export function etcdArgsInScript(script: string, given: Variables): readonly string[] | undefined {
  const words = etcdCommandInScript(script, given);
  return words && argumentsIn(words);
}

/** Returns all words of the last command that starts etcd, with its assignments and wrappers. */
export function etcdCommandInScript(script: string, given: Variables): readonly string[] | undefined {
  const variables = new Map(given);
  let found: readonly string[] | undefined;
  let depth = 0;
  for (const words of commandsIn(script, variables)) {
    while (words.length > 0 && isKeyword(words[0]!)) {
      if (OPENING.has(words[0]!)) depth += 1;
      if (CLOSING.has(words[0]!)) depth -= 1;
      words.shift();
    }
    if (words[0] === 'for') variables.set(words[1] ?? '', unknown(`the loop variable ${words[1]}`));
    const assigned = words.map((word) => /^([A-Za-z_]\w*)=(.*)$/s.exec(word));
    const first = assigned.findIndex((match) => match === null);
    // `A=b etcd` and `export A=b` set variables too.
    if (first !== 0 || words[0] === 'export')
      for (const match of assigned.slice(words[0] === 'export' ? 1 : 0, first <= 0 ? undefined : first)) {
        if (match === null) continue;
        const [, name = '', value = ''] = match;
        variables.set(name, depth > 0 ? unknown(`the variable ${name}, which the script sets in a loop or condition`) : value);
      }
    if (!NON_LAUNCHING_COMMANDS.has(words[0]!) && argumentsIn(words) !== undefined) found = words;
  }
  return found;
}

/** The first `etcd` before a flag is the binary. Later ones are values, as in `--data-dir /var/lib/etcd`. */
export function argumentsIn(words: readonly string[]): readonly string[] | undefined {
  const at = words.findIndex((word, index) => isEtcd(word) && /^--?[a-z]/i.test(words[index + 1] ?? '-x'));
  return at < 0 ? undefined : words.slice(at + 1);
}

/** Excludes flags, because `--data-dir=/var/lib/etcd` also ends in `etcd`. */
export function isEtcd(word: string): boolean {
  return !word.startsWith('-') && basename(word) === 'etcd';
}

function isKeyword(word: string): boolean {
  return OPENING.has(word) || CLOSING.has(word) || ['if', 'elif', 'else', 'while', 'until', '!', '{', '}'].includes(word);
}

/** Expands each word when it is read, so the caller can change the variables after each command. */
function* commandsIn(script: string, variables: Variables): Generator<string[]> {
  let words: string[] = [];
  let word: string | undefined;
  let quotes = '';
  const endWord = (): void => {
    if (word !== undefined) words.push(word);
    word = undefined;
  };
  for (let at = 0; at < script.length; at += 1) {
    const char = script[at]!;
    if (quotes === "'") {
      if (char === "'") quotes = '';
      else word += char;
    } else if (char === '\\') {
      at += 1;
      // A backslash before a newline continues the line.
      if (script[at] !== '\n') word = `${word ?? ''}${quotes === '"' && !/["$`\\]/.test(script[at] ?? '') ? '\\' : ''}${script[at] ?? ''}`;
    } else if (char === '$' || char === '`') {
      const { value, length } = expansionAt(script, at, variables);
      at += length - 1;
      const parts = quotes === '' && unknownIn(value) === undefined ? value.split(/\s+/) : [value];
      for (const [index, part] of parts.entries()) {
        if (index > 0) endWord();
        if (part !== '' || quotes !== '') word = `${word ?? ''}${part}`;
      }
    } else if (quotes === '"') {
      if (char === '"') quotes = '';
      else word += char;
    } else if (char === '"' || char === "'") {
      quotes = char;
      word ??= '';
    } else if (char === '#' && word === undefined) {
      while (at + 1 < script.length && script[at + 1] !== '\n') at += 1;
    } else if (/[;&|()\n]/.test(char)) {
      endWord();
      if (words.length > 0) yield words;
      words = [];
    } else if (/\s/.test(char)) endWord();
    else word = `${word ?? ''}${char}`;
  }
  endWord();
  if (words.length > 0) yield words;
}

/** Reads `$NAME`, `${NAME...}`, `$(...)` and backticks. */
function expansionAt(script: string, at: number, variables: Variables): { readonly value: string; readonly length: number } {
  const next = script[at + 1] ?? '';
  if (script[at] === '`') {
    const end = script.indexOf('`', at + 1);
    const inner = script.slice(at + 1, end < 0 ? undefined : end);
    return { value: outputOf(inner, variables), length: inner.length + 2 };
  }
  if (next === '(' || next === '{') {
    const end = closingOf(script, at + 1, next);
    const inner = script.slice(at + 2, end);
    return { value: next === '(' ? outputOf(inner, variables) : parameter(inner, variables), length: end - at + 1 };
  }
  const name = /^\w+/.exec(script.slice(at + 1))?.[0];
  return name === undefined ? { value: '$', length: 1 } : { value: valueOf(name, variables), length: name.length + 1 };
}

function closingOf(script: string, from: number, open: '(' | '{'): number {
  const close = open === '(' ? ')' : '}';
  let depth = 0;
  for (let at = from; at < script.length; at += 1) {
    if (script[at] === open) depth += 1;
    else if (script[at] === close) depth -= 1;
    if (depth === 0) return at;
  }
  return script.length;
}

function outputOf(command: string, variables: Variables): string {
  return /^\s*(?:hostname(?:\s+-s)?|uname\s+-n|cat\s+\/etc\/hostname)\s*$/.test(command)
    ? valueOf('HOSTNAME', variables)
    : unknown(`the output of \`${command.trim()}\``);
}

function valueOf(name: string, variables: Variables): string {
  return variables.get(name) ?? unknown(`the variable ${name}`);
}

/** Expands a parameter such as `NAME:-default`, `NAME##*-` or `NAME%-*`. */
function parameter(inner: string, variables: Variables): string {
  const [, name = '', operator = '', rest = ''] = /^(\w+)(?:(:?[-+]|##?|%%?)(.*))?$/s.exec(inner) ?? [];
  if (name === '') return unknown(`\${${inner}}`);
  const value = variables.get(name);
  if (operator.endsWith('-')) return value === undefined || (value === '' && operator === ':-') ? expanded(rest, variables) : value;
  if (operator === '' || value === undefined || unknownIn(value) !== undefined) return valueOf(name, variables);
  if (operator.endsWith('+')) return value === '' ? '' : expanded(rest, variables);
  const pattern = rest.replaceAll(/[.*+?^${}()|[\]\\]/g, (char) => (char === '*' ? '.*' : `\\${char}`));
  const cuts = Array.from({ length: value.length + 1 }, (_, length) => length);
  const isHead = operator.startsWith('#');
  const fits = cuts.filter((length) =>
    new RegExp(`^(?:${pattern})$`, 's').test(isHead ? value.slice(0, length) : value.slice(value.length - length)),
  );
  const cut = (operator.length === 2 ? fits.at(-1) : fits[0]) ?? 0;
  return isHead ? value.slice(cut) : value.slice(0, value.length - cut);
}

function expanded(text: string, variables: Variables): string {
  return [...commandsIn(`"${text.replaceAll('"', '')}"`, variables)][0]?.join(' ') ?? '';
}
