import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSources } from './import-graph.ts';

/** These files read marks to show them. What they find is never restored, compared or removed. */
const DISPLAY = {
  'backup/record-run.ts': 'names the previous backup in the record of runs',
  'cli/commands/backups/list.ts': 'counts the damaged and the suspect backups, for the overview of all clusters',
  'cli/output/backups.ts': 'the notes of `list` about superseded backups',
  'cli/status/protection.ts': 'counts the suspect backups, and names the stores with a verified copy',
  'restore/prepare/passed-over.ts': 'names the newer backups that a restore did not choose',
  'runs/history.ts': 'leaves imported backups out of the report',
};

/** The ways to read each mark. `supersededBy(` is a function about clusters, and a bare `behind` can be a member's lag. */
const MARK_READ = new RegExp(
  [
    /\bisImported\b|[!=]== IMPORTED_GENERATION\b/,
    /\b(?:suspect|emptiedAfter)\b(?!: false)|\bsupersededBy\b(?!\()/,
    /\w\??\.(?:behind|clone|verified)\b(?!\()|\{[\w, ]* (?:behind|clone|verified)(?:, [\w, ]+)? \}/,
    /\bstate [!=]== 'damaged'/,
  ]
    .map(({ source }) => source)
    .join('|'),
);

/** Each pattern ends with the bracket that opens the code to check: a search, a loop over backups, or a predicate about one. */
const CHOICE_START =
  /\.(?:filter|find|findLast|findIndex|findLastIndex|flatMap|some|every)\(|\bfor \(const .* of .*[bB]ackups.*\) \{|\bBackup\b[^()]*\): boolean (?:=> )?\{/g;
const SHORT_PREDICATE = /\bBackup\b[^()]*\): boolean =>[^;]*/g;

function choicesByMarks(text: string): string[] {
  const code = text.replaceAll(/\/\*[^]*?\*\/|(?<=^|\s)\/\/.*/g, '');
  const blocks = Array.from(code.matchAll(CHOICE_START), ({ 0: start, index }) => bracketedAt(code, index + start.length - 1));
  return [...blocks, ...(code.match(SHORT_PREDICATE) ?? [])].filter((choice) => MARK_READ.test(choice));
}

function bracketedAt(code: string, start: number): string {
  let depth = 0;
  for (let index = start; index < code.length; index += 1) {
    if ('({'.includes(code[index]!)) depth += 1;
    if (')}'.includes(code[index]!)) depth -= 1;
    if (depth === 0) return code.slice(start, index + 1);
  }
  return code.slice(start);
}

test('outside catalog and retention, only display code searches backups by their marks', () => {
  const others = readSources(join(import.meta.dirname, '../../src')).filter(({ path }) => !/^(?:catalog|retention)\//.test(path));
  const found = others.map(({ path, text }) => [path, choicesByMarks(text)] as const).filter(([, choices]) => choices.length > 0);

  const unlisted = found.filter(([path]) => !(path in DISPLAY));
  expect(Object.fromEntries(unlisted), 'name a purpose to a function of src/catalog/choice.ts').toEqual({});
  expect(found.map(([path]) => path).sort()).toEqual(Object.keys(DISPLAY).sort());
});

test.each([
  'backups.findLast((backup) => !isImported(backup))',
  'backups.filter(({ id, behind }) => behind === undefined)',
  'own.find((each) => isOld(each) && each.clone !== true)',
  'own.some(({ copies }) => copies.some(({ verified }) => verified))',
  "backups.findLast(({ state }) => state !== 'damaged')",
  'for (const each of catalog.backups) {\n  if (each.emptiedAfter === undefined) return each;\n}',
  'function isGood({ suspect }: Backup): boolean {\n  return suspect === undefined;\n}',
  'const counts = (backup: Backup): boolean => backup.supersededBy === undefined;',
])('the rule notices %s', (code) => {
  expect(choicesByMarks(code)).not.toEqual([]);
});

test.each([
  "newestFor('reference', backups, ({ generationId }) => generationId === id)",
  'if (backup.suspect !== undefined) warn(backup.suspect);',
  'ids.filter((id) => supersededBy(records, id) === undefined)',
])('the rule allows %s', (code) => {
  expect(choicesByMarks(code)).toEqual([]);
});
