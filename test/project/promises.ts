/**
 * Lists everything that scripts and dashboards can depend on, one line each. It reads the reference pages, which other
 * tests keep equal to the code: they are generated, or compared with the output of the commands.
 */
import { parse } from 'yaml';
import { documentedFields } from '../support/json-docs.ts';

/** @param read returns a file of the repository */
export function listPromises(read: (path: string) => string): string[] {
  const chart = 'deploy/helm/etcd-warden';
  return [
    ...new Set([
      ...commandLine(read('docs/cli.md')),
      ...exitCodesIn(read('docs/errors.md')).map((exit) => `every command: ${exit}`),
      ...options(read('docs/configuration.md')),
      ...rowsOf(read('docs/errors.md')).flatMap(([code, exit = '']) =>
        /^\d+$/.test(exit) ? `error ${codeIn(code)[0]} exits with ${exit}` : [],
      ),
      ...Array.from(read('docs/findings.md').matchAll(/^### (\S+)$/gm), ([, code]) => `finding ${code}`),
      ...metrics(read('docs/metrics.md')),
      ...alerts(read('deploy/prometheus/etcd-warden.rules.yaml')),
      ...alerts(read(`${chart}/templates/_rules.tpl`)),
      ...reservedAlertsIn(read('docs/compatibility.md')).map((name) => `alert ${name}`),
      ...json(read('docs/json.md')),
      ...api(read('docs/api.md')),
      ...pathsOf(parse(read(`${chart}/values.yaml`)), '').map((path) => `chart value ${path}`),
    ]),
  ];
}

function commandLine(page: string): string[] {
  const [commands = '', shared = ''] = page.split('\n## Shared options\n');
  const sections = sectionsOf(commands);
  const groups = new Map(sectionsOf(shared, /^### /m).map(([title, text]) => [title.toLowerCase().replaceAll(' ', '-'), text]));
  groups.set('command-line', sections[0]![1]);
  return sections.flatMap(([command, text]) => {
    const name = command === '' ? 'every command' : `command ${command}`;
    const flags = [...optionsIn(text), ...linkedOptions(text, groups)].flat();
    return [name, ...[...flags, ...exitCodesIn(text)].map((each) => `${name}: ${each}`)];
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

function options(page: string): string[] {
  const [overrides] = /^A store can override .*/m.exec(page) ?? [];
  const tables = sectionsOf(page).filter(([, text]) => text.includes('| option | value |'));
  const allStoreTypes = tables.flatMap(([heading]) => storeTypesIn(heading));
  const listed = tables.flatMap(([heading, text]) => {
    const types = heading.endsWith('of any type') ? allStoreTypes : storeTypesIn(heading);
    if (types.length === 0) return optionTable(text, codeIn(heading)[0] ?? 'top level');
    return types.flatMap((type) => optionTable(text, `stores.NAME type: ${type}`, `--${type}-`));
  });
  return [...listed, ...codeIn(overrides).map((path) => `option stores.NAME: ${path}`)];
}

function storeTypesIn(heading: string): string[] {
  return Array.from(heading.matchAll(/`type: (\w+)`/g), ([, type]) => type!);
}

/** @param flagPrefix selects the flag of one store type in a row that several types share */
function optionTable(text: string, scope: string, flagPrefix = ''): string[] {
  return rowsOf(text).flatMap(([option, values, , flags]) => {
    const name = `option ${scope}: ${codeIn(option)[0]}`;
    const ownFlags = codeIn(flags).filter((flag) => flag.startsWith(flagPrefix));
    return [name, ...codeIn(values).map((value) => `${name} = ${value}`), ...ownFlags.map((flag) => `${name} as ${flag}`)];
  });
}

/** A new label changes the identity of a series, so the labels are recorded together. */
function metrics(page: string): string[] {
  return rowsOf(page).map(([name, type, labels]) => `metric ${codeIn(name)[0]}{${codeIn(labels).toSorted().join(',')}} ${type}`);
}

function alerts(rules: string): string[] {
  return Array.from(rules.matchAll(/- alert: (\w+)/g), ([, name]) => `alert ${name}`);
}

/** Returns the names of the removed alerts, which no other rule may take. */
export function reservedAlertsIn(page: string): string[] {
  const [, section = ''] = sectionsOf(page).find(([title]) => title === 'Reserved alert names') ?? [];
  return rowsOf(section).flatMap(([name]) => codeIn(name));
}

/** A field that was always present must not become optional either. */
function json(page: string): string[] {
  return [...documentedFields(page)].flatMap(([heading, fields]) =>
    fields.flatMap(({ path, optional, within }) => {
      const name = `json ${heading}: ${path}`;
      return optional || within !== undefined ? [name] : [name, `${name} is always present`];
    }),
  );
}

function api(page: string): string[] {
  return rowsOf(page, /^\| /).flatMap(([subject = '', text]) => {
    const name = `api ${subject.replaceAll('`', '')}`;
    // Names with a dot are options.
    return codeIn(text).flatMap((field) => (/^[a-z][a-zA-Z-]*$/.test(field) ? `${name}: ${field}` : []));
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
