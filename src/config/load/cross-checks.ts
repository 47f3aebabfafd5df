/** Checks that need the whole configuration: store locations, flags and environment variables without effect, and file permissions. */
import { pushAll } from '../../util/values.ts';
import { howToMakePrivate } from '../../util/permission.ts';
import { closest, didYouMean } from '../../util/suggestions.ts';
import { azureEndpoint, isGoogleEndpoint } from '../formats/store-address.ts';
import { envName, envNameOfFlag, flagName, type Origin } from '../options/option.ts';
import { STORE_TYPES, type StoreType } from '../options/store.ts';
import { OPTIONS, WATCHED } from '../options/table.ts';
import { protectionVariablesOf } from '../protection.ts';
import type { ClusterConfig, Config, StoreConfig } from '../types.ts';
import type { ChosenFile } from './choose-file.ts';
import type { LoadContext } from './context.ts';
import { DEFAULT_FILE } from './default-file.ts';
import { type Environment, givenNames, INSECURE_TRANSPORT } from './given-values.ts';
import type { ConfigError, ConfigProblem } from './problems.ts';
import type { Entry } from './schema.ts';
import type { FileContent } from './yaml-file.ts';

export function checkWithFile(
  loading: LoadContext,
  content: FileContent,
  file: ChosenFile,
  { clusters, stores, watched }: Pick<Config, 'clusters' | 'stores' | 'watched'>,
  cluster: { name: string; origin: Origin } | undefined,
): void {
  const { problems, flags, env, warnings } = loading;
  const origin: Origin = { kind: 'file', path: file.path, line: 0 };
  // An earlier error in the same part already explains the problem.
  const hasProblem = (part: RegExp): boolean => problems.some(({ path }) => part.test(path));
  if (content.clusters.size === 0 && watched === undefined && !hasProblem(/^(clusters?|watch)\b/i))
    problems.push({
      path: 'clusters',
      origin,
      expected: 'at least one cluster, such as "main: {endpoints: [https://10.0.0.1:2379]}"',
      suggestion: 'or set `watch: true` to watch the clusters that other processes back up to the stores',
    });
  const [unused] = [...content.daemon.given].filter(([path]) => path.startsWith(WATCHED));
  if (unused !== undefined && watched === undefined)
    problems.push({ path: unused[0], origin: unused[1].origin, expected: '`watch: true` as well' });
  const backups = Object.values(clusters).map(({ backup }) => backup.enabled);
  const needsStore = watched !== undefined || backups.length === 0 || backups.includes(true);
  if (needsStore && content.stores.size === 0 && Object.keys(stores).length === 0 && !hasProblem(/^stores?\b/i))
    problems.push({
      path: 'stores',
      origin,
      expected: 'at least one store, such as "local: {type: local, path: /var/backups/etcd}"',
      ...(watched === undefined && { suggestion: 'for maintenance without backups, set `backup.enabled: false` in each cluster' }),
    });
  // Watched clusters are not named in the configuration.
  if (cluster !== undefined && !Object.hasOwn(clusters, cluster.name) && watched === undefined) {
    const names = Object.keys(clusters);
    problems.push({
      path: '--cluster',
      origin: cluster.origin,
      value: JSON.stringify(cluster.name),
      expected: `one of ${names.join(', ')}`,
      suggestion: didYouMean(closest(cluster.name, names)),
    });
  }
  checkStoreLocations(content, stores, problems);
  const refuse = (name: string, suggestion: string): void => {
    const expected = `no --${name} with a configuration file (${file.path})`;
    problems.push({ path: `--${name}`, origin: { kind: 'flag', name }, expected, suggestion });
  };
  const ignored: string[] = [];
  // Store flags apply to a store that --to or --from specifies by address.
  const adHoc = Object.values(stores).filter((store) => !content.stores.has(store.name));
  const scopes = STORE_TYPES.filter((type) => adHoc.every((store) => store.type !== type));
  const allowed = loading.overridableOptions.map(flagName);
  for (const scope of ['cluster', ...scopes] as const) {
    const names = givenNames(OPTIONS[scope], env, flags);
    const alternative = file.path === DEFAULT_FILE ? ', or use --endpoints, --to or --from to work without the file' : '';
    for (const name of names.flags) if (!allowed.includes(name)) refuse(name, `set the option in the file${alternative}`);
    pushAll(ignored, names.variables);
  }
  if (flags[INSECURE_TRANSPORT] !== undefined) refuse('insecure-transport', 'prefix the endpoints in the file with http:// or https://');
  pushAll(
    ignored,
    ['to', 'from'].map(envNameOfFlag).filter((name) => (env[name] ?? '') !== ''),
  );
  const selected = Object.values(clusters).filter(({ name }) => cluster === undefined || name === cluster.name);
  const applied = new Set(loading.entries.flatMap((entry) => (entry.origin.kind === 'environment' ? entry.origin.name : [])));
  for (const name of ignored.filter((each) => !applied.has(each)))
    if (!repeatsFile(name, env, selected)) warnings.push(`${name} is ignored because there is a configuration file`);
}

