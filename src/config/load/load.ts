/** Loads the configuration from the file, the environment and the flags. All errors are reported together. */
import { randomBytes } from 'node:crypto';
import { dirname, isAbsolute, join } from 'node:path';
import { NAME, NAME_EXPECTED } from '../formats/store-address.ts';
import { withKeepVariables, withProtection, withProtectionVariables } from './added-protection.ts';
import { buildCluster } from './build-cluster.ts';
import { buildDaemon } from './build-daemon.ts';
import { buildStore } from './build-store.ts';
import { chooseFile, type ChosenFile, fileDigestOf } from './choose-file.ts';
import { blameClusterDefaults, CLUSTER_DEFAULTS, INHERITABLE_OPTIONS } from './cluster-defaults.ts';
import type { LoadContext } from './context.ts';
import {
  affectedClustersOf,
  checkFileAccess,
  checkWithFile,
  checkWithoutFile,
  type ClusterNotes,
  clusterOfPath,
  type ClusterScope,
  usedClustersOf,
  warnAboutChangesDirectory,
  warnAboutTypos,
} from './cross-checks.ts';
import { DEFAULT_FILE } from './default-file.ts';
import { realFiles, type FileAccess } from './file-access.ts';
import type { FormatContext } from '../formats/value-formats.ts';
import { etcdctlForcesTls, etcdctlGiven, mergeGiven, type Environment, type Flags } from './given-values.ts';
import { UNNAMED_CLUSTER } from '../options/cluster.ts';
import { envNameOfFlag, type Option, type Origin, type Use } from '../options/option.ts';
import { OPTIONS, WATCHED, watchedGiven } from '../options/table.ts';
import { belowPrefix, splitClusterName } from '../store-prefix.ts';
import { lookAlikeWarningsOf, withLookAlikes } from './look-alikes.ts';
import { checkStoreSlips, joinedStoresWarningsOf, type NewStoreWarning } from './slips.ts';
import { ConfigError, type ConfigProblem } from './problems.ts';
import { resolveSection, type Entry, type Given, type GivenValue } from './schema.ts';
import { findCredentialPath, isPlain } from './secret.ts';
import { Section } from './section.ts';
import { nameFor, readStoreChoices, storeAt, type StoreChoice } from './store-selection.ts';
import type { ClusterConfig, Config, StoreConfig } from '../types.ts';
import { unexpandedValuesOf, withUnexpanded } from './unexpanded.ts';
import { readYaml, type FileContent, type FileSection } from './yaml-file.ts';
import { pushAll } from '../../util/values.ts';
import { permissionHint } from '../../util/permission.ts';
import { isStandaloneContainer } from '../../util/container.ts';

export interface LoadInput {
  /** The result of commander's `opts()`. Flags that are not configuration options are ignored. */
  readonly flags?: Flags;
  readonly env?: Environment;
  readonly cwd?: string;
  readonly files?: FileAccess;
  readonly credentialSources?: LoadContext['credentialSources'];
  readonly now?: Date;
  readonly uid?: number;
  /** Set for the `copy` command, in which `--from` and `--to` differ. */
  readonly copy?: boolean;
  /** The command creates its stores if they are missing. */
  readonly createsStores?: boolean;
  /** The command takes one backup, and then prunes. */
  readonly prunes?: boolean;
  /** Accept the flags of {@link MAINTENANCE_FLAGS} with a configuration file. */
  readonly maintenanceFlags?: boolean;
  /** Accept `--endpoints` with a file that `--config` names. */
  readonly endpointsFlag?: boolean;
  /** Set for the daemon, which follows the default schedule also without a configuration file. */
  readonly followsSchedule?: boolean;
  /** Default: all. */
  readonly uses?: readonly Use[];
  /** Default: all. */
  readonly clusterScope?: ClusterScope;
  /** The protection that the default file gives a call without a file. */
  readonly inherited?: Given;
  /** The call is loaded again with `inherited`, so it may lack recipients. */
  readonly mayInherit?: boolean;
  /** The etcd of this host, which replaces the default endpoint. Only for a configuration without `hasConnection`. */
  readonly local?: LoadContext['local'];
}

