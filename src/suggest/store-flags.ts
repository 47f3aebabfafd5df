/** Builds the flags that select the same stores without a configuration file. */
import { flagName } from '../config/options/option.ts';
import { OPTIONS } from '../config/options/table.ts';
import { storeAddressOf } from '../config/store-locations.ts';
import { FROM_ENVIRONMENT, secretsOf } from '../config/store-secrets.ts';
import type { Config, StoreConfig } from '../config/types.ts';
import { command, optionalFlag } from '../util/quote.ts';
import { withQueryPlaceholders } from '../util/net/mask-query.ts';

/**
 * The options to repeat as flags. A proxy URL may contain a password, and usually comes from the environment. The
 * remaining options only affect performance.
 */
const REPEATED: ReadonlySet<string> = new Set(
  'region endpoint pathStyle caFile profile storageClass encryption kmsKeyId kmsKeyName account accessTier clientId readable'.split(' '),
);

export function storeFlags(stores: readonly StoreConfig[]): string[] {
  return [...stores.flatMap((store) => ['--to', storeAddressOf(store)]), ...oneOfEachType(stores).flatMap(settingsOf)];
}

/** Names the files of the credentials, which only this host has. */
export function credentialFlags(stores: readonly StoreConfig[]): string[] {
  const secrets = oneOfEachType(stores).flatMap(secretsOf);
  return secrets.flatMap(({ flag, secret }) => optionalFlag(flag, secret.printablePath));
}

/** Stores of one type share their flags, so only those with the settings of the first can be named. */
export function nameableStores(stores: readonly StoreConfig[]): StoreConfig[] {
  const firstOfType = (store: StoreConfig): StoreConfig => stores.find(({ type }) => type === store.type)!;
  return stores.filter((store) => connectionOf(store) === connectionOf(firstOfType(store)));
}

/** Whether flags can name all of these stores, with their credentials. */
export function canFlagsReach(stores: readonly StoreConfig[]): boolean {
  const lacksCredentials = stores.some((store) => credentialPlaceholders(store).length > 0);
  return nameableStores(stores).length === stores.length && !lacksCredentials;
}

function connectionOf(store: StoreConfig): string {
  return [...settingsOf(store), ...secretsOf(store).map(({ secret }) => secret.origin)].join(' ');
}

function oneOfEachType(stores: readonly StoreConfig[]): StoreConfig[] {
  return [...new Map(stores.map((store) => [store.type, store])).values()];
}

/**
 * Returns the flags that select the backups under a cluster name. A configuration file refuses a name that it lacks, so
 * the stores are given by address. The command gets its credentials and keys when it is completed.
 */
export function seriesFlags(cluster: string, from: StoreConfig | undefined, to?: StoreConfig): string[] {
  const addresses = [...optionalFlag('--from', from && storeAddressOf(from)), ...optionalFlag('--to', to && storeAddressOf(to))];
  const stores = oneOfEachType([from, to].filter((store) => store !== undefined));
  return ['--cluster', cluster, ...addresses, ...withQueryPlaceholders(stores.flatMap(settingsOf))];
}

/** Returns the command that lists the backups of a cluster that the configuration does not have. */
export function listCommandOf({ file, stores }: Pick<Config, 'file' | 'stores'>, storeName: string, cluster: string): string {
  const store = stores[storeName]!;
  const args = ['etcd-warden', 'list', '--from', storeAddressOf(store), ...withQueryPlaceholders(settingsOf(store)), '--cluster', cluster];
  // In backticks, the command inherits the flags of this run, such as its credentials.
  if (file === undefined) return `\`${command(...args)}\``;
  // It must not inherit the file, which refuses other clusters.
  return command(...args, ...credentialFlags([store]), ...credentialPlaceholders(store));
}

/** No flag takes the text of a secret, so the operator must save one that has no file. The SDKs find their own environment variables. */
export function credentialPlaceholders(store: StoreConfig): string[] {
  return secretsOf(store).flatMap(({ credential, flag, secret: { printablePath, variable } }) => {
    const isFoundBySdk = variable !== undefined && variable === FROM_ENVIRONMENT[store.type][credential];
    return printablePath !== undefined || isFoundBySdk ? [] : [flag, 'FILE'];
  });
}

function settingsOf(store: StoreConfig): string[] {
  const values = new Map<string, unknown>(Object.entries(store));
  return OPTIONS[store.type].flatMap((option) => {
    const flag = flagName(option);
    const value = values.get(option.path);
    if (flag === undefined || !REPEATED.has(option.path) || value === option.default) return [];
    if (value === true && option.default === false) return [`--${flag}`];
    // `pathStyle` takes a value. It is true by default only with an endpoint.
    if (typeof value === 'boolean') return value || values.get('endpoint') !== undefined ? [`--${flag}`, String(value)] : [];
    return typeof value === 'string' ? [`--${flag}`, value] : [];
  });
}
