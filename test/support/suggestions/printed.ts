/** Collects the etcd-warden commands in the output of the tests. `setup/suggestions.ts` follows them after each file. */
import { splitCommand } from '../../../src/suggest/complete.ts';
import { lostProtectionOf } from './protection.ts';

/** A command starts a line, a code span or the text after a colon, or follows a pipe or `sudo`. */
const COMMAND = /(?<=^\s*|`|: |\| |sudo )etcd-warden (?:'[^'\n]*'|\\.|[^`\n])+/gm;

/** The tests print thousands of commands, and most differ only in their values. */
const seenShapes = new Set<string>();
const unchecked: string[][] = [];
const protectionFaults = new Set<string>();

/** @param typed the arguments of the command that has printed this */
export function collectSuggestions(typed: readonly string[], ...outputs: readonly string[]): void {
  if (printsReference(typed)) return;
  const relevant = outputs.filter((output) => output.includes('etcd-warden '));
  for (const args of relevant.flatMap(suggestionsIn)) {
    const lost = lostProtectionOf(typed, args);
    if (lost.length > 0) protectionFaults.add(`\`${typed.join(' ')}\` prints \`${args.join(' ')}\`, which lacks ${lost.join(', ')}`);
    const shape = shapeOf(args);
    if (!seenShapes.has(shape)) unchecked.push(args);
    seenShapes.add(shape);
  }
}

/** The examples of the help are for no particular installation. */
export function printsReference(typed: readonly string[]): boolean {
  return typed.some((arg) => ['--help', '-h', 'help', 'completion', 'docs'].includes(arg));
}

export function takeCollectedSuggestions(): string[][] {
  return unchecked.splice(0);
}

export function takeProtectionFaults(): string[] {
  const faults = [...protectionFaults];
  protectionFaults.clear();
  return faults;
}

/** Keeps the flags, and the words that select a command or its mode, such as `member list` and `live`. */
function shapeOf(args: readonly string[]): string {
  const selectsMode = (word: string, index: number): boolean => word === 'live' || (index < 2 && /^[a-z-]+$/.test(word));
  return args.map((word, index) => (word.startsWith('--') || selectsMode(word, index) ? word : '_')).join(' ');
}

/** @returns the arguments of each command */
export function suggestionsIn(output: string): string[][] {
  const texts = stringsInJson(output) ?? output.split('\n').flatMap((line) => stringsInJson(line) ?? line);
  const joined = texts.join('\n').replaceAll(/\\\n\s*/g, '');
  return Array.from(joined.matchAll(COMMAND), ([line]) => splitCommand(line).words.slice(1));
}

function stringsInJson(text: string): string[] | undefined {
  if (!text.startsWith('{')) return undefined;
  const strings: string[] = [];
  try {
    JSON.parse(text, (_, value: unknown) => {
      if (typeof value === 'string') strings.push(value);
      return value;
    });
    return strings;
  } catch {
    return undefined;
  }
}
