/** Plans the files and directories of the systemd service. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { LoadedConfig } from '../config/load/load.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import { refused, type WardenError } from '../errors.ts';
import { keysCredentialOf } from '../platform/encryption-config.ts';
import { listOwnTimers } from '../platform/instances/unit-files.ts';
import { isHiddenFromService, isTemporary } from '../platform/sandbox.ts';
import { runHostCommand } from '../platform/start/tools.ts';
import { hasSelinux } from '../disk/selinux-label.ts';
import { abortAfter } from '../util/timeouts.ts';
import { planDropIns } from './drop-ins.ts';
import { checkMounts, isStateDirectory, readUsedPath, requireUsableDirectory, resolveLinks } from './directories.ts';
import type { Draft, StoreAccess } from './draft.ts';
import type { NewFile } from './files.ts';
import { addApiServerKeys, keysUnitsOf } from './keys-units.ts';
import { RENEWAL_UNIT, renewalUnitsOf } from './renewal-units.ts';
import { listHostFileMounts, listHostFiles } from './store-mounts.ts';
import { clusterDropInOf, DAEMON_UNIT, dropInPathsOf, SERVICE_UNITS, TIMER_UNIT, UNIT_DIRECTORY } from './installed-service.ts';
import type { ServiceAccess } from './network.ts';
import { findBinaryWarnings, readMissingUnits } from './packaged-files.ts';
import { readServiceUser } from './handover.ts';
import { credentialsDirectoryOf, ENVIRONMENT_FILE } from './unit-environment.ts';
import { CERTIFICATES_UNIT, certificateUnitsOf, environmentFileOf, fileOf, type ServiceNeeds, type UsedPath } from './units.ts';

const FIRST_WITH_CREDENTIALS = 247;
const FIRST_WITH_CREDSTORE = 251;
const SYSTEMCTL_TIMEOUT_MS = 10_000;

export interface ServicePlan {
  readonly files: readonly NewFile[];
  /** These need the static user. */
  readonly directories: readonly string[];
  readonly createsUser: boolean;
  /** False without systemd, and while the service uses its state directories. */
  readonly laysOutState: boolean;
  readonly start: string;
  readonly warnings: readonly string[];
}

interface Systemd {
  readonly isInstalled: boolean;
  readonly version: number | undefined;
  /** An unknown version is taken for a recent one. */
  readonly supportsCredentials: boolean;
  readonly isServiceRunning: boolean;
}

/** @throws WardenError `refused` if the service could not use a directory */
export async function planService(draft: Draft, loaded: LoadedConfig, given: ServiceAccess, signal: AbortSignal): Promise<ServicePlan> {
  const { config } = loaded;
  const cluster = config.clusters[draft.cluster]!;
  const systemd = await probeSystemd(signal);
  const access = systemd.supportsCredentials ? given : withoutCredentials(given, draft);

  const directories = writableDirectoriesOf(draft, config, cluster);
  const laysOutState = systemd.isInstalled && !systemd.isServiceRunning && draft.existing === undefined;
  // Under SELinux, systemd may not give the files of root to a dynamic user.
  const needsUser = directories.length > 0 || (laysOutState && (await hasSelinux()));
  const createsUser = needsUser && (await readServiceUser()) === undefined;
  if (createsUser && systemd.isServiceRunning) throw dynamicUserError(directories);
  for (const path of directories) await requireUsableDirectory(path);
  const stores = storeDirectoriesOf(config).filter((path) => !isStateDirectory(path));
  const mountWarnings = systemd.isInstalled ? await checkMounts([...new Set([...stores, ...directories])], stores, signal) : [];

  const copyWarnings = draft.existing === undefined ? [] : await copyPassingFiles(draft);
  const credentials = credentialsOf(draft, loaded);
  const hasSecrets = credentials.size > 0 || cluster.kubernetes.encryptionConfig !== undefined;
  const readsSecretsDirectly = hasSecrets && !systemd.supportsCredentials;
  const readsAllFiles = cluster.backup.files.length > 0 || readsSecretsDirectly;
  const hostFiles = await planHostFiles(cluster, signal);
  const drillBinaries = cluster.drill.etcd === undefined ? [] : [cluster.drill.etcd];
  const hasEnvironmentFile = access.keepsEnvironmentFile || Object.keys(access.environment).length > 0;
  const needs: ServiceNeeds = {
    config: draft.path,
    credentials: systemd.supportsCredentials ? credentials : new Map(),
    optionalCredentials: Object.values(access.credentialVariables),
    systemd: systemd.version,
    variables: Object.entries(access.credentialVariables).map(([name, file]) => `${name}=${credentialsDirectoryOf('%n')}/${file}`),
    environmentFile: hasEnvironmentFile ? ENVIRONMENT_FILE : undefined,
    paths: [
      ...(await readUsedPaths(directories, draft.existing === undefined ? [draft.path, ...access.reads] : [], readsAllFiles)),
      ...hostFiles.paths,
      ...(await readUsedPaths([], drillBinaries, readsAllFiles)),
    ],
    readsAllFiles,
    lacksUserNamespaces: (await readUserNamespaceLimit()) === 0,
  };

  const keysFile = systemd.supportsCredentials ? await addApiServerKeys(draft, cluster, readsAllFiles, signal) : undefined;
  const stateDir = await resolveLinks(config.stateDir);
  const host = { systemd, needs, keysFile, stateDir };
  const units =
    draft.existing === undefined ? await planFirstUnits(draft, config, host, signal) : await planAddedUnits(draft, host, signal);
  const files = [...secretFilesOf(draft, access, needs), ...units.files];
  const warnings = [
    ...storeWarningsOf(config),
    ...mountWarnings,
    ...copyWarnings,
    ...credentialWarningsOf(systemd, readsSecretsDirectly),
    ...hostFiles.warnings,
    ...units.warnings,
    ...(await findStartWarnings(systemd, units.files)),
  ];
  return { files, directories, createsUser, laysOutState, start: startCommandOf(systemd), warnings };
}

