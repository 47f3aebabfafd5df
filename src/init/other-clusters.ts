/** Decides what a cluster that `init` adds to a file takes from that file. The other clusters stay as they are. */
import { hasConfiguredKey } from '../catalog/plain-data.ts';
import { mergeGiven, type Environment, type Flags } from '../config/load/given-values.ts';
import { loadConfig, type LoadedConfig } from '../config/load/load.ts';
import type { Entry } from '../config/load/schema.ts';
import { isPlain } from '../config/load/secret.ts';
import { readYaml } from '../config/load/yaml-file.ts';
import { OPTIONS } from '../config/options/table.ts';
import type { ClusterConfig } from '../config/types.ts';
import { refused, usageError, type WardenError } from '../errors.ts';
import type { ClusterView } from '../etcd/types.ts';
import { configFileOf, readUnitFiles } from '../platform/instances/unit-files.ts';
import { borrowNetworkVariables, type Variables } from '../util/net/proxy.ts';
import { camelCase } from '../util/words.ts';
import { clusterNamesIn, optionsIn } from './config-text.ts';
import type { Draft, ExistingFile } from './draft.ts';
import { exists } from './files.ts';
import { clusterDropInOf, DAEMON_UNIT, dropInPathsOf } from './installed-service.ts';
import { addressOf, type ChosenEtcd } from './local-etcd.ts';
import { lackingProviderVariablesOf } from './store-variables.ts';
import { readUnitEnvironment } from './unit-environment.ts';

/** The flag that gives a cluster its own value, for each option that it otherwise shares with the others. */
const OWN_FLAGS = {
  'backup.stores': '--to STORE',
  'encryption.recipients': '--encrypt or --recipients',
  'encryption.identity': '--encrypt or --identity-file',
  'signing.key': '--signing-key-file',
  'signing.trusted': '--signing-trusted',
} as const;
type SharedOption = keyof typeof OWN_FLAGS;

/**
 * Also gives this process the proxy and the store settings of the service.
 * @returns undefined if the call is for the first cluster, with which `init` writes the whole file
 * @throws ConfigError
 */
export async function readExistingFile(path: string, text: string, cluster: string, shell: Environment): Promise<ExistingFile | undefined> {
  const names = clusterNamesIn(text);
  const isConfiguration = ['clusters', 'stores'].some((key) => key in optionsIn(text));
  const isFirst = names[0] === cluster && !(await exists(dropInPathsOf(clusterDropInOf(cluster))[0]!));
  if (!isConfiguration || isFirst) return undefined;

  const service = await readServiceVariables(path);
  borrowNetworkVariables(service, shell);
  Object.assign(shell, lackingProviderVariablesOf(service, shell));
  // The variables of this shell only serve `env:NAME` in the file. Its options are for the new cluster.
  const forSecrets = Object.entries(shell).filter(([name]) => !/^ETCD_WARDEN_|^(CREDENTIALS|STATE)_DIRECTORY$/.test(name));
  const env = { ...Object.fromEntries(forSecrets), ...service };
  const loaded = loadConfig({ flags: { config: path }, env, uses: [] });
  // A repeated call must decide as the first did, before later clusters came.
  const earlier = names.includes(cluster) ? names.slice(0, names.indexOf(cluster)) : names;
  const defaults = [...readYaml(text, path, []).clusterDefaults].filter(([, { isOff }]) => isOff !== true);
  return { text, env, loaded, others: earlier.map((name) => loaded.config.clusters[name]!), defaults: defaults.map(([option]) => option) };
}

async function readServiceVariables(file: string): Promise<Variables> {
  const unit = await readUnitFiles(DAEMON_UNIT, '/');
  if (unit === undefined) return {};
  const texts = unit.files.map(({ text }) => text);
  const { outside } = await readUnitEnvironment(DAEMON_UNIT, texts);
  return configFileOf(unit.service.argv, outside['ETCD_WARDEN_CONFIG']) === file ? outside : {};
}

/**
 * Drops the flags of the daemon and the stores. A playbook may pass those of the first cluster to each.
 * @throws WardenError `usage` if one would change the file for all clusters
 */
export function clusterFlagsOf(flags: Flags, { entries, config }: LoadedConfig): Flags {
  const { cluster: _, ...ofAll } = OPTIONS;
  const kept: Record<string, unknown> = { ...flags, to: undefined, from: undefined };
  for (const [path, { value, origin }] of mergeGiven(Object.values(ofAll).flat(), { env: {}, flags })) {
    if (origin.kind !== 'flag' || path.startsWith('log.')) continue;
    const isInFile = entries.some(({ option, given }) => option.flag === origin.name && String(given) === String(value));
    if (!isInFile) throw usageError(`--${origin.name} would change the other clusters too`, `omit it, or first set it in ${config.file}`);
    delete kept[camelCase(origin.name)];
  }
  return kept;
}

/**
 * @param to the value of `--to`
 * @throws WardenError `refused` if the file lacks that store, or the other clusters share none
 */