/** The fields of a manifest that show whose backup it is. */
export interface BackupOrigin {
  readonly clusterId: string;
  readonly host?: string | undefined;
  readonly member?: { readonly endpoint: string } | undefined;
}

export interface LoadedConfig {
  readonly config: Config;
  /** Set if `config` covers only a prefix of the stores, because of `--cluster PREFIX/NAME`. */
  readonly wholeConfig?: Config;
  /** Every option of every section, in the order of the table. */
  readonly entries: readonly Entry[];
  /** By full path, such as `clusters.prod.endpoints`. */
  readonly origins: Readonly<Record<string, Origin>>;
  readonly fileDigest?: string;
  /** With several clusters, those about a cluster are included only if the command uses it. */
  readonly warnings: readonly string[];
  /** Set if the file has several clusters. */
  readonly byCluster?: ReadonlyMap<string, ClusterNotes>;
  readonly newStoreWarnings?: readonly NewStoreWarning[];
  /** Whether a file, a flag or the environment sets endpoints, TLS or a user. */
  readonly hasConnection: boolean;
  readonly local?: LoadInput['local'];
  /** Flags name a store that the default file has for this cluster. */
  readonly hasHostStore?: boolean;
  /**
   * Set if a restore may inherit limits of compaction, and only the backups show whose they are.
   * @returns undefined if the settings stay as they are
   */
  readonly settingsForBackups?: (name: string, backups: readonly BackupOrigin[], signal: AbortSignal) => Promise<ClusterConfig | undefined>;
  readonly selected: {
    /** The value of `--cluster`. */
    readonly cluster: string | undefined;
    /** The operator has not named `cluster`: it is that of this host's member. */
    readonly isInferred?: true;
    /** The store names from `--from` and `--to`. Both lists are equal, except for `copy`. */
    readonly from: readonly string[];
    readonly to: readonly string[];
  };
}

/** Flags that override the file in the maintenance commands: the right values for an emergency differ from those of the daemon. */
const MAINTENANCE_FLAGS: readonly Option[] = OPTIONS.cluster.filter(({ path }) => path.startsWith('maintenance.') || path === 'coordinate');

/** Flags that concern only one run. They override the file for every cluster, and change nothing about where data or credentials go. */
const ONE_RUN_FLAGS: readonly Option[] = OPTIONS.cluster.filter(({ path }) =>
  ['encryption.identityFile', 'kubernetes.encryptionConfig', 'proof.enabled', 'drill.folder', 'drill.sharedDisk'].includes(path),
);

interface ConfigFile extends ChosenFile {
  readonly content: FileContent;
}

interface StoreSelection {
  /** The stores of the file, and those that `--from` and `--to` give by address. */
  readonly stores: Config['stores'];
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** Replaces `backup.stores` in every cluster. */
  readonly override: { readonly value: readonly string[]; readonly origin: Origin } | undefined;
}

interface ClusterSelection {
  readonly name: string;
  readonly prefix?: string;
  readonly origin: Origin;
}

/** @throws ConfigError with all errors */
export function loadConfig(input: LoadInput = {}): LoadedConfig {
  const loading = createContext(input);
  const file = readConfigFile(loading);
  // Stop at an unreadable file: further errors would only result from it.
  if (file !== undefined && !isReadable(file)) throw configErrorOf(loading, file);

  const content = file?.content;
  const { config, selection, cluster } = buildConfig(loading, file);
  crossCheck(loading, file, config, cluster);
  const newStoreWarnings = checkStoreSlips(loading, input.createsStores === true ? destinationsOf(selection) : []);
  const used = usedClustersOf(config, input.clusterScope ?? 'all', cluster?.name);
  const notes = sortByCluster(loading, file, config, { clusters: used, stores: [...selection.from, ...selection.to] });

  return {
    ...scopeToPrefix(config, cluster?.prefix),
    entries: loading.entries,
    origins: Object.fromEntries(loading.entries.map((entry) => [entry.path, entry.origin])),
    ...(content !== undefined && { fileDigest: fileDigestOf(content) }),
    ...notes,
    ...(newStoreWarnings.length > 0 && { newStoreWarnings }),
    hasConnection: file !== undefined || hasConnectionOptions(loading),
    ...(input.local !== undefined && { local: input.local }),
    selected: { cluster: cluster?.name, from: selection.from, to: selection.to },
  };
}