interface UnitRequest {
  readonly systemd: Systemd;
  readonly needs: ServiceNeeds;
  /** The API server's encryption configuration, if the service needs it as a credential. */
  readonly keysFile: string | undefined;
  readonly stateDir: string;
}

type Units = Pick<ServicePlan, 'files' | 'warnings'>;

async function planFirstUnits(draft: Draft, config: Config, request: UnitRequest, signal: AbortSignal): Promise<Units> {
  const { systemd, needs, keysFile, stateDir } = request;
  const missing = await readMissingUnits([...SERVICE_UNITS, TIMER_UNIT]);
  const hasSeveralStores = Object.keys(config.stores).length > 1;
  const optionalStores = hasSeveralStores ? await Promise.all(storeDirectoriesOf(config).map(resolveLinks)) : [];
  const daemonWants = watchesCertificates(draft, systemd) ? `${CERTIFICATES_UNIT}.path` : undefined;
  const dropIns = await planDropIns({ dropIns: dropInPathsOf('init.conf'), needs, daemonWants, optionalStores, stateDir }, signal);
  return {
    files: [...missing.files, ...watchUnitsOf(draft, systemd, needs, keysFile), ...dropIns.files],
    warnings: [...dropIns.warnings, ...missing.warnings],
  };
}

/** An added cluster has its own drop-in and renewal timer. A certificate that is gone must not stop the other clusters. */
async function planAddedUnits(draft: Draft, { systemd, needs, keysFile, stateDir }: UnitRequest, signal: AbortSignal): Promise<Units> {
  const renewable = new Map(watchesCertificates(draft, systemd) ? draft.files : []);
  if (keysFile !== undefined) renewable.set(keysCredentialOf(keysFile), keysFile);
  const optionalCredentials = [...renewable.keys()];
  const credentials = new Map([...needs.credentials, ...renewable]);
  const own = { ...needs, config: undefined, systemd: undefined, credentials, optionalCredentials };

  const timers = (await listOwnTimers()).filter(({ configFile }) => configFile === draft.path);
  const paths = dropInPathsOf(clusterDropInOf(draft.cluster), [...SERVICE_UNITS, ...timers.map(({ service }) => service)]);
  const renewal = `${RENEWAL_UNIT}-${draft.cluster}`;
  const daemonWants = renewable.size === 0 ? undefined : `${renewal}.timer`;
  const dropIns = await planDropIns({ dropIns: paths, needs: own, daemonWants, optionalStores: [], stateDir }, signal);
  if (renewable.size === 0) return dropIns;
  const units = {
    [`${CERTIFICATES_UNIT}.service`]: certificateUnitsOf([]).service,
    ...renewalUnitsOf(renewable, optionalCredentials, renewal),
  };
  return { ...dropIns, files: [...unitFilesOf(Object.entries(units)), ...dropIns.files] };
}