export function shareStores(draft: Draft, existing: ExistingFile, to: unknown): void {
  const inFile = Object.keys(existing.loaded.config.stores);
  const option = draft.option('backup.stores');
  if (to === undefined) {
    const stores = sharedListOf('backup.stores', draft, existing);
    if (stores.length > 0 && stores.length < inFile.length) draft.set(option, stores);
    return;
  }
  const { selected } = loadConfig({ flags: { config: draft.path, to }, env: existing.env, uses: [], createsStores: true });
  // A new store would also get the backups of every cluster without `backup.stores`.
  if (!selected.to.every((store) => inFile.includes(store)))
    throw refused(
      `--to names a store that is not in ${draft.path}`,
      `name one of ${inFile.join(', ')}, or first add the store to the file (docs/guides/stores.md)`,
    );
  draft.set(option, selected.to);
}

/**
 * Gives the cluster the keys that all others use, unless flags or `clusterDefaults` name its keys. It gets none of their
 * other secrets: their password would go to another etcd, and its heartbeats would hide their failures.
 * @throws WardenError `refused` if the others differ, because the cluster might get less protection than it should
 */
export function shareKeys(draft: Draft, existing: ExistingFile, hasEncryptFlag: boolean): void {
  const isGiven = (option: string): boolean => draft.has(draft.option(option));
  const end = (option: string, comment?: string): void => {
    if (!isGiven(option)) draft.set(draft.option(option), 'off', comment);
  };
  const shareList = (option: SharedOption): void => {
    const keys = sharedListOf(option, draft, existing);
    if (keys.length > 0) draft.set(draft.option(option), keys);
  };

  const clusters = backedUpOf(existing);
  const hasKeyFlags = isGiven('encryption.recipients') || isGiven('encryption.identity');
  const generatesKey = hasEncryptFlag && !draft.inherits('encryption.recipients') && !clusters.every(hasConfiguredKey);
  if (hasKeyFlags || generatesKey) {
    for (const option of ['encryption.recipients', 'encryption.identity']) end(option);
  } else if (!draft.inherits('encryption.recipients') && clusters.some(hasConfiguredKey)) {
    shareList('encryption.recipients');
    // Recipients are enough to take backups.
    shareSecret('encryption.identity', draft, existing, { isRequired: !isGiven('encryption.recipients') });
  }
  shareSecret('signing.key', draft, existing, { isRequired: true });
  shareList('signing.trusted');

  if (draft.inherits('user') || draft.inherits('password')) end('user');
  end('backup.heartbeatUrl', 'each cluster needs its own URL');
}

function backedUpOf({ others }: ExistingFile): ClusterConfig[] {
  return others.filter(({ backup }) => backup.enabled);
}

/** Returns the entry of each other cluster that has the option, or the file of that secret. */
function entriesOf(option: SharedOption, existing: ExistingFile): (Entry | undefined)[] {
  return backedUpOf(existing).map(({ name }) => {
    const forms = [`clusters.${name}.${option}`, `clusters.${name}.${option}File`];
    return existing.loaded.entries.find(({ path, value }) => forms.includes(path) && value !== undefined);
  });
}

function sharedListOf(option: SharedOption, draft: Draft, existing: ExistingFile): string[] {
  if (draft.decides(option)) return [];
  const lists = entriesOf(option, existing).map((entry) =>
    String(entry?.given ?? (entry?.value as readonly string[] | undefined) ?? '')
      .split(/[,\n]/)
      .flatMap((item) => item.trim() || []),
  );
  const shared = (lists[0] ?? []).filter((item) => lists.every((list) => list.includes(item)));
  if (shared.length === 0 && lists.flat().length > 0) throw notSharedError(option);
  return shared;
}

function shareSecret(option: SharedOption, draft: Draft, existing: ExistingFile, { isRequired }: { readonly isRequired: boolean }): void {
  if (draft.decides(option)) return;
  const entries = entriesOf(option, existing);
  const first = entries.find((entry) => entry !== undefined);
  if (first === undefined) return;
  const isShared = entries.every((entry) => entry?.value === first.value);
  if (!isShared && isRequired) throw notSharedError(option);
  if (!isShared) draft.set(draft.option(option), 'off');
  // The new lines are printed, so they must not have the secret itself.
  else if (isPlain(first)) draft.setSecret(draft.option(option), first.option.credential ?? first.option.flag!, String(first.value));
  else draft.set(draft.option(first.option.path), first.given ?? first.value);
}

function notSharedError(option: SharedOption): WardenError {
  return refused(
    `the other clusters differ in ${option}, so init cannot choose it for the new one`,
    `add ${OWN_FLAGS[option]}, or set ${option} in clusterDefaults`,
  );
}

/**
 * Compares addresses, because clones and unrelated hosts can have the same cluster ID.
 * @throws WardenError `refused` if the file already has this etcd
 */
export function refuseSecondName(cluster: ClusterConfig, view: ClusterView, etcd: ChosenEtcd, { loaded }: ExistingFile): void {
  const responding = view.members.flatMap(({ status }) => status?.endpoint ?? []);
  const addresses = new Set([...cluster.endpoints, ...responding, ...etcd.urls].map(addressOf));
  for (const { name, endpoints } of Object.values(loaded.config.clusters)) {
    const shared = endpoints.find((endpoint) => addresses.has(addressOf(endpoint)));
    if (shared !== undefined && name !== cluster.name)
      throw refused(`${loaded.config.file} already has this etcd as ${name}, at ${shared}`, 'give the --endpoints of the new cluster');
  }
}
