/**
 * Lists everything that scripts and dashboards can depend on, one line each. It reads the reference pages, which other
 * tests keep equal to the code: they are generated, or compared with the output of the commands.
 */
import { parse } from 'yaml';
import { documentedFields } from '../support/json-docs.ts';

/** The text of a promise, and the name by which the changelog announces its end. */
type Entry = readonly [text: string, name: string];
type Promises = ReadonlyMap<string, string>;

const CHART = 'deploy/helm/etcd-warden';
const READERS: Readonly<Record<string, (page: string) => Entry[]>> = {
  'docs/reference/cli.md': commandLine,
  'docs/reference/errors.md': errors,
  'docs/reference/configuration.md': options,
  'docs/reference/findings.md': (page) => Array.from(page.matchAll(/^### (\S+)$/gm), ([, code]) => entry('finding ', code!)),
  'docs/reference/metrics.md': metrics,
  'deploy/prometheus/etcd-warden.rules.yaml': alerts,
  [`${CHART}/templates/_rules.tpl`]: alerts,
  'docs/reference/json.md': json,
  'docs/reference/api.md': api,
  [`${CHART}/values.yaml`]: (page) => pathsOf(parse(page), '').map((path) => entry('chart value ', path)),
};
export const REFERENCE_PAGES = Object.keys(READERS);

/** @param read returns a file of the repository */
export function listPromises(read: (path: string) => string): Promises {
  return new Map(Object.entries(READERS).flatMap(([path, list]) => list(read(path))));
}

/** Returns the promises that have ended without a word. One that ends with its whole, as a flag with its command, needs none. */
export function findUnannounced(released: Promises, offered: Promises, changelog: string): string[] {
  const ended = [...released].filter(([text]) => !offered.has(text));
  const isPartOfEnded = (text: string): boolean =>
    ended.some(([whole]) => text.startsWith(whole) && /^[:.[ ]/.test(text.slice(whole.length)));
  return ended.filter(([text, name]) => !isPartOfEnded(text) && !isNamedIn(changelog, name)).map(([text]) => text);
}

/** A name must stand in backticks, as whole words. An exit code stands in prose. */
function isNamedIn(changelog: string, name: string): boolean {
  if (name.startsWith('exit code ')) return new RegExp(`${name}\\b`).test(changelog);
  return codeIn(changelog).some((code) => ` ${code.replaceAll(/[:={]/g, ' ')} `.includes(` ${name} `));
}

function entry(prefix: string, name: string): Entry {
  return [prefix + name, name];
}

function errors(page: string): Entry[] {
  const codes = rowsOf(page).filter(([, exit = '']) => /^\d+$/.test(exit));
  return [
    ...exitCodesIn(page).map((exit) => entry('every command: ', exit)),
    ...codes.map(([code, exit]): Entry => [`error ${codeIn(code)[0]} exits with ${exit}`, codeIn(code)[0]!]),
  ];
}

function commandLine(page: string): Entry[] {
  const [commands = '', shared = ''] = page.split('\n## Shared options\n');
  const sections = sectionsOf(commands);
  const groups = new Map(sectionsOf(shared, /^### /m).map(([title, text]) => [title.toLowerCase().replaceAll(' ', '-'), text]));
  groups.set('command-line', sections[0]![1]);
  return sections.flatMap(([command, text]): Entry[] => {
    const name = command === '' ? 'every command' : `command ${command}`;
    const flags = [...optionsIn(text), ...linkedOptions(text, groups)].flat();
    return [[name, command], ...[...flags, ...exitCodesIn(text)].map((each) => entry(`${name}: `, each))];
  });
}

function exitCodesIn(text: string): string[] {
  return Array.from(text.matchAll(/^\| (\d+) \|/gm), ([, code]) => `exit code ${code}`);
}

/** Returns the flags of each option that a text describes in a table or leaves to configuration.md, such as `['-y', '--yes']`. */
function optionsIn(text: string): string[][] {
  const described = rowsOf(text, /^\| `-/).map(([cell = '']) => cell.match(/(?<=[` ])--?[a-zA-Z][\w-]*/g) ?? []);
  const [linked] = /^Configuration flags: .*/m.exec(text) ?? [];
  return [...described, ...codeIn(linked).map((flag) => [flag])];
}

/**
 * Follows the links of a command to its shared options. A link names a whole group, or one flag in it.
 * @param groups the text of each group, by its anchor
 */
function linkedOptions(section: string, groups: ReadonlyMap<string, string>): string[][] {
  const [line = ''] = /^Shared options: .*/m.exec(section) ?? [];
  return [...line.matchAll(/\[([^\]]+)\]\(#([^)]+)\)/g)].flatMap(([, label, anchor = '']) => {
    const group = optionsIn(groups.get(anchor) ?? '');
    const [flag] = codeIn(label);
    return flag === undefined ? group : group.filter((flags) => flags.includes(flag));
  });
}

function options(page: string): Entry[] {
  const [overrides] = /^A store can override .*/m.exec(page) ?? [];
  const tables = sectionsOf(page).filter(([, text]) => text.includes('| option | value |'));
  const allStoreTypes = tables.flatMap(([heading]) => storeTypesIn(heading));
  const listed = tables.flatMap(([heading, text]) => {
    const types = heading.endsWith('of any type') ? allStoreTypes : storeTypesIn(heading);
    if (types.length === 0) return optionTable(text, codeIn(heading)[0] ?? 'top level');
    return types.flatMap((type) => optionTable(text, `stores.NAME type: ${type}`, `--${type}-`));
  });
  return [...listed, ...codeIn(overrides).map((path) => entry('option stores.NAME: ', path))];
}

function storeTypesIn(heading: string): string[] {
  return Array.from(heading.matchAll(/`type: (\w+)`/g), ([, type]) => type!);
}

/** @param flagPrefix selects the flag of one store type in a row that several types share */
function optionTable(text: string, scope: string, flagPrefix = ''): Entry[] {
  return rowsOf(text).flatMap(([cell, values, , flags]) => {
    const option = entry(`option ${scope}: `, codeIn(cell)[0]!);
    const ownFlags = codeIn(flags).filter((flag) => flag.startsWith(flagPrefix));
    return [
      option,
      ...codeIn(values).map((value) => entry(`${option[0]} = `, value)),
      ...ownFlags.map((flag) => entry(`${option[0]} as `, flag)),
    ];
  });
}

/** A new label changes the identity of a series, so the labels are listed together. */
function metrics(page: string): Entry[] {
  return rowsOf(page).map(([cell, type, labels]) => {
    const name = codeIn(cell)[0]!;
    return [`metric ${name}{${codeIn(labels).toSorted().join(',')}} ${type}`, name];
  });
}

function alerts(rules: string): Entry[] {
  return Array.from(rules.matchAll(/- alert: (\w+)/g), ([, name]) => entry('alert ', name!));
}

/** A field that was always present must not become optional either. */
function json(page: string): Entry[] {
  return [...documentedFields(page)].flatMap(([heading, fields]) =>
    fields.flatMap(({ path, optional, within }): Entry[] => {
      const field = entry(`json ${heading}: `, path);
      return optional || within !== undefined ? [field] : [field, [`${field[0]} is always present`, path]];
    }),
  );
}

function api(page: string): Entry[] {
  return rowsOf(page, /^\| /).flatMap(([subject = '', text]) => {
    // Names with a dot are options.
    const fields = codeIn(text).filter((field) => /^[a-z][a-zA-Z-]*$/.test(field));
    return fields.map((field) => entry(`api ${subject.replaceAll('`', '')}: `, field));
  });
}

function pathsOf(value: unknown, parent: string): string[] {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return [];
  return Object.entries(value).flatMap(([key, child]) => [`${parent}${key}`, ...pathsOf(child, `${parent}${key}.`)]);
}

/** The text before the first heading has an empty heading. */
function sectionsOf(page: string, heading = /^## /m): (readonly [heading: string, text: string])[] {
  return page.split(heading).map((text, index) => [index === 0 ? '' : text.slice(0, text.indexOf('\n')), text]);
}

function rowsOf(text: string, start = /^\| `/): string[][] {
  const rows = text.split('\n').filter((line) => start.test(line));
  return rows.map((line) =>
    line
      .split(/(?<!\\)\|/)
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

function codeIn(text = ''): string[] {
  return Array.from(text.matchAll(/`([^`]+)`/g), ([, code]) => code!);
}