/**
 * Operators bring the certificates of a remote cluster to a home or a temporary directory, and delete them later.
 * @returns warnings
 */
async function copyPassingFiles(draft: Draft): Promise<string[]> {
  const passing = [...draft.files].filter(([, path]) => isHiddenFromService(path));
  for (const [name, path] of passing) {
    draft.secrets.set(name, await readFile(path, 'utf8'));
    draft.files.delete(name);
  }
  if (passing.length === 0) return [];
  const paths = passing.map(([, path]) => path).join(', ');
  return [`the service gets copies of ${paths}, which you may delete. After a renewal, replace the copies, and restart the service`];
}

/** Lets the service read its CA files where they are. */
function withoutCredentials(access: ServiceAccess, draft: Draft): ServiceAccess {
  const sources = Object.entries(access.credentialVariables).map(([name, credential]) => [name, draft.files.get(credential)!] as const);
  return {
    ...access,
    environment: { ...access.environment, ...Object.fromEntries(sources) },
    reads: [...access.reads, ...sources.map(([, path]) => path)],
    credentialVariables: {},
  };
}

async function probeSystemd(signal: AbortSignal): Promise<Systemd> {
  const [banner, state] = await Promise.all([systemctl(['--version'], signal), systemctl(['is-active', DAEMON_UNIT], signal)]);
  const version = Number(/\d+/.exec(banner ?? '')?.[0]) || undefined;
  return {
    isInstalled: banner !== undefined,
    version,
    supportsCredentials: version === undefined || version >= FIRST_WITH_CREDENTIALS,
    isServiceRunning: state !== undefined,
  };
}

async function readUserNamespaceLimit(): Promise<number | undefined> {
  return readFile('/proc/sys/user/max_user_namespaces', 'utf8').then(Number, () => undefined);
}

function storeDirectoriesOf({ stores }: Config): string[] {
  return Object.values(stores).flatMap((store) => (store.type === 'local' ? [store.path] : []));
}

/** Returns the directories that the service writes to, outside the state directory that systemd provides. */
function writableDirectoriesOf(draft: Draft, config: Config, { drill, changes }: ClusterConfig): string[] {
  // The stores of an existing file are already set up, perhaps for another user.
  const directories = new Set(draft.existing === undefined ? storeDirectoriesOf(config) : []);
  const byOption = {
    stateDir: config.stateDir,
    [draft.option('drill.folder')]: drill.folder,
    [draft.option('changes.folder')]: changes.folder,
  };
  for (const [option, path] of Object.entries(byOption)) {
    if (draft.has(option) && path !== undefined) directories.add(path);
  }
  return [...directories].filter((path) => !isStateDirectory(path));
}

function dynamicUserError([directory]: readonly string[]): WardenError {
  const message = `${directory} needs a static user, but the service is running with a dynamic one of the same name`;
  return refused(message, 'run `systemctl stop etcd-warden`, then init again');
}

/** Returns the source files of the new and the existing credentials, by name. */
function credentialsOf(draft: Draft, { entries }: LoadedConfig): Map<string, string> {
  const credentials = new Map(draft.files);
  for (const name of draft.secrets.keys()) credentials.set(name, credentialStorePath(name));
  for (const { origin } of entries) {
    if (origin.kind === 'credential' && origin.name.startsWith(draft.credential('')))
      credentials.set(origin.name, credentialStorePath(origin.name));
  }
  return credentials;
}

async function planHostFiles(cluster: ClusterConfig, signal: AbortSignal): Promise<{ paths: UsedPath[]; warnings: string[] }> {
  const mounts = await listHostFileMounts(await listHostFiles(cluster, signal));
  const mounted = [...mounts.values()].flat();
  const alone = mounted.filter((path) => !mounts.has(path));
  const warnings: string[] = [];
  if (alone.length > 0)
    warnings.push(
      `to keep home directories hidden, the service gets ${alone.join(', ')} without the directory. If you replace such a file, backups keep its old content until you restart the daemon. Of a symbolic link, they always warn. To avoid both, use a subdirectory whose name does not start with a dot`,
    );
  return { paths: mounted.map((path) => ({ path, writable: false, closedParent: undefined })), warnings };
}