/** A plan sets these environment variables for a host that may have no file. Nothing is lost if the file has the same value. */
function repeatsFile(variable: string, env: Environment, clusters: readonly ClusterConfig[]): boolean {
  return clusters.length > 0 && clusters.every((cluster) => protectionVariablesOf(cluster).get(variable) === env[variable]);
}

const EXAMPLE_ADDRESSES: Readonly<Record<StoreType, string>> = {
  local: 'DIRECTORY',
  s3: 's3://bucket/prefix',
  gs: 'gs://bucket/prefix',
  azure: 'azure://container/prefix',
};

/** Reports store flags that are given without such a store. */
export function checkWithoutFile(loading: LoadContext, stores: Config['stores']): void {
  for (const type of STORE_TYPES) {
    if (Object.values(stores).some((store) => store.type === type)) continue;
    const expected = `--to ${EXAMPLE_ADDRESSES[type]} as well`;
    for (const name of givenNames(OPTIONS[type], {}, loading.flags).flags)
      loading.problems.push({ path: `--${name}`, origin: { kind: 'flag', name }, expected, suggestion: sameFlagFor(stores, name) });
  }
}

/** Suggests `--gs-endpoint` for `--s3-endpoint`, for example. */
function sameFlagFor(stores: Config['stores'], flag: string): string | undefined {
  const setting = flag.slice(flag.indexOf('-'));
  const options = Object.values(stores).flatMap(({ type }) => OPTIONS[type].filter((option) => flagName(option) === type + setting));
  return didYouMean(options[0] && `--${options[0].flag}`);
}

/** A deployment may treat the state directory as temporary, but the change log may not have been uploaded yet. */
export function warnAboutChangesDirectory(warnings: string[], { name, changes }: ClusterConfig, stateDir: string): void {
  if (changes.keepMs !== undefined && `${changes.folder ?? ''}/`.startsWith(`${stateDir}/`))
    warnings.push(
      `clusters.${name}.changes.folder: choose a directory outside of stateDir: clearing it would also delete changes that are not uploaded yet`,
    );
}

/** With two names for one location, one copy would count as two. */
function checkStoreLocations(content: FileContent, stores: Config['stores'], problems: ConfigProblem[]): void {
  const seen = new Map<string, string>();
  for (const store of Object.values(stores)) {
    const location = locationOf(store);
    const other = seen.get(location);
    const section = content.stores.get(store.name);
    if (other !== undefined && section !== undefined)
      problems.push({
        path: `stores.${store.name}`,
        origin: section.origin,
        expected: `a location that differs from that of stores.${other}`,
      });
    seen.set(location, store.name);
  }
}

function locationOf(store: StoreConfig): string {
  if (store.type === 'local') return store.path;
  // A token and an HMAC key reach the same bucket.
  if (store.type === 'gs' || (store.type === 's3' && isGoogleEndpoint(store.endpoint))) return `gs ${store.bucket}/${store.prefix}`;
  if (store.type === 's3') return `${store.endpoint ?? ''} ${store.bucket}/${store.prefix}`;
  // Stores in two accounts may differ only in their secret connection strings.
  const account = store.endpoint ?? (store.account === undefined ? store.connectionString?.origin : azureEndpoint(store.account));
  return `azure ${account ?? ''} ${store.container}/${store.prefix}`;
}

