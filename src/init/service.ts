/** Plans the files and directories of the systemd service. */
import { readFile, realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { selectFiles } from '../backup/files/selection.ts';
import type { LoadedConfig } from '../config/load/load.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import { WardenError } from '../errors.ts';
import { runCommand } from '../platform/service/run-command.ts';
import { isStateDirectory, readServiceUser, readUsedPath, requireUsableDirectory } from './directories.ts';
import type { Draft } from './draft.ts';
import { exists, type NewFile } from './files.ts';
import { isUnitInstalled, UNIT_DIRECTORY } from './installed-service.ts';
import type { StoreAccess } from './store-access.ts';
import { CERTIFICATES_UNIT, certificateUnitsOf, dropInOf, environmentFileOf, isTemporary } from './units.ts';

const BINARY_PATH = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin'];
const TIMERS = ['etcd-warden-backup', 'etcd-warden-once'];
const UNITS = ['etcd-warden.service', ...TIMERS.flatMap((name) => [`${name}.service`, `${name}.timer`])];
const ENVIRONMENT_FILE = '/etc/etcd-warden/environment';
const FIRST_WITH_CREDENTIALS = 247;
const FIRST_WITH_CREDSTORE = 251;
const SYSTEMCTL_TIMEOUT_MS = 10_000;

export interface ServicePlan {
  readonly files: readonly NewFile[];
  /** These need the static user. */
  readonly directories: readonly string[];
  readonly createsUser: boolean;
  /** The command that starts the service. */
  readonly start: string;
  readonly warnings: readonly string[];
}

/** @throws WardenError `refused` if the service could not use a directory */
export async function planService(draft: Draft, loaded: LoadedConfig, access: StoreAccess, signal: AbortSignal): Promise<ServicePlan> {
  const { config, entries } = loaded;
  const { backup, drill, changes, endpoints } = config.clusters[draft.cluster]!;
  const stores = Object.values(config.stores).flatMap((store) => (store.type === 'local' ? [store.path] : []));
  const chosen = {
    stateDir: config.stateDir,
    [draft.option('drill.folder')]: drill.folder,
    [draft.option('changes.folder')]: changes.folder,
  };
  const others = Object.entries(chosen).flatMap(([option, path]) => (draft.has(option) && path !== undefined ? [path] : []));
  const directories = [...new Set([...stores, ...others])].filter((path) => !isStateDirectory(path));
  const [version, state] = await Promise.all([systemctl(['--version'], signal), systemctl(['is-active', UNITS[0]!], signal)]);
  const isRunning = state !== undefined;
  const createsUser = directories.length > 0 && (await readServiceUser()) === undefined;
  if (createsUser && isRunning)
    throw new WardenError(
      'refused',
      `${directories[0]} needs a static user, but the service is running with a dynamic one of the same name`,
      {
        hint: 'run `systemctl stop etcd-warden`, then init again',
      },
    );
  for (const path of directories) await requireUsableDirectory(path);

  const warnings = stores
    .filter(isTemporary)
    .map((path) => `the system deletes old files in ${path}: choose another store for real backups`);
  const systemd = Number(/\d+/.exec(version ?? '')?.[0]) || undefined;
  const hasCredentials = (systemd ?? Infinity) >= FIRST_WITH_CREDENTIALS;
  if ((systemd ?? Infinity) < FIRST_WITH_CREDSTORE)
    warnings.push(`systemd ${systemd} does not search /etc/credstore: a secret that you add later may need a drop-in (docs/install.md)`);
  const found = entries.flatMap(({ origin }) => (origin.kind === 'credential' ? [origin.name] : []));
  const credentials = new Map([
    ...draft.files,
    ...[...draft.secrets.keys(), ...found].map((name) => [name, credentialStorePath(name)] as const),
  ]);
  if (!hasCredentials && credentials.size > 0)
    warnings.push(`systemd before ${FIRST_WITH_CREDENTIALS} has no credentials, so the service gets permission to read every file`);
  const readsAllFiles = backup.files.length > 0 || (!hasCredentials && credentials.size > 0);
  const hostFiles = backup.files.length === 0 ? [] : (await selectFiles(backup.files, endpoints, signal)).paths;
  const reads = [draft.path, ...access.reads, ...hostFiles, ...(drill.etcd === undefined ? [] : [drill.etcd])];
  const paths = await Promise.all([
    ...directories.map((path) => readUsedPath(path, true)),
    ...reads.map((path) => readUsedPath(path, false)),
  ]);
  const environmentFile = Object.keys(access.environment).length > 0 ? ENVIRONMENT_FILE : undefined;
  const needs = {
    config: draft.path,
    credentials: hasCredentials ? credentials : new Map<string, string>(),
    systemd,
    environmentFile,
    paths: readsAllFiles ? paths.map((each) => ({ ...each, closedParent: undefined })) : paths,
    readsAllFiles,
  };
  const watch = hasCredentials && draft.files.size > 0 ? certificateUnitsOf([...draft.files.values()]) : undefined;
  const files: NewFile[] = [
    ...[...draft.secrets].map(([name, content]) => ({ path: credentialStorePath(name), content, secret: true }) as const),
    // Commands of root follow these links, also while the service is stopped.
    ...[...draft.files].map(([name, target]) => ({ path: credentialStorePath(name), target })),
    ...(environmentFile === undefined
      ? []
      : [{ path: environmentFile, content: environmentFileOf(access.environment), secret: true } as const]),
    ...(await readMissingUnits(warnings)),
    ...Object.entries(watch ?? {}).map(([type, content]) => ({ path: join(UNIT_DIRECTORY, `${CERTIFICATES_UNIT}.${type}`), content })),
    { path: join(UNIT_DIRECTORY, `${UNITS[0]}.d/init.conf`), content: dropInOf(needs, watch && `${CERTIFICATES_UNIT}.path`) },
    ...TIMERS.map((name) => ({ path: join(UNIT_DIRECTORY, `${name}.service.d/init.conf`), content: dropInOf(needs) })),
  ];
  if (version === undefined)
    warnings.push('this host has no systemctl: without systemd, run `etcd-warden run` as root under your supervisor');
  else if (!(await existsIn(BINARY_PATH, 'etcd-warden')))
    warnings.push('systemd will not find etcd-warden: install it in /usr/local/bin, or set ExecStart= in a drop-in (docs/install.md)');
  const enable = isRunning ? 'systemctl enable etcd-warden && systemctl restart etcd-warden' : 'systemctl enable --now etcd-warden';
  return { files, directories, createsUser, start: `systemctl daemon-reload && ${enable}`, warnings };
}

/** The Debian package and the tarball install the units. The npm package only contains them. */
async function readMissingUnits(warnings: string[]): Promise<NewFile[]> {
  const files: NewFile[] = [];
  for (const name of UNITS) {
    if (await isUnitInstalled(name)) continue;
    const content = await readPackagedFile(join('systemd', name));
    if (content !== undefined) files.push({ path: join(UNIT_DIRECTORY, name), content });
    else if (name === UNITS[0])
      warnings.push(`${name} is not installed: unpack the tarball of this release into /usr/local (docs/install.md)`);
  }
  return files;
}

/** Returns whether a configuration file is an unchanged copy of the example, as the Debian package installs it. */
export async function isExample(path: string): Promise<boolean> {
  const read = (file: string): Promise<string | undefined> => readFile(file, 'utf8').catch(() => undefined);
  const [text, ...examples] = await Promise.all([
    read(path),
    read('/usr/share/etcd-warden/config.yaml'),
    read('/usr/local/share/etcd-warden/config.yaml'),
    readPackagedFile('config/etcd-warden.yaml'),
  ]);
  return text !== undefined && examples.includes(text);
}

/** Reads a file of the npm package or the checkout that runs. The single executable has none. */
function readPackagedFile(path: string): Promise<string | undefined> {
  return realpath(process.argv[1] ?? '')
    .then((binary) => readFile(join(dirname(binary), '..', path), 'utf8'))
    .catch(() => undefined);
}

async function existsIn(directories: readonly string[], name: string): Promise<boolean> {
  return (await Promise.all(directories.map((directory) => exists(join(directory, name))))).includes(true);
}

/** @returns undefined if systemctl is missing or fails */
function systemctl(args: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  return runCommand('systemctl', args, AbortSignal.any([signal, AbortSignal.timeout(SYSTEMCTL_TIMEOUT_MS)])).catch(() => undefined);
}