async function readUsedPaths(writable: readonly string[], readOnly: readonly string[], readsAllFiles: boolean): Promise<UsedPath[]> {
  const paths = await Promise.all([
    ...writable.map((path) => readUsedPath(path, true)),
    ...readOnly.map((path) => readUsedPath(path, false)),
  ]);
  // No directory is closed to a service that may read every file.
  return readsAllFiles ? paths.map((path) => ({ ...path, closedParent: undefined })) : paths;
}

function secretFilesOf(draft: Draft, { environment }: StoreAccess, { environmentFile }: ServiceNeeds): NewFile[] {
  const files: NewFile[] = [];
  for (const [name, content] of draft.secrets) files.push({ path: credentialStorePath(name), content, secret: true });
  // Link to existing files. Commands of root follow these links, also while the service is stopped.
  for (const [name, target] of draft.files) files.push({ path: credentialStorePath(name), target });
  if (environmentFile !== undefined) files.push({ path: environmentFile, content: environmentFileOf(environment), secret: true });
  return files;
}

function watchesCertificates(draft: Draft, systemd: Systemd): boolean {
  return systemd.supportsCredentials && draft.files.size > 0;
}

/** Returns the units that watch the certificates and the API server's keys. */
function watchUnitsOf(draft: Draft, systemd: Systemd, needs: ServiceNeeds, keysFile: string | undefined): NewFile[] {
  const contents = new Map<string, string>();
  if (watchesCertificates(draft, systemd)) {
    const units = certificateUnitsOf([...draft.files.values()]);
    for (const [type, content] of Object.entries(units)) contents.set(`${CERTIFICATES_UNIT}.${type}`, content);
  }
  const renewable = new Map(watchesCertificates(draft, systemd) ? draft.files : []);
  if (keysFile !== undefined) {
    renewable.set(keysCredentialOf(keysFile), keysFile);
    for (const [name, content] of Object.entries(keysUnitsOf(keysFile))) contents.set(name, content);
  }
  if (renewable.size > 0) {
    for (const [name, content] of Object.entries(renewalUnitsOf(renewable, needs.optionalCredentials))) contents.set(name, content);
    contents.set(`${DAEMON_UNIT}.d/renewal.conf`, fileOf(['[Unit]', `Wants=${RENEWAL_UNIT}.timer`]));
  }
  return unitFilesOf(contents);
}

function unitFilesOf(contents: Iterable<readonly [string, string]>): NewFile[] {
  return Array.from(contents, ([name, content]) => ({ path: join(UNIT_DIRECTORY, name), content }));
}

function storeWarningsOf(config: Config): string[] {
  const temporary = storeDirectoriesOf(config).filter(isTemporary);
  return temporary.map((path) => `the system deletes old files in ${path}: choose another store for real backups`);
}

function credentialWarningsOf({ version }: Systemd, readsSecretsDirectly: boolean): string[] {
  const warnings: string[] = [];
  if (version !== undefined && version < FIRST_WITH_CREDSTORE)
    warnings.push(
      `systemd ${version} does not search /etc/credstore: a secret that you add later may need a drop-in (docs/reference/systemd.md#systemd-versions)`,
    );
  if (readsSecretsDirectly)
    warnings.push(`systemd before ${FIRST_WITH_CREDENTIALS} has no credentials, so the service gets permission to read every file`);
  return warnings;
}

async function findStartWarnings({ isInstalled, version }: Systemd, newUnits: readonly NewFile[]): Promise<string[]> {
  if (!isInstalled) return ['this host has no systemctl: without systemd, run `etcd-warden run` as root under your supervisor'];
  return findBinaryWarnings(version, newUnits);
}

function startCommandOf({ isServiceRunning }: Systemd): string {
  const enable = isServiceRunning ? 'systemctl enable etcd-warden && systemctl restart etcd-warden' : 'systemctl enable --now etcd-warden';
  return `systemctl daemon-reload && ${enable}`;
}

/** @returns undefined if systemctl is missing or fails */
function systemctl(args: readonly string[], signal: AbortSignal): Promise<string | undefined> {
  return runHostCommand('systemctl', args, abortAfter(SYSTEMCTL_TIMEOUT_MS, signal)).catch(() => undefined);
}
