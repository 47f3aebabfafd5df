/** Reads systemd units from their files, which also works when systemd does not run, as on a host under repair. */
import { readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { readlink } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, join } from 'node:path';
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import { orUndefined } from '../../util/values.ts';
import type { SettingsFile } from '../settings.ts';
import { unknown } from '../statefulset/unknown-values.ts';
import { exists, isUnreadable, listNames, MAX_FILE_BYTES, readText } from './files.ts';

/** The parts of a unit that determine how its process starts. Specifiers are resolved, environment variables are not. */
export interface Service {
  readonly argv: readonly string[];
  /** False if the unit turns off the expansion of environment variables. */
  readonly expands: boolean;
  /** Each has the form `NAME=value`. */
  readonly environment: readonly string[];
  /** Paths or glob patterns. Those that may be missing start with `-`. */
  readonly environmentFiles: readonly string[];
  /** A part of the unit that this user may not read. It can change everything else. */
  readonly unreadable?: string | undefined;
  /** Returns the words of any other directive. */
  readonly wordsOf: (directive: string) => readonly string[];
}

export interface UnitFiles {
  readonly files: readonly SettingsFile[];
  readonly service: Service;
}

/** The search path of systemd.unit(5). A unit in an earlier directory hides the same unit in later ones. */
const UNIT_DIRECTORIES = [
  'etc/systemd/system.control',
  'run/systemd/transient',
  'run/systemd/generator.early',
  'etc/systemd/system',
  'run/systemd/system',
  'run/systemd/generator',
  'usr/local/lib/systemd/system',
  'lib/systemd/system',
  'usr/lib/systemd/system',
  'run/systemd/generator.late',
];

/**
 * Returns the services that mention a word in their name or their files, such as `etcd.service`. A template such as
 * `etcd@.service` is returned with those of its instances that are enabled or have a drop-in.
 */
export async function listCandidateUnits(root: string, word = 'etcd'): Promise<string[]> {
  const found = new Set<string>();
  const instances = new Set<string>();
  // On most hosts, /lib is a link to /usr/lib.
  const directories = new Set(UNIT_DIRECTORIES.flatMap((path) => orUndefined(() => realpathSync.native(join(root, path))) ?? []));
  for (const directory of directories)
    for (const entry of listSync(directory)) {
      const path = join(directory, entry);
      const inside = /\.(?:d|wants|requires)$/.test(entry) ? listSync(path) : [];
      const name = entry.replace(/\.d$/, '');
      for (const each of [name, ...inside]) if (/@.+\.service$/.test(each)) instances.add(each);
      if (!name.endsWith('.service')) continue;
      const files = name === entry ? [path] : inside.map((file) => join(path, file));
      const isMentioned = name.includes(word) || files.some((file) => mentions(file, word));
      if (isMentioned && !(name === entry && (await isAlias(path)))) found.add(name);
    }
  return [...new Set([...found, ...[...instances].filter((name) => found.has(templateOf(name)))])].toSorted();
}

/** A host has hundreds of small unit files on its root disk, so a trip through the thread pool would cost more than each read. */
function listSync(directory: string): string[] {
  return orUndefined(() => readdirSync(directory)) ?? [];
}

function mentions(path: string, word: string): boolean {
  try {
    const stats = statSync(path);
    return stats.isFile() && stats.size <= MAX_FILE_BYTES && readFileSync(path).includes(word);
  } catch {
    return false;
  }
}

function templateOf(unit: string): string {
  return unit.replace(/@.*\./, '@.');
}

/** `systemctl enable` creates a symlink for each `Alias=`, such as Debian's etcd2.service. */
async function isAlias(path: string): Promise<boolean> {
  const target = await readlink(path).catch(() => undefined);
  return target?.endsWith('.service') === true && basename(target) !== basename(path);
}