/** An invalid value is undefined. There is no configuration if the file is no YAML. */
export function loadDespiteErrors(input: LoadInput): { config?: Config; entries: Entry[]; problems: ConfigProblem[] } {
  const loading = createContext(input);
  const file = readConfigFile(loading);
  const built = file !== undefined && isReadable(file) ? buildConfig(loading, file) : undefined;
  return { ...(built && { config: built.config }), entries: loading.entries, problems: loading.problems };
}

function buildConfig(loading: LoadContext, file: ConfigFile | undefined) {
  const content = file?.content;
  const daemon = loadDaemon(loading, content);
  const selection = selectStores(loading, content);
  const cluster = selectCluster(loading, daemon.watch);
  const config: Config = {
    file: file?.path,
    clusters: loadClusters(loading, content, cluster?.name, selection),
    watched: daemon.watch ? loadWatched(loading, content, Object.keys(selection.stores)) : undefined,
    stores: selection.stores,
    ...daemon,
    ...(loading.flags['includeDeleted'] === true && { includeDeleted: true }),
  };
  return { config, selection, cluster };
}

/**
 * Sets aside the warnings and the unreadable files of clusters that the command does not use.
 * @throws ConfigError with all other errors
 */
function sortByCluster(
  loading: LoadContext,
  file: ConfigFile | undefined,
  config: Config,
  used: Readonly<Record<'clusters' | 'stores', readonly string[]>>,
): Pick<LoadedConfig, 'warnings' | 'byCluster'> {
  const { problems, clusterWarnings } = loading;
  if (clusterWarnings.size === 0) {
    if (problems.length > 0) throw configErrorOf(loading, file);
    return { warnings: warningsOf(loading) };
  }
  const affected = new Map(problems.map((problem) => [problem, affectedClustersOf(problem, config, used.stores)]));
  const errorFor = (clusters: readonly string[]): ConfigError | undefined => {
    const usesAll = clusters.length === clusterWarnings.size;
    const found = problems.filter((problem) => usesAll || (affected.get(problem)?.some((name) => clusters.includes(name)) ?? true));
    return found.length === 0 ? undefined : configErrorOf({ ...loading, problems: found }, file);
  };
  const error = errorFor(used.clusters);
  if (error !== undefined) throw error;

  const entries = Map.groupBy(loading.entries, ({ path }) => clusterOfPath(path));
  const byCluster = new Map<string, ClusterNotes>();
  for (const [name, warnings] of clusterWarnings)
    byCluster.set(name, {
      warnings: warningsOf({ ...loading, warnings, entries: entries.get(name) ?? [] }),
      error: errorFor([name]),
      storesInFile: storesInFileOf(name, file?.content),
    });
  const general = warningsOf({ ...loading, entries: entries.get(undefined) ?? [] });
  return { warnings: unique([...general, ...used.clusters.flatMap((name) => byCluster.get(name)?.warnings ?? [])]), byCluster };
}

function contextOfCluster(loading: LoadContext, name: string): LoadContext {
  return { ...loading, warnings: loading.clusterWarnings.get(name) ?? loading.warnings };
}

function overridableOptionsOf({ maintenanceFlags, endpointsFlag, flags }: LoadInput): readonly Option[] {
  if (maintenanceFlags === true) return MAINTENANCE_FLAGS;
  // The password of a file that only the environment selects must not go to other endpoints.
  const isFileNamed = flags?.['config'] !== undefined;
  return endpointsFlag === true && isFileNamed ? OPTIONS.cluster.filter(({ path }) => path === 'endpoints') : [];
}

