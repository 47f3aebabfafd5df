/** Finds the systemd unit that starts etcd, and its data directory, by reading files. */
import { glob, readdir, readFile, readlink } from 'node:fs/promises';
import { basename, join, relative } from 'node:path';

/** The directories that etcd uses, if its settings specify them. */
export interface EtcdPaths {
  readonly dataDir?: string;
  readonly walDir?: string;
}

export interface EtcdUnit extends EtcdPaths {
  /** The unit name without `.service`. */
  readonly name: string;
  /** The unit directory relative to the root, such as `etc/systemd/system`. */
  readonly directory: string;
  /** The file besides the unit that contains etcd settings, such as `/etc/default/etcd`. */
  readonly settings?: string;
  /** How most of the settings are written, unless they are flags. */
  readonly form?: 'variable' | 'file';
}

/** A unit in a later directory overrides one in an earlier directory. */
const UNIT_DIRECTORIES = ['lib/systemd/system', 'usr/lib/systemd/system', 'etc/systemd/system', 'run/systemd/system'];
const SETTINGS = [
  ['dataDir', 'data-dir', 'ETCD_DATA_DIR'],
  ['walDir', 'wal-dir', 'ETCD_WAL_DIR'],
] as const;
/** Matches the separator between a flag and its value. A unit may spread a command over several lines. */
const VALUE_SEPARATOR = '(?:=|(?:[ \\t]|\\\\\\n)+)';

/** A file from which the unit takes etcd settings. */
export interface SettingsFile {
  readonly kind: 'unit' | 'drop-in' | 'environment' | 'config';
  /** The path relative to the root. */
  readonly path: string;
  /** The content without comments. */
  readonly text: string;
}

/** @returns undefined if there is no etcd unit, or only a masked one */
export async function findEtcdUnit(root: string): Promise<EtcdUnit | undefined> {
  const found = await readEtcdUnitFiles(root);
  if (found === undefined) return undefined;
  const { name, directory, files } = found;
  const config = files.find(({ kind }) => kind === 'config');
  const paths =
    config === undefined
      ? etcdPathsIn(files.map(({ text }) => text).join('\n'))
      : etcdPathsIn(config.text.replaceAll(/^[ \t]*((?:data|wal)-dir):[ \t]+/gmu, '--$1='));
  const settings = config ?? files.findLast(({ kind }) => kind === 'environment');
  return { name, directory, ...paths, ...(settings === undefined ? {} : { settings: `/${settings.path}` }), ...formOf(files) };
}

function formOf(files: readonly SettingsFile[]): Pick<EtcdUnit, 'form'> {
  if (files.some(({ kind }) => kind === 'config')) return { form: 'file' };
  const count = (pattern: RegExp): number => files.reduce((sum, { text }) => sum + [...text.matchAll(pattern)].length, 0);
  const variables = count(/\bETCD_[A-Z_]+=/gu);
  return variables > 0 && variables >= count(/(?<![\w-])--?[a-z][a-z-]*[= ]/gu) ? { form: 'variable' } : {};
}

/**
 * Reads the files of the unit that {@link findEtcdUnit} finds, in override order. With a configuration file, etcd
 * ignores flags and environment variables.
 */
