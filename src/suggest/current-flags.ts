/**
 * Suggested commands must work as printed: they must reach the same cluster and stores as the current command. Static
 * messages do not know how the current command was invoked, so the missing flags are added at print time.
 */
import { traitsOf } from '../config/command-traits.ts';
import { actsOnFlag, flagOptions, type FlagScope } from '../config/options/flags.ts';
import { storeAddressOf } from '../config/store-locations.ts';
import type { ClusterConfig } from '../config/types.ts';
import { optionalFlag } from '../util/quote.ts';
import { camelCase } from '../util/words.ts';
import type { FlagsFor } from './complete.ts';
import { configuredFlags, type KnownConfig, settingsAsFlags } from './config-flags.ts';
import {
  completeText,
  type FileUse,
  fileUseOf,
  missingFlagsFrom,
  protectionFlagNames,
  protectionFlags,
  type Suggestion,
} from './suggestion.ts';
import { BACKUP_READ_FLAGS, configuredStoresOf, ETCD_ACCESS_FLAGS, givenFlags } from './given-flags.ts';
import { canFlagsReach, credentialPlaceholders } from './store-flags.ts';

const ETCD_CONNECTION_FLAGS = ['discover', ...ETCD_ACCESS_FLAGS, 'key-prefix', 'metrics-url', 'quota'];
/** Proxy flags are omitted, because a proxy URL may contain a password. */
const STORE_CONNECTION_FLAGS = flagOptions('store').flatMap(({ name }) => (name.endsWith('-proxy') ? [] : [name]));
const POD_RECOVERY_FLAGS = ['statefulset', 'context', 'image', 'base-image', 'credentials', 'owner'];
const POD_LISTING_FLAGS = ['statefulset', 'cronjob', 'context', 'cluster'];

export interface CurrentCommand {
  readonly options: Readonly<Record<string, unknown>>;
  readonly config: KnownConfig;
  /** The cluster selected by a flag or an environment variable. */
  readonly cluster: string | undefined;
  readonly directory: string;
}

export interface Suggestions {
  readonly flagsFor: FlagsFor;
  /** Completes the commands in a message. */
  readonly addFlags: (text: string) => string;
}

export function suggestionsOf(current: CurrentCommand): Suggestions {
  const { config } = current;
  const selected = selectedClusterOf(current);
  const flagsFor = missingFlagsFrom((suggestion) => {
    const belowPrefix = flagsBelowPrefix(current, suggestion);
    if (belowPrefix !== undefined) return belowPrefix;
    if (isOutsideFile(config, suggestion)) return flagsOutsideFile(current, selected, suggestion);
    const fileUse = fileUseOf(config.file, suggestion);
    if (fileUse === 'as-flags' && selected !== undefined) return configuredFlags(config, selected, suggestion);
    const repeated = repeatedFlags({ ...current, options: withSelection(current, fileUse, suggestion) }, suggestion);
    if (fileUse !== 'none') return repeated;
    // With --endpoints, a command does not look for the certificates of this host's etcd, as the current one may have.
    const { caFile, certFile, keyFile } = (suggestion.flags.has('--endpoints') && selected?.tls) || {};
    const files = Object.entries({ '--cacert': caFile, '--cert': certFile, '--key': keyFile });
    const certificates = files.flatMap(([flag, path]) => (repeated.includes(flag) ? [] : optionalFlag(flag, path)));
    // Which keys of the default file apply may depend on the name in the store. The suggested command finds them itself.
    const owner = config.settingsFor?.('') ?? selected;
    return [...repeated, ...certificates, ...(suggestion.usesStores ? inheritedProtection(current, owner, suggestion) : [])];
  });
  return { flagsFor, addFlags: (text) => completeText(text, flagsFor, selected) };
}

/** `doctor --log` loads no settings, so only its flags show how backups are protected. */
function inheritedProtection(
  { options, directory }: CurrentCommand,
  selected: ClusterConfig | undefined,
  suggestion: Suggestion,
): string[] {
  const configured = selected === undefined ? [] : protectionFlags(selected, suggestion.name, suggestion);
  if (configured.length > 0) return configured;
  return givenFlags(options, 'cluster', protectionFlagNames(suggestion.name, suggestion), { directory, stores: [] });
}