function createContext(input: LoadInput): LoadContext {
  return {
    flags: input.flags ?? {},
    overridableOptions: [...ONE_RUN_FLAGS, ...overridableOptionsOf(input)],
    env: input.env ?? process.env,
    cwd: input.cwd ?? process.cwd(),
    files: input.files ?? realFiles,
    credentialSources: input.credentialSources,
    now: input.now ?? new Date(),
    uid: input.uid ?? process.getuid?.() ?? 0,
    copy: input.copy === true,
    prunes: input.prunes === true,
    uses: input.uses ?? ['etcd', 'stores', 'daemon'],
    followsSchedule: input.followsSchedule === true,
    problems: [],
    warnings: [],
    clusterWarnings: new Map(),
    entries: [],
    local: input.local,
    inherited: input.inherited ?? new Map(),
    mayInherit: input.mayInherit === true,
  };
}

function readConfigFile(loading: LoadContext): ConfigFile | undefined {
  const file = chooseFile(loading);
  if (file === undefined) return undefined;
  return { ...file, content: readYaml(file.text ?? '', file.path, loading.problems) };
}

function isReadable({ text, content }: ConfigFile): boolean {
  return text !== undefined && content.readable;
}

/** Checks what no single option shows. */
function crossCheck(loading: LoadContext, file: ConfigFile | undefined, config: Config, cluster: ClusterSelection | undefined): void {
  warnAboutTypos(loading, file === undefined);
  for (const each of Object.values(config.clusters))
    warnAboutChangesDirectory(contextOfCluster(loading, each.name).warnings, each, config.stateDir);
  if (file === undefined) {
    checkWithoutFile(loading, config.stores);
    return;
  }
  checkWithFile(loading, file.content, file, config, cluster);
  const defaults = checkClusterDefaults(loading, file.content);
  const ownEntries = loading.entries.filter(({ origin }) => origin.kind !== 'file' || origin.isInherited !== true);
  const plainSecrets = [...defaults, ...ownEntries].filter(isPlain);
  if (plainSecrets.length > 0) checkFileAccess(loading, file.path, plainSecrets);
}

/** Validates the defaults by themselves, because one that every cluster overrides applies to the next new cluster. */
function checkClusterDefaults(loading: LoadContext, { clusterDefaults, clusters }: FileContent): Entry[] {
  if (clusterDefaults.size === 0) return [];
  if (clusters.size === 0)
    loading.warnings.push(`${CLUSTER_DEFAULTS}: has no effect without \`clusters\`; watched clusters take their options from \`watched\``);
  const context = (origin: Origin): FormatContext => formatContextOf(loading, origin);
  return [...resolveSection(INHERITABLE_OPTIONS, `${CLUSTER_DEFAULTS}.`, clusterDefaults, context, loading.problems).values()];
}

function configErrorOf(loading: LoadContext, file: ConfigFile | undefined): ConfigError {
  const { problems, env, uid } = loading;
  const customPath = file?.path === DEFAULT_FILE ? undefined : file?.path;
  const explained = withUnexpanded(withLookAlikes(problems, file), loading, file);
  const located = blameClusterDefaults(explained, file?.content.clusters.size ?? 0);
  return new ConfigError(withoutDuplicates(located), customPath, permissionHint(env, uid));
}

/** Two checks can report the same mistake. */
function withoutDuplicates(problems: readonly ConfigProblem[]): ConfigProblem[] {
  const byContent = new Map(problems.map((problem) => [JSON.stringify(problem), problem]));
  return [...byContent.values()];
}

function scopeToPrefix(config: Config, prefix: string | undefined): Pick<LoadedConfig, 'config' | 'wholeConfig'> {
  if (prefix === undefined) return { config };
  return { config: belowPrefix(config, prefix), wholeConfig: config };
}

function warningsOf({ warnings, entries, env }: LoadContext): string[] {
  const unexpanded = unexpandedValuesOf(entries, env).map(({ warning }) => warning);
  return unique([...unexpanded, ...warnings, ...lookAlikeWarningsOf(entries), ...joinedStoresWarningsOf(entries)]);
}

function hasConnectionOptions({ env, flags, entries }: LoadContext): boolean {
  if (etcdctlForcesTls(env, flags)) return true;
  return entries.some(({ option, origin, value }) => origin.kind !== 'default' && isConnection(option, value));
}