/** @returns undefined if there is no such unit, or if it is masked */
export async function readUnitFiles(unit: string, root: string): Promise<UnitFiles | undefined> {
  const names = [...new Set([unit, templateOf(unit)])];
  const read = async (kind: SettingsFile['kind'], path: string): Promise<SettingsFile[]> => {
    const text = await readText(join(root, path));
    return text === undefined ? [] : [{ kind, path, text }];
  };
  const paths = names.flatMap((name) => UNIT_DIRECTORIES.map((directory) => join(directory, name)));
  const [main] = (await Promise.all(paths.map((path) => read('unit', path)))).flat();
  // A masked unit is a symlink to /dev/null.
  if (main === undefined || main.text.trim() === '') return undefined;
  const dropInPaths = await listDropIns(names, root);
  const overriding = [...paths.slice(0, paths.indexOf(main.path)), ...dropInDirectoriesOf(names), ...dropInPaths];
  const dropIns = await Promise.all(dropInPaths.map((path) => read('drop-in', path)));
  const files = [main, ...dropIns.flat()];
  const directives = serviceDirectives(files.map(({ text }) => text));
  const host = { name: hostname(), machineId: (await readText(join(root, 'etc/machine-id')))?.trim() };
  const resolved = (text: string): string => withSpecifiers(text, unit, host);
  const wordsOf = (directive: string): string[] => (directives.get(directive) ?? []).flatMap(splitWords).map(resolved);
  const { argv, expands } = argvOf(directives.get('ExecStart')?.[0] ?? '');
  return {
    files: files.map((file) => ({ ...file, text: withoutComments(file.text) })),
    service: {
      argv: argv.map(resolved),
      expands,
      unreadable: await findUnreadable(overriding, root),
      environment: wordsOf('Environment'),
      environmentFiles: (directives.get('EnvironmentFile') ?? []).map(resolved),
      wordsOf: (directive) => (directive === 'WorkingDirectory' ? (directives.get(directive) ?? []).map(resolved) : wordsOf(directive)),
    },
  };
}

async function findUnreadable(paths: readonly string[], root: string): Promise<string | undefined> {
  const isPrivate = async (path: string): Promise<boolean> => (await isUnreadable(path)) && exists(path);
  const results = await Promise.all(paths.map((path) => isPrivate(join(root, path))));
  return paths.find((_, index) => results[index]);
}

function dropInDirectoriesOf(names: readonly string[]): string[] {
  const prefixes = Array.from(names[0]!.matchAll(/-/g), ({ index }) => `${names[0]!.slice(0, index + 1)}.service`).toReversed();
  return UNIT_DIRECTORIES.flatMap((base) => [...names, ...prefixes, 'service'].map((name) => join(base, `${name}.d`)));
}

/** systemd applies the drop-ins of all directories in the order of their names. The first of the same name hides the others. */
async function listDropIns(names: readonly string[], root: string): Promise<string[]> {
  const directories = dropInDirectoriesOf(names);
  const listed = await Promise.all(directories.map((directory) => listNames(join(root, directory))));
  const files = new Map<string, string>();
  for (const [index, entries] of listed.entries())
    for (const file of entries) if (file.endsWith('.conf') && !files.has(file)) files.set(file, join(directories[index]!, file));
  return [...files].toSorted(([a], [b]) => (a < b ? -1 : 1)).map(([, path]) => path);
}

// Parses unit files and environment files as systemd does: systemd.syntax(7), systemd.service(5), systemd.exec(5).

/**
 * Returns the values of each directive in the `[Service]` sections of a unit and its drop-ins. An empty value discards
 * the earlier ones.
 */
export function serviceDirectives(texts: readonly string[]): ReadonlyMap<string, readonly string[]> {
  const found = new Map<string, string[]>();
  for (const { section, name, value } of texts.flatMap(directivesOf)) {
    if (section === 'Service') found.set(name, value === '' ? [] : [...(found.get(name) ?? []), value]);
  }
  return found;
}

interface Directive {
  readonly section: string;
  readonly name: string;
  readonly value: string;
}

/** Returns the directives of one file, in their order. */
export function directivesOf(text: string): Directive[] {
  const found: Directive[] = [];
  let section = '';
  for (const line of logicalLines(text)) {
    section = /^\[(.*)\]$/.exec(line)?.[1] ?? section;
    const [, name, value = ''] = /^(\w+)\s*=\s*(.*)$/s.exec(line) ?? [];
    if (name !== undefined) found.push({ section, name, value });
  }
  return found;
}

