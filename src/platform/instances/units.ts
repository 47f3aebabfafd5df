/** Finds the systemd units that start etcd, their binaries, and the settings of their next start. */
import { glob, stat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { readFileHead } from '../../data-dir/files.ts';
import { configFileOf, type SettingsFile } from '../settings.ts';
import { runTool } from '../start/tools.ts';
import { unknown } from '../statefulset/unknown-values.ts';
import { assignmentOf, findEtcdCommand, isEtcdBinary } from './command-line.ts';
import { exists, isMissing, isUnreadable, readText, viewThrough, type Volume, WHOLE_HOST } from './files.ts';
import { readLaunch } from './launch.ts';
import type { Definition, EtcdCommand, FoundDefinition, Launch } from './types.ts';
import {
  expandVariables,
  listCandidateUnits,
  parseEnvironmentFile,
  readUnitFiles,
  type Service,
  splitWords,
  withoutComments,
} from './unit-files.ts';

/** A unit with such a name counts as etcd even if a script starts it. */
const ETCD_UNIT_NAME = /^etcd(?:[-_]?(?:member|server|main|events|\d+))?(?:@.+)?\.service$/;

export async function listUnits(root: string, signal: AbortSignal): Promise<FoundDefinition[]> {
  const candidates = await listCandidateUnits(root);
  const templates = candidates.filter((name) => name.endsWith('@.service'));
  const loaded = root === '/' ? await Promise.all(templates.map((template) => listLoadedInstances(template, signal))) : [];
  const names = [...new Set([...candidates, ...loaded.flat()])].filter(
    (name) => !templates.includes(name) && !name.startsWith('etcd-warden'),
  );
  return (await Promise.all(names.map((name) => readUnit(name, root, signal)))).filter((unit) => unit !== undefined);
}

interface UnitOptions {
  /** The user says that the unit starts etcd. */
  readonly isEtcd?: boolean;
  /** Tries out new content for environment files, by their path relative to the root. */
  readonly replaced?: ReadonlyMap<string, string> | undefined;
}

/**
 * @param unit the full name, such as `etcd.service`
 * @returns undefined if there is no such unit, or if it does not start etcd
 */
export async function readUnit(
  unit: string,
  root: string,
  signal: AbortSignal,
  { isEtcd = false, replaced }: UnitOptions = {},
): Promise<FoundDefinition | undefined> {
  const written = await readUnitFiles(unit, root);
  const loaded = root === '/' ? await showUnit(unit, signal) : undefined;
  const service = withArgumentBoundaries(loaded?.service, written?.service);

  // What systemd has loaded counts. The files matter if it has loaded nothing, or if they have changed since.
  const needsFiles = service === undefined || loaded?.isStale === true;
  const options = { isEtcd: isEtcd || ETCD_UNIT_NAME.test(unit), replaced };
  const [current, onDisk] = await Promise.all([
    service && readService(service, options, root),
    needsFiles && written ? readService(written.service, options, root) : undefined,
  ]);
  const found = current ?? onDisk;
  if (found === undefined) return undefined;

  return {
    platform: 'systemd',
    label: unit,
    unit: unit.replace(/\.service$/, ''),
    files: [...(written?.files ?? []), ...found.files],
    next: current && onDisk ? launchOfStaleUnit(unit, current.launch, onDisk.launch) : found.launch,
    defect: found.defect,
    // A container runs in a control group of its own.
    ...(found.isDirect ? { cgroup: `/${unit}` } : {}),
    ...(loaded?.active === undefined ? {} : { active: loaded.active }),
  };
}

/** Returns the command of any unit as its files define it, with its environment variables expanded. */
export async function readUnitCommand(unit: string, root: string): Promise<readonly string[]> {
  const written = await readUnitFiles(unit, root);
  return written === undefined ? [] : (await readCommand(written.service, undefined, root)).argv;
}

/** Takes the arguments from the files, if they have the same command. Only the files show where an argument with spaces ends. */
function withArgumentBoundaries(loaded: Service | undefined, written: Service | undefined): Service | undefined {
  if (loaded === undefined || written === undefined) return loaded;
  const isSameCommand = written.argv.join(' ') === loaded.argv.join(' ');
  return isSameCommand ? { ...loaded, argv: written.argv, expands: written.expands } : loaded;
}

/** If the loaded unit and its files name different directories, those of the next start are unknown. */
function launchOfStaleUnit(unit: string, loaded: Launch, onDisk: Launch): Launch {
  if (loaded.dataDir === onDisk.dataDir && loaded.walDir === onDisk.walDir) return loaded;
  const conflict = `systemd has loaded ${unit} with ${loaded.dataDir}, but its files name ${onDisk.dataDir}`;
  return { ...loaded, dataDir: undefined, walDir: undefined, unknown: `${conflict}: run \`systemctl daemon-reload\`` };
}

interface ServiceLaunch {
  readonly launch: Launch;
  /** The environment files, or etcd's configuration file. */
  readonly files: readonly SettingsFile[];
  readonly isDirect: boolean;
  readonly defect: FoundDefinition['defect'];
}

async function readService(service: Service, { isEtcd, replaced }: UnitOptions, root: string): Promise<ServiceLaunch | undefined> {
  const { environment, files, gap, argv, missingFile } = await readCommand(service, replaced, root);
  const { wordsOf } = service;
  const directory = wordsOf('WorkingDirectory').at(-1)?.replace(/^[-!]/, '') ?? '/';
  const view = viewThrough(volumesOf(service), directory.startsWith('/') ? directory : undefined, root);
  const [binary = ''] = argv;
  const runsScript = isEtcdBinary(binary) && (await isScript(join(root, binary)));
  const script = `${binary} is a script, which can change the settings`;
  const privatePart = service.unreadable && `this user may not read /${service.unreadable}`;
  const command: EtcdCommand | undefined =
    (await findEtcdCommand(argv, { environment, view, gap, opaque: runsScript ? script : privatePart }, root)) ??
    (isEtcd === true && !isEtcdBinary(binary) && wordsOf('Type').at(-1) !== 'oneshot'
      ? { args: [], environment, view, opaque: `its command, ${basename(binary)}, does not show the settings of etcd` }
      : undefined);
  if (command === undefined) return undefined;
  const isLocated = command.image !== undefined || (command.binary === binary && isAbsolute(binary));
  const launch = await readLaunch(isLocated ? command : { ...command, binary: await locateBinary(command, root) });
  const configFile = configFileOf(launch.settings);
  const config = configFile && command.view.toHost(join(configFile.startsWith('/') ? '/' : directory, configFile));
  return {
    launch,
    defect: missingFile !== undefined || argv.length === 0 ? { missingFile } : undefined,
    isDirect: command.view.toHost === view.toHost,
    files: config ? [{ kind: 'config', path: config.slice(1), text: withoutComments((await readText(join(root, config))) ?? '') }] : files,
  };
}

/** systemd sets these itself, to values that the unit does not show. */
const IMPLICIT_VARIABLES = /^(?:HOME|USER|LOGNAME|SHELL|PATH|\w+_DIRECTORY)$/;

/** Returns the arguments and the environment with which systemd starts the command of a unit. */
async function readCommand(
  service: Service,
  replaced: UnitOptions['replaced'],
  root: string,
): Promise<
  Pick<EtcdCommand, 'environment' | 'gap'> & {
    readonly argv: readonly string[];
    readonly missingFile: string | undefined;
    readonly files: readonly SettingsFile[];
  }
> {
  const state = service.wordsOf('StateDirectory').map((name) => `/var/lib/${name}`);
  const environment = new Map(
    [...(state.length === 0 ? [] : [`STATE_DIRECTORY=${state.join(':')}`]), ...service.environment].map(assignmentOf),
  );
  const files: SettingsFile[] = [];
  let gap: string | undefined;
  let missingFile: string | undefined;
  for (const written of service.environmentFiles) {
    const pattern = join(root, written.replace(/^-/, ''));
    const isGlob = /[*?[]/.test(pattern);
    const hidesMatches = isGlob && (await isUnreadable(dirname(pattern)));
    const matches = isGlob ? (await Array.fromAsync(glob(pattern))).toSorted() : [];
    for (const path of matches.length === 0 ? [pattern] : matches) {
      const text = replaced?.get(relative(root, path)) ?? (await readText(path));
      if (text !== undefined) {
        files.push({ kind: 'environment', path: relative(root, path), text: withoutComments(text) });
        for (const [name, value] of parseEnvironmentFile(text)) environment.set(name, value);
      } else if (hidesMatches || !(await isMissing(path))) {
        gap = `this user may not read /${relative(root, path)}`;
        // That file can override any of them.
        environment.clear();
      } else if (!written.startsWith('-')) missingFile = written;
    }
  }
  const valueOf = (name: string): string =>
    environment.get(name) ?? (gap !== undefined || IMPLICIT_VARIABLES.test(name) ? unknown(`the variable ${name}`) : '');
  return { environment, files, gap, missingFile, argv: service.expands ? expandVariables(service.argv, valueOf) : service.argv };
}

function volumesOf({ wordsOf }: Service): Volume[] {
  const jail = wordsOf('RootDirectory').at(-1);
  const binds = wordsOf('BindPaths').map((text): Volume => {
    const [source = '', target = source] = text.replace(/^-/, '').split(':');
    return { source, target };
  });
  return [wordsOf('RootImage').length > 0 ? { target: '/', source: undefined } : { ...WHOLE_HOST, source: jail ?? '/' }, ...binds];
}

// Asks systemd how it has loaded a unit. That can differ from the files until `systemctl daemon-reload`.

export interface LoadedUnit {
  /** Undefined if systemd has no such unit, or if it is masked. */
  readonly service: Service | undefined;
  readonly active: boolean | undefined;
  /** The files have changed since systemd read them. */
  readonly isStale: boolean;
}

const PROPERTIES =
  'LoadState,ActiveState,NeedDaemonReload,ExecStart,Environment,EnvironmentFiles,WorkingDirectory,RootDirectory,RootImage,BindPaths,StateDirectory,Type';

/** @returns undefined if systemd does not run or does not respond */
async function showUnit(unit: string, signal: AbortSignal): Promise<LoadedUnit | undefined> {
  const { stdout: output } = await runTool(['systemctl', 'show', unit, '--no-pager', `--property=${PROPERTIES}`], signal);
  const lines = output.split('\n');
  const valuesOf = (name: string): string[] =>
    lines.flatMap((line) => (line.startsWith(`${name}=`) ? line.slice(name.length + 1) || [] : []));
  const [[loadState], [activeState]] = [valuesOf('LoadState'), valuesOf('ActiveState')];
  // The arguments are joined with spaces, without quotes. The first is the process name, which can differ from the path.
  const [, path, argv] = /^ExecStart=\{ (?:path=(.*?) ; )?argv\[\]=([^]*?) ; ignore_errors=/m.exec(output) ?? [];
  // In a chroot, systemctl prints a notice and exits with 0.
  if (loadState === undefined && argv === undefined) return undefined;
  const [name = '', ...args] = argv?.split(' ') ?? [];
  return {
    active: activeState === undefined ? undefined : !['inactive', 'failed'].includes(activeState),
    isStale: valuesOf('NeedDaemonReload')[0] === 'yes',
    service: ['not-found', 'masked'].includes(loadState ?? '')
      ? undefined
      : {
          argv: argv === undefined ? [] : [path ?? name, ...args],
          expands: true,
          environment: valuesOf('Environment').flatMap(splitWords),
          environmentFiles: valuesOf('EnvironmentFiles').map((line) =>
            line.replace(/^(.*) \(ignore_errors=(\w+)\)$/, (_, file: string, ignored) => (ignored === 'yes' ? `-${file}` : file)),
          ),
          wordsOf: (name) => (name === 'WorkingDirectory' ? valuesOf(name) : valuesOf(name).flatMap(splitWords)),
        },
  };
}

/** Lists the instances of a template that were started without being enabled. */
async function listLoadedInstances(template: string, signal: AbortSignal): Promise<string[]> {
  const listArgv = ['systemctl', 'list-units', '--all', '--plain', '--no-legend', '--no-pager', template.replace('@', '@*')];
  const { stdout: output } = await runTool(listArgv, signal);
  return output.match(/^\S+@\S+\.service\b/gm) ?? [];
}

// Locates the etcd binary of a unit, and decides whether this process may run it.

/** The PATH that systemd gives to a service. */
const SERVICE_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export async function findInServicePath(name: string, root = '/', searchPath = SERVICE_PATH): Promise<string | undefined> {
  for (const directory of searchPath.split(':').filter((each) => isAbsolute(each)))
    if (await exists(join(root, directory, name))) return join(directory, name);
  return undefined;
}

export async function isScript(path: string): Promise<boolean> {
  const head = await readFileHead(path, 2).catch(() => '');
  return head.toString() === '#!';
}

/** Returns the absolute path of a binary that a shell or a wrapper starts. A script has none, because it may ignore its arguments. */
async function locateBinary({ binary, environment, view }: EtcdCommand, root: string): Promise<string | undefined> {
  if (binary === undefined) return undefined;
  let path: string | undefined;
  if (isAbsolute(binary)) path = view.toHost(binary);
  else if (!binary.includes('/')) path = await findInServicePath(binary, root, environment.get('PATH'));
  else if (view.cwd !== undefined) path = view.toHost(resolve(view.cwd, binary));
  if (path === undefined || (await isScript(join(root, path)))) return undefined;
  return path;
}

export interface UnitBinary {
  readonly path: string;
  /** False if another user may change it. The unit may run it with fewer permissions than this process has. */
  readonly isTrusted: boolean;
}

/** @returns undefined unless a unit runs a known binary of this host */
export async function readUnitBinary({ platform, next }: Definition, root = '/'): Promise<UnitBinary | undefined> {
  const path = next?.binary;
  if (platform !== 'systemd' || next?.image !== undefined || path === undefined || !isAbsolute(path)) return undefined;
  const stats = await stat(join(root, path)).catch(() => undefined);
  if (stats === undefined) return undefined;
  const isWorldWritable = (stats.mode & 0o002) !== 0;
  return { path, isTrusted: [0, process.getuid?.()].includes(stats.uid) && !isWorldWritable };
}