/** A command that refuses `--cluster PREFIX/NAME` gets the prefix in the addresses of the stores, unless it would need that cluster's etcd. */
function flagsBelowPrefix(
  { config: { storePrefix, watched, stores }, cluster }: CurrentCommand,
  suggestion: Suggestion,
): string[] | undefined {
  if (storePrefix === undefined || watched === undefined || cluster === undefined) return undefined;
  const { name, usesEtcd, usesStores } = suggestion;
  if (traitsOf(name).takesClusterPrefix === true || usesEtcd || !usesStores) return undefined;
  // A refusal is better than a listing that lacks a store.
  if (!canFlagsReach(watched.backup.stores.flatMap((store) => stores[store] ?? []))) return undefined;
  return ['--cluster', cluster, ...settingsAsFlags(stores, watched, suggestion)];
}

/** Whether the suggestion names, in stores that it gives by address, a cluster that the file would refuse. */
function isOutsideFile({ file, clusters, stores }: KnownConfig, suggestion: Suggestion): boolean {
  if (file === undefined || suggestion.cluster === undefined || Object.hasOwn(clusters, suggestion.cluster)) return false;
  return suggestion.stores.length > 0 && suggestion.stores.every((store) => !Object.hasOwn(stores, store));
}

/** Those are backups of the same etcd under another name, so they get its connection and its keys. */
function flagsOutsideFile({ options, config }: CurrentCommand, selected: ClusterConfig | undefined, suggestion: Suggestion): string[] {
  const recoversPods = suggestion.name === 'recover' && 'statefulset' in options;
  const podFlags = recoversPods ? ownFlags(options, POD_RECOVERY_FLAGS) : [];
  const cluster = selected ?? config.watched;
  if (cluster === undefined) return podFlags;
  const stores = Object.values(config.stores).filter((store) => suggestion.stores.includes(storeAddressOf(store)));
  const backup = { ...cluster.backup, stores: stores.map(({ name }) => name) };
  const settings = { ...cluster, backup, endpoints: recoversPods ? [] : cluster.endpoints };
  return [...podFlags, ...settingsAsFlags(config.stores, settings, suggestion), ...stores.flatMap(credentialPlaceholders)];
}

function selectedClusterOf({ config: { clusters }, cluster }: CurrentCommand): ClusterConfig | undefined {
  if (cluster !== undefined) return clusters[cluster];
  const all = Object.values(clusters);
  return all.length === 1 ? all[0] : undefined;
}

/** Another shell may lack the environment variable that selected the file or the cluster, so both become options. */
function withSelection(
  { options, config, cluster }: CurrentCommand,
  fileUse: FileUse,
  { name, flags }: Suggestion,
): CurrentCommand['options'] {
  if (fileUse === 'none') return options;
  const completed = { ...options };
  if (fileUse !== 'implied') completed['config'] = config.file;
  const hasSeveralClusters = Object.keys(config.clusters).length > 1;
  // The daemon serves all clusters of its file, so `--cluster` would promise a limit that it does not keep.
  const isDaemon = name === 'run' && !flags.has('--once');
  if (cluster !== undefined && hasSeveralClusters) completed['cluster'] = isDaemon ? undefined : cluster;
  return completed;
}

/** Returns those flags of the current command that the suggested one needs too. */
function repeatedFlags({ options, config, directory }: CurrentCommand, { name, usesEtcd, usesStores }: Suggestion): string[] {
  const stores = configuredStoresOf(config);
  const isUsed = (flag: string): boolean => actsOnFlag(name, flag);
  const given = (scope: FlagScope, flags: readonly string[]): string[] =>
    givenFlags(options, scope, flags.filter(isUsed), { directory, stores });

  const isInPods = 'statefulset' in options || 'cronjob' in options;
  const listsInPod = name === 'list' && isInPods && stores.length === 0;
  if (listsInPod) return ownFlags(options, POD_LISTING_FLAGS);

  const recoversPods = name === 'recover' && 'statefulset' in options;
  const takesEndpoints = config.file === undefined || traitsOf(name).takesEndpointsWithFile === true;
  const connectionFlags = takesEndpoints ? ['endpoints', ...ETCD_CONNECTION_FLAGS] : ETCD_CONNECTION_FLAGS;
  return [
    ...(recoversPods ? ownFlags(options, POD_RECOVERY_FLAGS) : []),
    ...given('call', ['config', 'no-config', 'cluster', ...(usesStores ? ['to', 'from'] : [])]),
    ...(usesStores ? [...given('store', STORE_CONNECTION_FLAGS), ...given('cluster', BACKUP_READ_FLAGS)] : []),
    ...(usesEtcd ? given('cluster', connectionFlags) : []),
  ];
}

/** Repeats flags of the command itself, which are not in the table of options. */
function ownFlags(options: CurrentCommand['options'], flags: readonly string[]): string[] {
  return flags.flatMap((flag) => {
    const value = options[camelCase(flag)];
    return typeof value === 'string' ? [`--${flag}`, value] : [];
  });
}