function isConnection({ path }: Option, value: unknown): boolean {
  return path === 'endpoints' || path === 'user' || path.startsWith('tls.') || (path === 'member' && String(value).includes(':'));
}

function loadDaemon(loading: LoadContext, content: FileContent | undefined): ReturnType<typeof buildDaemon> {
  const { env, flags, uid } = loading;
  const given = mergeGiven(OPTIONS.daemon, { ...(content === undefined ? {} : { file: content.daemon.given }), env, flags });
  // systemd sets this environment variable for StateDirectory=.
  const [state = ''] = (env['STATE_DIRECTORY'] ?? '').split(':');
  if (state !== '' && !given.has('stateDir'))
    given.set('stateDir', { value: state, origin: { kind: 'environment', name: 'STATE_DIRECTORY' } });
  const section = openSection(loading, 'daemon', undefined, given, { use: 'daemon', fileless: content === undefined, stores: [] });
  const temporary = !given.has('stateDir') && lacksHome(loading) ? temporaryStateDir(loading) : undefined;
  if (temporary !== undefined)
    loading.warnings.push(
      `UID ${uid} has no home directory in this container, so its state is in ${temporary}: set --state-dir (ETCD_WARDEN_STATE_DIR) to a directory on a volume`,
    );
  section.setDefault('stateDir', temporary ?? defaultStateDir(env, uid));
  const daemon = buildDaemon(section);
  const isShown = ({ option, origin }: Entry): boolean => daemon.watch || origin.kind !== 'default' || !option.path.startsWith(WATCHED);
  pushAll(loading.entries, [...section.entries.values()].filter(isShown));
  return daemon;
}

/** Loads the settings for all clusters that are known only from the stores. */
function loadWatched(loading: LoadContext, content: FileContent | undefined, stores: readonly string[]): ClusterConfig {
  const file = watchedGiven(content?.daemon.given ?? new Map());
  const own = mergeGiven(ONE_RUN_FLAGS, { file, env: {}, flags: loading.flags });
  const given = content === undefined ? own : withProtectionVariables(own, loading.env);
  const section = openSection(loading, 'cluster', 'watched', given, { use: 'stores', fileless: false, stores, prefix: WATCHED });
  const watched = { ...buildCluster('watched', section), endpoints: [] };
  const added = [...section.entries.values()].filter(({ isAdded, option }) => isAdded === true && option.protects === 'data');
  pushAll(loading.entries, added);
  return watched;
}

const TEMPORARY_STATE_DIR = '/tmp/etcd-warden';
/** It stays the same across reloads. */
let randomStateDir: string | undefined;

/** The container may share /tmp with other users, and the owner of the directory can replace what is in it. */
function temporaryStateDir({ uid, files }: LoadContext): string {
  const found = files.stat(TEMPORARY_STATE_DIR);
  const isTaken = found !== undefined && (found.kind !== 'directory' || ![0, uid].includes(found.uid ?? uid));
  if (!isTaken) return TEMPORARY_STATE_DIR;
  randomStateDir ??= `${TEMPORARY_STATE_DIR}-${randomBytes(6).toString('hex')}`;
  return randomStateDir;
}

/** Docker sets HOME to `/` for a user that the image does not know. That user can write there only if a volume is mounted. */
function lacksHome({ env, uid, files }: LoadContext): boolean {
  return isStandaloneContainer(env) && defaultStateDir(env, uid).startsWith('/.local/') && files.stat('/.local') === undefined;
}

/** An empty or relative `XDG_STATE_HOME` counts as unset (XDG Base Directory Specification). */
function defaultStateDir({ XDG_STATE_HOME: state = '', HOME: home = '' }: Environment, uid: number): string {
  const directory = [state, home && join(home, '.local/state')].find(isAbsolute);
  return uid === 0 || directory === undefined ? '/var/lib/etcd-warden' : join(directory, 'etcd-warden');
}

