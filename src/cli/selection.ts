/** Selects the clusters, stores and backups that a command uses. */
import type { LatestGuard } from '../backup/series/latest.ts';
import { settingsOf } from '../catalog/signing.ts';
import type { Catalog } from '../catalog/types.ts';
import { hostFileNoteOf } from '../config/load/default-file.ts';
import type { LoadedConfig } from '../config/load/load.ts';
import { withFailedListing } from '../store/failed-listing.ts';
import { count } from '../util/words.ts';
import { closest, didYouMean } from '../util/suggestions.ts';
import type { ClusterConfig } from '../config/types.ts';
import { usageError, WardenError } from '../errors.ts';
import { isIdPrefix } from '../format/ids.ts';
import { withRecentListing } from '../store/read/recent-listing.ts';
import { connectEarly, withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { backupArgumentsOf } from './backup-arguments.ts';
import type { CommandResult, Invocation } from './command.ts';
import type { ACCEPT_UNSIGNED, FROM_STORE } from './flags.ts';
import { nameCoverageOf } from './lifecycle/name-coverage.ts';
import { printNote } from './output/terminal.ts';

/** Returns the cluster for a command that connects to etcd. */
export function chosenCluster(loaded: LoadedConfig): string {
  const names = Object.keys(loaded.config.clusters);
  const name = loaded.selected.cluster ?? (names.length === 1 ? names[0] : undefined);
  if (names.length === 0 || (name !== undefined && !names.includes(name)))
    throw usageError(
      name === undefined ? 'the configuration has no cluster' : `${name} is only watched: it is not in the configuration`,
      'this command queries the etcd members, so it needs their endpoints',
    );
  if (name === undefined) throw usageError(`the configuration has several clusters: ${names.join(', ')}`, 'choose one with --cluster');
  return name;
}

/** Without a configuration file, flags and environment variables apply to a cluster of any name. */
export function clusterSettings(loaded: LoadedConfig, name: string | undefined): ClusterConfig | undefined {
  return settingsOf(loaded.config, name ?? '');
}

/** Returns the settings for a command that reads a file, where no store provides the cluster name. */
export function settingsForFile(loaded: LoadedConfig): ClusterConfig | undefined {
  return clusterSettings(loaded, loaded.selected.cluster ?? Object.keys(loaded.config.clusters)[0]);
}

/** The stores and the cluster from which a command reads backups. */
export interface BackupSource {
  /** The stores of `--from` or `--to`, otherwise those of the selected cluster, otherwise all stores. */
  readonly stores: readonly Store[];
  readonly cluster: string;
  readonly settings: ClusterConfig | undefined;
  /** `--cluster` has selected the name, or the stores have no other. Otherwise, `latest` must consider the other names. */
  readonly isNameSettled: boolean;
}

export async function withBackups(
  invocation: Invocation,
  work: (backupSource: BackupSource) => Promise<CommandResult>,
  { reusesListing = false }: Pick<CatalogOptions, 'reusesListing'> = {},
): Promise<CommandResult> {
  const { loaded, context } = invocation;
  const { from } = loaded.selected;
  return withStores(loaded.config, from.length > 0 ? from : requiredStores(configuredStores(loaded)), context.logger, async (opened) => {
    const stores = reusesListing ? opened.map(withRecentListing) : opened;
    const stopConnecting = connectEarly(stores, context.signal);
    try {
      const resolved = await resolveCluster(invocation, stores);
      const source = { ...resolved, stores, settings: clusterSettings(loaded, resolved.cluster) };
      return await work(source).catch(async (error: unknown) => {
        const [id = ''] = backupArgumentsOf(invocation);
        const mayBeElsewhere = error instanceof WardenError && error.code === 'nothing-found' && isIdPrefix(id) && !source.isNameSettled;
        throw mayBeElsewhere ? await (await import('./names.ts')).withOtherNameHint(invocation, source, error) : error;
      });
    } finally {
      stopConnecting();
    }
  });
}

export interface CatalogOptions {
  /** Do not wait for an unresponsive store if other stores respond. */
  readonly quick?: boolean;
  /** The data is restored to a host or a cluster, so an unsigned backup needs --accept-unsigned. */
  readonly signed?: boolean;
  /** Warn about deleted backups that a store still keeps. Defaults to `signed`. */
  readonly hidden?: boolean;
  /** Print a note for each store that cannot be listed. Not for commands whose result names those stores. */
  readonly notesUnreachable?: boolean;
  /** See {@link withRecentListing} for the commands that may set this. */
  readonly reusesListing?: boolean;
  /** What happens if another name has a newer backup than the argument `latest`. With `caller`, see {@link latestGuardFor}. Default: `note`. */
  readonly onNewerName?: 'note' | 'refuse' | 'caller';
}

/** Like {@link withBackups}, but also loads the catalog. */
export async function withCatalog(
  invocation: Invocation,
  work: (backupSource: BackupSource & { readonly catalog: Catalog }) => Promise<CommandResult>,
  {
    quick = false,
    signed = false,
    hidden = signed,
    notesUnreachable = false,
    reusesListing = false,
    onNewerName = 'note',
  }: CatalogOptions = {},
): Promise<CommandResult> {
  async function loadAndWork(backupSource: BackupSource): Promise<CommandResult> {
    const { loadCatalog, SLOW_STORE_TIMEOUT_MS, unlistedText } = await import('../catalog/load.ts');
    // Inspecting a backup that the user names explicitly is harmless.
    const except = signed ? exemptedBackup(invocation) : invocation.arguments;
    const { stores, cluster } = backupSource;
    const options = { except, timeoutMs: quick ? SLOW_STORE_TIMEOUT_MS : undefined };
    const load = (): Promise<Catalog> => loadCatalog(stores, cluster, invocation.context, options);
    const searchesHidden = hidden && stores.some(({ versions }) => versions !== undefined);
    const catalog = searchesHidden
      ? await (await import('./hidden-backups.ts')).withHiddenWarnings(invocation, backupSource, load)
      : await load();
    if (notesUnreachable) for (const each of catalog.unreachable) printNote(invocation.output, unlistedText(each));
    await noteInheritedTrust(invocation, catalog);
    if (catalog.backups.length === 0) await (await import('./hidden-backups.ts')).noteForeignSnapshots(invocation, stores);
    const manifests = catalog.backups.map(({ manifest }) => manifest);
    const settings = (await invocation.loaded.settingsForBackups?.(cluster, manifests, invocation.context.signal)) ?? backupSource.settings;
    const source = { ...backupSource, settings, catalog };
    if (onNewerName !== 'caller' && readsLatest(invocation)) await checkOtherNames(invocation, source, onNewerName);
    return work(source);
  }
  return withBackups(invocation, loadAndWork, { reusesListing });
}

/** With a time or a revision, `latest` is only a placeholder. */
function readsLatest(invocation: Invocation): boolean {
  const { at = 'now', revision } = invocation.options as { readonly at?: unknown; readonly revision?: unknown };
  const namesPoint = revision !== undefined || String(at).trim().toLowerCase() !== 'now';
  return !namesPoint && backupArgumentsOf(invocation).includes('latest');
}

type ReadSource = Pick<BackupSource, 'stores' | 'isNameSettled'> & { readonly catalog: Catalog };

/** @throws WardenError `refused` if the same etcd has a newer backup under another name, and the policy says so */
export async function checkOtherNames(invocation: Invocation, source: ReadSource, policy: 'note' | 'refuse'): Promise<void> {
  if (!source.isNameSettled) await (await import('./names.ts')).checkLatest(invocation, source, policy);
}

/** For a restore or a recovery, which knows only later how far its data reaches. */
export async function latestGuardFor(
  invocation: Invocation,
  source: ReadSource,
  rerun?: (...source: string[]) => string,
): Promise<LatestGuard | undefined> {
  return source.isNameSettled ? undefined : (await import('./names.ts')).latestGuardOf(invocation, source, rerun);
}

/** Nothing on the command line shows why these backups do not count. */
export async function noteInheritedTrust({ output }: Pick<Invocation, 'output'>, catalog: Catalog): Promise<void> {
  if (catalog.trust?.hostFile === undefined) return;
  const { length } = (await import('../catalog/unsigned.ts')).unsignedBackups(catalog);
  if (length > 0) printNote(output, `ignoring ${count(length, 'backup')} without a trusted signature${hostFileNoteOf(catalog.trust)}`);
}

/**
 * Returns the backup that --accept-unsigned exempts.
 * @throws WardenError `usage` without an ID, because `latest` could be any backup
 */
export function exemptedBackup({
  options,
  arguments: [reference = ''],
}: Pick<Invocation<[typeof ACCEPT_UNSIGNED]>, 'options' | 'arguments'>): readonly string[] {
  if (options.acceptUnsigned !== true) return [];
  if (isIdPrefix(reference)) return [reference];
  throw usageError(
    '--accept-unsigned needs the ID of a specific backup',
    '`etcd-warden list` shows the backups without a trusted signature',
  );
}

/**
 * Opens the stores for `copy`, where `--from` and `--to` differ. `named` is true if `--to` was given, in which case the
 * destinations receive all backups.
 */
export async function withCopyStores(
  { loaded, context }: Invocation,
  work: (sources: readonly Store[], destinations: readonly Store[], named: boolean) => Promise<CommandResult>,
): Promise<CommandResult> {
  const { from, to } = loaded.selected;
  const configured = configuredStores(loaded);
  const destinations = requiredStores(to.length > 0 ? to : configured);
  const sources = from.length > 0 ? from : [...configured, ...destinations];
  return withStores(loaded.config, [...new Set([...sources, ...destinations])], context.logger, (stores) =>
    work(
      stores.filter(({ name }) => sources.includes(name)),
      stores.filter(({ name }) => destinations.includes(name)),
      to.length > 0,
    ),
  );
}

/** A suggested command inherits `--to`. Without `--from`, it then reads only the destination, and not these stores. */
export function storesHiddenByTo(loaded: LoadedConfig): readonly string[] {
  const { from, to } = loaded.selected;
  const isOnlyDestinationRead = to.length > 0 && from.length === 0;
  // Without a file, the names of stores are our own invention, and no flag accepts them.
  return isOnlyDestinationRead && loaded.config.file !== undefined ? configuredStores(loaded) : [];
}

/**
 * Returns the store selected by `--store`, or all stores.
 * @throws WardenError `usage` for an unknown name
 */
export function storesNamed(invocation: Pick<Invocation<[typeof FROM_STORE]>, 'options'>, stores: readonly Store[]): readonly Store[] {
  const wanted = invocation.options.store;
  const found = stores.filter(({ name }) => wanted === undefined || name === wanted);
  if (found.length > 0) return found;
  throw usageError(`there is no store named ${wanted}`, `use one of: ${stores.map(({ name }) => name).join(', ')}`);
}

/** Determines the cluster whose backups are read. */
export async function resolveCluster(
  invocation: Invocation,
  stores: readonly Store[],
): Promise<Pick<BackupSource, 'cluster' | 'isNameSettled'>> {
  const { loaded, context, definition } = invocation;
  const { config, selected } = loaded;
  const { resolveClusterToRead, SeveralNames } = await import('../catalog/load.ts');
  try {
    const cluster = await resolveClusterToRead(config, selected.cluster, stores, context.signal);
    const isGiven = selected.cluster !== undefined && selected.isInferred !== true;
    return { cluster, isNameSettled: isGiven || config.file === undefined };
  } catch (error) {
    if (error instanceof SeveralNames) {
      const coversAllNames =
        definition !== undefined && nameCoverageOf(definition, invocation.arguments, { ...invocation.options }) !== undefined;
      const cluster = coversAllNames ? undefined : await (await import('./names.ts')).inferName(invocation, stores, error.names);
      if (cluster !== undefined) return { cluster, isNameSettled: false };
    }
    const { withHiddenHint, withForeignHint } = await import('./hidden-backups.ts');
    throw await withHiddenHint(await withForeignHint(error, invocation, stores), invocation, stores);
  }
}

/** Returns a hint for a cluster name that has no backups in the stores. */
export function otherClustersHint(name: string, clusters: readonly string[]): string | undefined {
  if (clusters.length === 0) return undefined;
  return didYouMean(closest(name, clusters)) ?? `there are backups of ${clusters.join(', ')}`;
}

/** Whether the command line or the configuration names stores. */
export function hasStores(loaded: LoadedConfig): boolean {
  return loaded.selected.from.length > 0 || configuredStores(loaded).length > 0;
}

export function configuredStores({ config, selected }: LoadedConfig): readonly string[] {
  const names = Object.keys(config.clusters);
  const cluster = config.clusters[selected.cluster ?? (names.length === 1 ? names[0]! : '')];
  return cluster !== undefined && cluster.backup.stores.length > 0 ? cluster.backup.stores : Object.keys(config.stores);
}

/**
 * Fails early, before any other work.
 * @throws WardenError `usage` if the cluster has no backup store
 */
export function requireStore(cluster: ClusterConfig): void {
  const { enabled, stores } = cluster.backup;
  if (!enabled && stores.length === 0)
    throw usageError(
      `cluster ${cluster.name} has no store, because backup.enabled is false`,
      'add --to with a store name or a path such as /var/backups/etcd',
    );
  requiredStores(stores);
}

/** @throws WardenError `usage` if the list is empty */
export function requiredStores(stores: readonly string[]): readonly string[] {
  if (stores.length > 0) return stores;
  throw usageError(
    'no store was specified',
    'add --to or --from with a path such as /var/backups/etcd, s3://bucket/prefix, gs://bucket/prefix or azure://container/prefix, or use a configuration file with --config',
  );
}

/** With `--from`, only the stores that it names are read. */
export async function withChangeStores<Result>(
  { loaded, context }: Pick<Invocation, 'loaded' | 'context'>,
  { stores, settings, catalog }: Pick<BackupSource, 'stores' | 'settings'> & { readonly catalog?: Pick<Catalog, 'unreachable'> },
  work: (stores: readonly Store[]) => Promise<Result>,
): Promise<Result> {
  const known = stores.map(({ name }) => name);
  const others = loaded.selected.from.length > 0 ? [] : (settings?.changes.stores ?? []).filter((name) => !known.includes(name));
  const listed = stores.map((store) => {
    const failure = catalog?.unreachable.find(({ store: name }) => name === store.name);
    return failure === undefined ? store : withFailedListing(store, failure.error);
  });
  if (others.length === 0) return work(listed);
  return withStores(loaded.config, others, context.logger, (more) => work([...listed, ...more]));
}
