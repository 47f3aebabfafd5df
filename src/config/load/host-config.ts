/** Connects `--from` and `--to`, which ignore the default file, with what that file says about the same store. */
import { WardenError } from '../../errors.ts';
import { storeAddressOf } from '../store-locations.ts';
import type { ClusterConfig, Config, Secret } from '../types.ts';
import { DEFAULT_FILE } from './default-file.ts';
import { realFiles } from './file-access.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from './load.ts';
import { ConfigError } from './problems.ts';

export interface StoreUse {
  /** The command restores a backup, and needs `--recipients` only for the next one. */
  readonly areRecipientsForNewBackup?: boolean;
  /** The command reads from its store, so `--to` means the same as `--from`. */
  readonly isToASource?: boolean;
}

/**
 * Lets `--from` decrypt what this host has stored, also with `--to`. The identity is sent to no server. Passwords and
 * store keys would be, and flags can name any address, so those are never taken from the file.
 */
export function withHostIdentity(loaded: LoadedConfig, input: LoadInput, use: StoreUse = {}): LoadedConfig {
  const { areRecipientsForNewBackup = false, isToASource = false } = use;
  const source = input.flags?.['from'] ?? (isToASource ? input.flags?.['to'] : undefined);
  const [cluster] = Object.values(loaded.config.clusters);
  if (cluster === undefined || source === undefined) return loaded;
  const { encryption } = cluster;
  const hasOwnKeys = encryption.identity !== undefined || (encryption.recipients.length > 0 && !areRecipientsForNewBackup);
  if (hasOwnKeys) return loaded;
  const owner = findHostCluster(loaded, input);
  const lenders = owner === undefined ? ignoredClustersOf(loaded, input) : [owner];
  const identity = joinIdentities(lenders.flatMap((lender) => lender.encryption.identity ?? []).filter(isReadable));
  if (identity === undefined) return loaded;
  const origin = owner === undefined ? 'borrowed' : 'found';
  return withClusterSettings(loaded, { encryption: { ...encryption, identity, identityOrigin: origin } });
}

/** An identity file may hold several identities. */
function joinIdentities(secrets: readonly Secret[]): Secret | undefined {
  const distinct = [...new Map(secrets.map((secret) => [secret.read(), secret])).values()];
  if (distinct.length <= 1) return distinct[0];
  return { origin: `the identities of ${DEFAULT_FILE}`, read: () => distinct.map((secret) => secret.read()).join('\n') };
}

function ignoredClustersOf({ config }: LoadedConfig, input: LoadInput): ClusterConfig[] {
  return config.file === undefined ? Object.values(loadDefaultFile(input)?.clusters ?? {}) : [];
}

/** Replaces settings of the only cluster that flags describe. */
export function withClusterSettings(loaded: LoadedConfig, settings: Partial<ClusterConfig>): LoadedConfig {
  const clusters = Object.values(loaded.config.clusters).map((cluster) => [cluster.name, { ...cluster, ...settings }] as const);
  return { ...loaded, config: { ...loaded.config, clusters: Object.fromEntries(clusters) } };
}

/** Warns before `--to` starts a second series of backups in the store of this host's service. */
export function withSecondNameWarning(loaded: LoadedConfig, input: LoadInput): LoadedConfig {
  const configured = findHostCluster(loaded, input)?.name;
  const [name] = Object.keys(loaded.config.clusters);
  if (configured === undefined || configured === name) return loaded;
  const warning = `--to ignores ${DEFAULT_FILE}, which uses this store for the cluster ${configured}. These backups get the name ${name}, and of its settings only the recipients and the signing key: to use the file, omit --to`;
  return { ...loaded, warnings: [...loaded.warnings, warning] };
}

/** Returns the file that was loaded, or else the default file if flags select one of its stores. */
export function findHostFile(loaded: LoadedConfig, input: LoadInput): string | undefined {
  return findHostCluster(loaded, input) === undefined ? loaded.config.file : DEFAULT_FILE;
}

/** @returns the only cluster of the ignored default file that uses one of the selected stores */
export function findHostCluster(loaded: LoadedConfig, input: LoadInput): ClusterConfig | undefined {
  const { cluster } = loaded.selected;
  const clusters = findStoreUsers(loaded, input).filter(({ name }) => cluster === undefined || name === cluster);
  return clusters.length === 1 ? clusters[0] : undefined;
}

/** @returns the clusters of the ignored default file that use one of the selected stores */
export function findStoreUsers({ config, selected }: LoadedConfig, input: LoadInput): ClusterConfig[] {
  const names = [...selected.from, ...selected.to];
  if (config.file !== undefined || names.length === 0) return [];
  const host = loadDefaultFile(input);
  if (host === undefined) return [];
  const addresses = new Set(names.map((name) => storeAddressOf(config.stores[name]!)));
  return Object.values(host.clusters).filter(({ backup }) =>
    backup.stores.some((name) => addresses.has(storeAddressOf(host.stores[name]!))),
  );
}

/** Flags must keep working while the file is invalid. */
export function loadDefaultFile({ files = realFiles, env = process.env }: LoadInput): Config | undefined {
  if (files.stat(DEFAULT_FILE) === undefined) return undefined;
  try {
    return loadConfig({ env, files, uses: [] }).config;
  } catch (error) {
    if (error instanceof ConfigError) return undefined;
    throw error;
  }
}

export function isReadable(secret: Secret): boolean {
  try {
    secret.read();
    return true;
  } catch (error) {
    if (error instanceof WardenError) return false;
    throw error;
  }
}