function selectStores(loading: LoadContext, content: FileContent | undefined): StoreSelection {
  const configured = content === undefined ? undefined : [...content.stores.keys()];
  const choices = readStoreChoices(loading, configured);
  const stores = loadStores(loading, content);
  const from = choices.from.map((choice) => findOrAddStore(loading, choice, stores, content));
  if (loading.copy) {
    const to = choices.to.map((choice) => findOrAddStore(loading, choice, stores, content));
    return { stores, from, to, override: undefined };
  }
  const [first] = choices.from;
  const override = first === undefined ? undefined : { value: from, origin: first.origin };
  return { stores, from, to: from, override };
}

function destinationsOf({ to, stores }: StoreSelection): readonly string[] {
  return to.length > 0 ? to : Object.keys(stores);
}

function loadStores(loading: LoadContext, content: FileContent | undefined): Record<string, StoreConfig> {
  const stores: Record<string, StoreConfig> = {};
  for (const [name, { scope, given }] of content?.stores ?? []) {
    if (scope === undefined || scope === 'daemon' || scope === 'cluster') continue;
    stores[name] = loadStore(loading, name, scope, withKeepVariables(given, loading.env), false);
  }
  return stores;
}

function loadStore(loading: LoadContext, name: string, scope: StoreConfig['type'], given: Given, fileless: boolean): StoreConfig {
  const section = openSection(loading, scope, name, given, { use: 'stores', fileless, stores: [] });
  const store = buildStore(name, scope, section);
  const entries = [...section.entries.values()];
  pushAll(loading.entries, entries);
  const unexpanded = unexpandedValuesOf(entries, loading.env);
  return store.type === 'local' || unexpanded.length === 0 ? store : { ...store, unexpanded };
}

/** Returns the name of a selected store. A store that is not configured is added to `stores`. */
function findOrAddStore(
  loading: LoadContext,
  { address, text, origin }: StoreChoice,
  stores: Record<string, StoreConfig>,
  content: FileContent | undefined,
): string {
  if (address.kind === 'name') return address.name;
  const known = storeAt(address, stores);
  if (known !== undefined) return known.name;
  const name = nameFor(address, { ...stores, ...Object.fromEntries(content?.stores ?? []) });
  const { kind, ...location } = address;
  const file = new Map<string, GivenValue>(Object.entries({ type: kind, ...location }).map(([path, value]) => [path, { value, origin }]));
  if (kind === 'local') file.set('path', { value: text, origin });
  const given = mergeGiven(OPTIONS[kind], { file, env: loading.env, flags: loading.flags });
  stores[name] = loadStore(loading, name, kind, given, true);
  return name;
}

function loadClusters(
  loading: LoadContext,
  content: FileContent | undefined,
  selectedName: string | undefined,
  selection: StoreSelection,
): Record<string, ClusterConfig> {
  const clusters: Record<string, ClusterConfig> = {};
  const fileless = content === undefined;
  const sections = content?.clusters ?? new Map([[selectedName ?? UNNAMED_CLUSTER, filelessCluster(loading)]]);
  const defaultStores = defaultStoresOf(selection, content);
  for (const [name, section] of sections) {
    const given = fileless ? withProtection(section.given, loading.inherited) : withProtectionVariables(section.given, loading.env);
    if (selection.override !== undefined) given.set('backup.stores', selection.override);
    const isSelected = name === selectedName || sections.size === 1;
    if (!fileless) {
      // Without --cluster, the stores decide later whose backups a command reads.
      const overrides = mergeGiven(isSelected ? loading.overridableOptions : ONE_RUN_FLAGS, { env: {}, flags: loading.flags });
      for (const [path, value] of overrides) given.set(path, value);
    }
    if (sections.size > 1) loading.clusterWarnings.set(name, []);
    const opened = openSection(contextOfCluster(loading, name), 'cluster', name, given, { use: 'etcd', fileless, stores: defaultStores });
    clusters[name] = buildCluster(name, opened, selection.stores, skippedStoresOf(section, selection, content));
    pushAll(loading.entries, opened.entries.values());
  }
  return clusters;
}