export function checkFileAccess(loading: LoadContext, path: string, secrets: readonly Entry[]): void {
  const fileInfo = loading.files.stat(path);
  if (fileInfo === undefined || fileInfo.kind === 'unknown' || (fileInfo.mode & 0o004) === 0) return;
  const names = secrets.map((entry) => entry.path).join(', ');
  loading.problems.push({
    path: '',
    origin: { kind: 'file', path, line: 0 },
    expected: `a file that other users cannot read, because it contains ${names}`,
    suggestion: `${howToMakePrivate(path, loading.env)}, or move the secret into its own file (${secrets[0]!.option.path}File)`,
  });
}

/** Environment variables of etcdctl 3.4 to 3.7 that are not in the option table. */
const ETCDCTL_VARIABLES =
  'API AUTH_JWT_TOKEN DEBUG DISCOVERY_SRV DISCOVERY_SRV_NAME HEX INSECURE_DISCOVERY INSECURE_TRANSPORT KEEPALIVE_TIME KEEPALIVE_TIMEOUT MAX_RECV_BYTES MAX_REQUEST_BYTES WATCH_KEY WATCH_RANGE_END WRITE_OUT'
    .split(' ')
    .map((name) => `ETCDCTL_${name}`);

/** Warns about misspelled environment variables, which would have no effect. */
export function warnAboutTypos(loading: LoadContext, fileless: boolean): void {
  const ours = [
    ...Object.values(OPTIONS).flatMap((options) => options.flatMap((option) => envName(option) ?? [])),
    ...['config', 'cluster', 'to', 'from'].map(envNameOfFlag),
  ];
  warnAboutSimilarNames(loading, envNameOfFlag(''), ours);
  if (fileless)
    warnAboutSimilarNames(loading, 'ETCDCTL_', [...OPTIONS.cluster.flatMap(({ etcdctl }) => etcdctl ?? []), ...ETCDCTL_VARIABLES]);
}

/** Ignores names that resemble no known name, because other tools of this project have their own environment variables. */
function warnAboutSimilarNames(loading: LoadContext, prefix: string, names: readonly string[]): void {
  const known = new Set(names);
  const suffixes = [...known].map((name) => name.slice(prefix.length));
  for (const name of Object.keys(loading.env)) {
    if (!name.startsWith(prefix) || known.has(name)) continue;
    const suggestion = closest(name.slice(prefix.length), suffixes);
    if (suggestion !== undefined) loading.warnings.push(`${name} is unknown; did you mean ${prefix}${suggestion}?`);
  }
}

// With several clusters, a warning or a missing file concerns only the commands that use its cluster.

/** Which clusters a command uses. Without `--cluster`, `selected` means none, and `selected-or-all` means all. */
export type ClusterScope = 'all' | 'selected' | 'selected-or-all';

/** What loading has found about one of several clusters. */
export interface ClusterNotes {
  readonly warnings: readonly string[];
  /** A file or a secret of the cluster, or of one of its stores, cannot be read. */
  readonly error: ConfigError | undefined;
  /** The stores of its backups and its change log, whatever `--from` and `--to` say. */
  readonly storesInFile: readonly string[];
}

export function usedClustersOf({ clusters }: Config, scope: ClusterScope, selected: string | undefined): string[] {
  const names = Object.keys(clusters);
  const usesAll = scope === 'all' || (scope === 'selected-or-all' && selected === undefined);
  return usesAll ? names : names.filter((name) => name === selected);
}

export function clusterOfPath(path: string): string | undefined {
  return /^clusters\.([^.]+)\./.exec(path)?.[1];
}

/**
 * Returns the clusters that a problem affects, if it spares the others. A mistake in the file or in a flag spares none.
 * @param namedStores the stores of `--from` and `--to`
 */
export function affectedClustersOf(problem: ConfigProblem, config: Config, namedStores: readonly string[]): string[] | undefined {
  if (problem.isUnreadable !== true || problem.origin.kind === 'flag') return undefined;
  const cluster = clusterOfPath(problem.path);
  if (cluster !== undefined) return [cluster];

  const store = /^stores\.([^.]+)\./.exec(problem.path)?.[1];
  if (store === undefined || namedStores.includes(store) || config.watched !== undefined) return undefined;
  const clusters = Object.values(config.clusters);
  const users = clusters.filter((each) => usesStore(each, store));
  return users.length === clusters.length ? undefined : users.map(({ name }) => name);
}

/** Commands use all stores for a cluster that has none. */
export function usesStore({ backup: { stores } }: ClusterConfig, store: string): boolean {
  return stores.length === 0 || stores.includes(store);
}
