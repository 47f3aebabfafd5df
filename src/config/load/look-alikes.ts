/**
 * Names the characters with which a line does not mean what its author sees. Web pages and word processors put special
 * spaces and invisible characters into pasted lines. Chinese input methods produce the full-width space and colon.
 */
import type { ChosenFile } from './choose-file.ts';
import type { ConfigProblem } from './problems.ts';
import type { Entry } from './schema.ts';

const LOOK_ALIKES = /[\u00a0\u2000-\u200f\u202f\u205f-\u2064\u3000\ufeff]|(?<=^[\s\w.-]+)\uff1a/u;
const INVISIBLE = /[\u200b-\u200f\u2060-\u2064\ufeff]/u;
const COMMENT = /(?:^|[ \t])#.*/u;
/** Matches a value, unless it is a map with further keys, or consists of look-alikes. */
const VALUE = /: +[^\s{\p{Cf}].*/u;

/** Explains problems by the look-alikes in their values and in the file. */
export function withLookAlikes(problems: readonly ConfigProblem[], file: ChosenFile | undefined): ConfigProblem[] {
  const { path = '', text = '' } = file ?? {};
  const lines = text.split('\n').map((line) => line.replace(COMMENT, ''));
  const explained = problems.map((problem) => {
    const found = describeLookAlike(lines[lineOf(problem) - 1] ?? '') ?? describeLookAlike(problem.value ?? '');
    return found === undefined ? problem : retype(problem, found);
  });
  // Next to a key, a look-alike changes the structure, so the problem can appear on another line.
  const reported = new Set(problems.map(lineOf));
  const causes = lines.flatMap((content, index) => {
    const line = index + 1;
    const found = reported.has(line) ? undefined : describeLookAlike(content.replace(VALUE, ''));
    return found === undefined ? [] : [retype({ path: '', origin: { kind: 'file', path, line } }, found)];
  });
  return [...causes, ...explained];
}

/** A path or a prefix with a look-alike is valid, but rarely meant. */
export function lookAlikeWarningsOf(entries: readonly Entry[]): string[] {
  return entries.flatMap(({ option, path, value }) => {
    if (option.format === 'secret') return [];
    const texts = [value].flat().filter((each) => typeof each === 'string');
    const found = describeLookAlike(texts.join());
    return found === undefined ? [] : [`${path}: the value includes the ${found}; retype it, unless that is intended`];
  });
}

function lineOf({ origin }: ConfigProblem): number {
  return origin.kind === 'file' ? origin.line : 0;
}

function retype({ path, origin }: Pick<ConfigProblem, 'path' | 'origin'>, found: string): ConfigProblem {
  return { path, origin, expected: `no ${found}`, suggestion: 'retype this line' };
}

function describeLookAlike(text: string): string | undefined {
  const [found] = LOOK_ALIKES.exec(text) ?? [];
  if (found === undefined) return undefined;
  const codePoint = `U+${found.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0')}`;
  if (INVISIBLE.test(found)) return `invisible character (${codePoint})`;
  return `character that only looks like ${found === '\uff1a' ? 'a colon' : 'a space'} (${codePoint})`;
}