/** Returns the stores of a cluster that lists none. */
function defaultStoresOf({ override, from, to }: StoreSelection, content: FileContent | undefined): readonly string[] {
  if (override !== undefined) return override.value;
  // Use only the stores of the file: the destination of `copy` is not a backup store.
  if (content !== undefined) return [...content.stores.keys()];
  return unique([...from, ...to]);
}

/** Returns the stores that the file gives a cluster, and that `--from` or `--to` leaves out. */
function skippedStoresOf(section: FileSection, { override }: StoreSelection, content: FileContent | undefined): string[] {
  if (override === undefined || content === undefined) return [];
  const unselected = [...content.stores.keys()].filter((name) => !override.value.includes(name));
  const listed = listedStoresOf(section, 'backup.stores');
  return listed === undefined ? unselected : unselected.filter((name) => listed.includes(name));
}

function storesInFileOf(cluster: string, content: FileContent | undefined): string[] {
  const section = content?.clusters.get(cluster);
  const forBackups = listedStoresOf(section, 'backup.stores') ?? content?.stores.keys() ?? [];
  return [...forBackups, ...(listedStoresOf(section, 'changes.stores') ?? [])];
}

function listedStoresOf(section: FileSection | undefined, option: 'backup.stores' | 'changes.stores'): string[] | undefined {
  const listed = section?.given.get(option)?.value;
  return listed === undefined ? undefined : String(listed).split(/[\s,]+/);
}

function filelessCluster(loading: LoadContext): FileSection {
  const { env, flags, problems } = loading;
  const etcdctl = etcdctlGiven(OPTIONS.cluster, env, {
    problems: flags['endpoints'] === undefined ? problems : [],
    warnings: loading.uses.includes('etcd') ? loading.warnings : [],
  });
  const given = mergeGiven(OPTIONS.cluster, { etcdctl, env, flags });
  const { endpoints, ...tls } = loading.local ?? {};
  for (const [name, value] of Object.entries(tls)) given.set(`tls.${name}`, { value, origin: { kind: 'default' } });
  if (!given.has('endpoints')) given.set('endpoints', { value: endpoints?.join(',') ?? '127.0.0.1:2379', origin: { kind: 'default' } });
  return { scope: 'cluster', given, origin: { kind: 'default' } };
}

function selectCluster(loading: LoadContext, watch: boolean): ClusterSelection | undefined {
  const variable = envNameOfFlag('cluster');
  const flag = loading.flags['cluster'];
  const name = typeof flag === 'string' ? flag : (loading.env[variable] ?? '');
  if (name === '' && typeof flag !== 'string') return undefined;
  const origin: Origin = typeof flag === 'string' ? { kind: 'flag', name: 'cluster' } : { kind: 'environment', name: variable };
  if (NAME.test(name)) return { name, origin };
  const nested = watch ? splitClusterName(name) : undefined;
  if (nested !== undefined) return { name: nested.cluster, prefix: nested.prefix, origin };
  loading.problems.push({ path: '--cluster', origin, value: JSON.stringify(name), expected: NAME_EXPECTED });
  return undefined;
}

function openSection(
  loading: LoadContext,
  scope: keyof typeof OPTIONS,
  name: string | undefined,
  given: Given,
  {
    use,
    fileless,
    stores,
    prefix = name === undefined ? '' : `${scope === 'cluster' ? 'clusters' : 'stores'}.${name}.`,
  }: { readonly use: Use; readonly fileless: boolean; readonly stores: readonly string[]; readonly prefix?: string },
): Section {
  const context = (origin: Origin): FormatContext => formatContextOf(loading, origin);
  return new Section(resolveSection(OPTIONS[scope], prefix, given, context, loading.problems), {
    ...loading,
    name,
    check: loading.uses.includes(use),
    stores,
    forceTls: fileless && etcdctlForcesTls(loading.env, loading.flags),
    fileless,
  });
}

function formatContextOf({ now, cwd, env, files }: LoadContext, origin: Origin): FormatContext {
  return {
    now,
    directory: origin.kind === 'file' ? dirname(origin.path) : cwd,
    credentialPath: (credential) => findCredentialPath(credential, env, files),
    origin,
  };
}

function unique(items: readonly string[]): string[] {
  return [...new Set(items)];
}
