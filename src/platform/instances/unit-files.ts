/** Reads systemd units from their files, which also works when systemd does not run, as on a host under repair. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { readlink } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, join } from 'node:path';
import type { SettingsFile } from '../settings.ts';
import { orUndefined } from '../../util/fallback.ts';
import { exists, isUnreadable, listNames, MAX_FILE_BYTES, readText } from './files.ts';
import { argvOf, serviceDirectives, splitWords, withoutComments, withSpecifiers } from './unit-syntax.ts';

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
  for (const directory of UNIT_DIRECTORIES.map((path) => join(root, path)))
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