export async function readEtcdUnitFiles(
  root: string,
): Promise<(Pick<EtcdUnit, 'name' | 'directory'> & { readonly files: readonly SettingsFile[] }) | undefined> {
  let found: { name: string; directory: string; content: string } | undefined;
  for (const directory of UNIT_DIRECTORIES) {
    for (const file of await listNames(join(root, directory))) {
      const name = /^(etcd(?:[-_]?(?:member|server|main|\d+))?)\.service$/u.exec(file)?.[1];
      if (name === undefined) continue;
      const content = await readText(join(root, directory, file));
      if (content === undefined || (await isAlias(join(root, directory, file)))) continue;
      // A masked unit is a symlink to /dev/null and reads as empty. It hides the same unit in earlier directories.
      if (content.trim() !== '') found = { name, directory, content };
      else if (found?.name === name) found = undefined;
    }
  }
  if (found === undefined) return undefined;
  const { name, directory, content } = found;
  const read = async (kind: SettingsFile['kind'], path: string): Promise<SettingsFile[]> => {
    const text = await readText(path);
    return text === undefined ? [] : [{ kind, path: relative(root, path), text: withoutComments(text) }];
  };
  const dropIns = await Promise.all((await listDropIns(root, name)).map((path) => read('drop-in', path)));
  const unit: SettingsFile = { kind: 'unit', path: join(directory, `${name}.service`), text: withoutComments(content) };
  const files = [unit, ...dropIns.flat()];
  const lines = files.map(({ text }) => text).join('\n');
  const configFile = lastPath(lines, `--?config-file${VALUE_SEPARATOR}`) ?? lastPath(lines, '\\bETCD_CONFIG_FILE=');
  if (configFile !== undefined) {
    const [config] = await read('config', join(root, configFile));
    return { name, directory, files: [...files, config ?? { kind: 'config', path: configFile.slice(1), text: '' }] };
  }
  const environment = await Promise.all(environmentFiles(lines, name).map((path) => expandGlob(root, path)));
  const variables = await Promise.all(environment.flat().map((path) => read('environment', path)));
  return { name, directory, files: [...files, ...variables.flat()] };
}

/**
 * `systemctl enable` creates a symlink for each `Alias=`, such as Debian's etcd2.service. The symlink of a masked unit
 * points to /dev/null.
 */
async function isAlias(path: string): Promise<boolean> {
  const target = await readlink(path).catch(() => undefined);
  return target?.endsWith('.service') === true && basename(target) !== basename(path);
}

/**
 * Extracts the directories from a pod manifest or a unit. As in etcd, a flag overrides an environment variable, and the
 * last value wins.
 */
export function etcdPathsIn(content: string): EtcdPaths {
  const lines = withoutComments(content);
  const paths: { dataDir?: string; walDir?: string } = {};
  for (const [field, flag, variable] of SETTINGS) {
    const path = lastPath(lines, `--?${flag}${VALUE_SEPARATOR}`) ?? lastPath(lines, `\\b${variable}=`);
    if (path !== undefined) paths[field] = path;
  }
  return paths;
}

/** systemd applies the drop-ins from all directories sorted by name. A later directory overrides a file of the same name. */
async function listDropIns(root: string, name: string): Promise<string[]> {
  const files = new Map<string, string>();
  for (const directory of UNIT_DIRECTORIES) {
    const dropIns = join(root, directory, `${name}.service.d`);
    for (const file of await listNames(dropIns)) if (file.endsWith('.conf')) files.set(file, join(dropIns, file));
  }
  const sorted = [...files].toSorted(([a], [b]) => (a < b ? -1 : 1));
  return sorted.map(([, path]) => path);
}

/** An empty `EnvironmentFile=` discards the earlier ones, see systemd.exec(5). */
function environmentFiles(lines: string, name: string): string[] {
  const all = [...lines.matchAll(/^[ \t]*EnvironmentFile[ \t]*=[ \t]*-?(\S*)/gmu)].map(([, path = '']) => path);
  return all.slice(all.lastIndexOf('') + 1).map((path) => path.replaceAll(/%[pN]/gu, name).replaceAll('%n', `${name}.service`));
}

async function expandGlob(root: string, path: string): Promise<string[]> {
  if (!/[*?[]/u.test(path)) return [join(root, path)];
  return (await Array.fromAsync(glob(join(root, path)))).toSorted();
}

function withoutComments(content: string): string {
  return content.replaceAll(/^[ \t]*[#;].*$/gmu, '');
}

function lastPath(content: string, before: string): string | undefined {
  return [...content.matchAll(new RegExp(`(?:${before})["']?(/[^\\s"'$%]+)(?![^\\s"'])`, 'gu'))].at(-1)?.[1];
}

async function listNames(directory: string): Promise<string[]> {
  return (await readdir(directory).catch((): string[] => [])).toSorted();
}

export async function readText(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch(() => undefined);
}