/** Returns the conditions and assertions of a unit, such as `ConditionPathExists=/x`. An empty one discards all earlier ones of its kind. */
export function conditionsIn(texts: readonly string[]): string[] {
  return texts.flatMap(logicalLines).reduce<string[]>((found, line) => {
    const [, name, kind = '', value] = /^((Condition|Assert)\w+)\s*=\s*(.*)$/s.exec(line) ?? [];
    return name === undefined ? found : value === '' ? found.filter((each) => !each.startsWith(kind)) : [...found, `${name}=${value}`];
  }, []);
}

/** A trailing backslash stands for a space, and comment lines after it are skipped. */
function logicalLines(text: string): string[] {
  const lines: string[] = [];
  let pending = '';
  for (const line of text.split(/\r\n|\n|\r/)) {
    if (/^\s*[#;]/.test(line)) continue;
    if (/(?<!\\)(?:\\\\)*\\$/.test(line)) pending += `${line.slice(0, -1)} `;
    else {
      lines.push(`${pending}${line}`.trim());
      pending = '';
    }
  }
  return [...lines, pending.trim()];
}

export function withoutComments(text: string): string {
  return text.replaceAll(/^[ \t]*[#;].*$/gmu, '');
}

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', s: ' ', '\\': '\\', '"': '"', "'": "'" };

/** Splits at whitespace outside quotes, and resolves C-style escapes. */
export function splitWords(text: string): string[] {
  const unescaped = (part: string): string =>
    part.replaceAll(/\\(x[\da-f]{2}|.)/gis, (whole, code: string) =>
      code.length === 3 ? String.fromCharCode(Number.parseInt(code.slice(1), 16)) : (ESCAPES[code] ?? whole),
    );
  const part = /"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|((?:[^\s"'\\]|\\.)+)/gs;
  return Array.from(text.matchAll(/(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[^\s"'\\]|\\.)+/gs), ([word]) =>
    word.replaceAll(part, (_, double?: string, single?: string, plain?: string) => unescaped(double ?? single ?? plain ?? '')),
  );
}

/** Returns the argv of an `ExecStart=` value, whose first word can have prefixes such as `-`. */
function argvOf(value: string): { readonly argv: readonly string[]; readonly expands: boolean } {
  const [, prefixes = '', rest = ''] = /^([-@:+!]*)(.*)$/s.exec(value)!;
  const argv = splitWords(rest);
  // After `@`, the second word is the process name.
  return { argv: prefixes.includes('@') ? argv.toSpliced(1, 1) : argv, expands: !prefixes.includes(':') };
}

/** `$NAME` as a whole word expands to several arguments, while `${NAME}` stays within its argument. */
export function expandVariables(argv: readonly string[], valueOf: (name: string) => string): string[] {
  return argv.flatMap((arg) => {
    const whole = /^\$(\w+)$/.exec(arg);
    if (whole === null) return arg.replaceAll(/\$(?:\$|\{(\w+)\})/g, (_, name?: string) => (name === undefined ? '$' : valueOf(name)));
    const value = valueOf(whole[1]!);
    return value.includes(unknown('')[0]!) ? value : splitWords(value);
  });
}

/** @param unit the full name, such as `etcd@a.service` */
export function withSpecifiers(
  text: string,
  unit: string,
  host: { readonly name: string; readonly machineId: string | undefined },
): string {
  const [, name = '', prefix = '', instance = ''] = /^(([^@]*)(?:@(.*))?)\.service$/.exec(unit) ?? [];
  const unescaped = (part: string): string => splitWords(part.replaceAll('-', '/')).join(' ');
  const values: Readonly<Record<string, string | undefined>> = {
    '%': '%',
    n: unit,
    N: name,
    p: prefix,
    P: unescaped(prefix),
    i: instance,
    I: unescaped(instance),
    j: prefix.split('-').at(-1),
    H: host.name,
    l: host.name.split('.')[0],
    m: host.machineId,
    u: 'root',
    h: '/root',
    d: `/run/credentials/${unit}`,
    S: '/var/lib',
    t: '/run',
    E: '/etc',
    L: '/var/log',
    C: '/var/cache',
  };
  return text.replaceAll(/%([%a-zA-Z])/g, (whole, letter: string) => values[letter] ?? unknown(`the specifier ${whole}`));
}

const QUOTED = String.raw`'[^']*'|"(?:[^"\\]|\\[^])*"`;
/** Quotes count only at the start of a value or after other quotes. A `#` in a value starts no comment. */
const ASSIGNMENT = new RegExp(String.raw`[#;][^\r\n]*|([^\s=][^=\r\n]*)(?:=[ \t]*((?:(?:${QUOTED})[ \t]*)*)((?:[^\\\r\n]|\\[^]?)*))?`, 'g');

/** Returns the variables of an `EnvironmentFile=`. systemd ignores lines with invalid names, such as `export NAME=value`. */
export function parseEnvironmentFile(text: string): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const [, key = '', quoted, plain = ''] of text.matchAll(ASSIGNMENT)) {
    if (quoted === undefined || !/^[A-Za-z_]\w*$/.test(key.trimEnd())) continue;
    const parts = Array.from(quoted.matchAll(new RegExp(QUOTED, 'g')), ([part]) =>
      part.startsWith("'") ? part.slice(1, -1) : part.slice(1, -1).replaceAll(/\\(?:\n|(["\\`$]))/g, '$1'),
    );
    found.set(key.trimEnd(), parts.join('') + plain.replace(/(?<![\\ \t])[ \t]+$/, '').replaceAll(/\\(?:[\r\n]|([^])|$)/g, '$1'));
  }
  return found;
}

// Finds the timers that an operator runs besides the shipped one, such as a copy of it with `backup --prune`.

export const ENABLED_TIMERS = 'etc/systemd/system/timers.target.wants';
const SHIPPED_TIMER = 'etcd-warden-once.timer';
const CONFIG_ASSIGNMENT = 'ETCD_WARDEN_CONFIG=';

export interface OwnTimer {
  readonly timer: string;
  readonly service: string;
  readonly configFile: string;
}

/** Returns the enabled timers `etcd-warden-NAME.timer` whose service takes backups as the user of the shipped services. */
export async function listOwnTimers(root = '/'): Promise<OwnTimer[]> {
  const enabled = await listNames(join(root, ENABLED_TIMERS));
  const candidates = enabled.filter((name) => /^etcd-warden-.+\.timer$/.test(name) && name !== SHIPPED_TIMER);
  const timers: OwnTimer[] = [];
  for (const timer of candidates) {
    const service = timer.replace(/timer$/, 'service');
    const settings = (await readUnitFiles(service, root))?.service;
    if (settings === undefined || !takesBackups(settings)) continue;
    timers.push({ timer, service, configFile: configFileOf(settings.argv, configVariableOf(settings.environment)) });
  }
  return timers;
}

function takesBackups({ argv, wordsOf }: Service): boolean {
  const binaryAt = argv.findIndex((word) => basename(word).startsWith('etcd-warden'));
  const hasBackupCommand = binaryAt !== -1 && argv.slice(binaryAt).some((word) => word === 'backup' || word === 'run');
  return hasBackupCommand && wordsOf('User').at(-1) === 'etcd-warden';
}

/** @param assignments each has the form `NAME=value` */
export function configVariableOf(assignments: readonly string[]): string | undefined {
  return assignments.findLast((each) => each.startsWith(CONFIG_ASSIGNMENT))?.slice(CONFIG_ASSIGNMENT.length);
}

/** Returns the configuration file of a service with this command line, and this value of `ETCD_WARDEN_CONFIG`. */
export function configFileOf(argv: readonly string[], variable: string | undefined): string {
  const words = argv.flatMap((word) => word.split(/(?<=^--config)=/));
  const byFlag = words.includes('--config') ? words[words.indexOf('--config') + 1] : undefined;
  return byFlag ?? (variable || DEFAULT_FILE);
}
