/**
 * Lets one printed command work on hosts with and without a configuration. Its flags describe the stores and the keys,
 * and a variable names the file that they stand for. The file has more: a profile, a proxy, a signing key, other stores.
 */
import { orUndefined } from '../../util/values.ts';
import { parseStoreAddress } from '../formats/store-address.ts';
import { flagOptions } from '../options/flags.ts';
import { envNameOfFlag } from '../options/option.ts';
import type { ClusterConfig, Config, StoreConfig } from '../types.ts';
import { PREFER_CONFIG, PREFER_STORES } from './default-file.ts';
import { realFiles } from './file-access.ts';
import type { Flags } from './given-values.ts';
import { loadConfig, type LoadInput } from './load.ts';
import { ConfigError } from './problems.ts';
import { storeAt } from './store-selection.ts';

export interface Preference {
  /** These override the given flags. A flag that the file replaces is undefined. */
  readonly overrides: Flags;
  readonly warnings: readonly string[];
  /** Set if the file is used. Its `buckets` are those that the flags name. */
  readonly file?: { readonly path: string; readonly buckets: readonly StoreConfig[] };
}

export function preferFlags(path: string, reason: string): Preference {
  return { overrides: {}, warnings: [`using the flags instead of ${path}: ${reason}`] };
}

/** Uses either the file or the flags. A mixture could send the file's credentials to an address in a flag. */
export function readPreference(input: LoadInput): Preference {
  const { flags = {}, env = process.env, files = realFiles } = input;
  const path = env[PREFER_CONFIG] ?? '';
  const choosesFile = flags['config'] !== undefined || flags['noConfig'] === true;
  if (path === '' || choosesFile || files.stat(path) === undefined) return { overrides: {}, warnings: [] };

  const replaced = [...flagOptions('store').map(({ key }) => key), 'identityFile', 'signingTrusted'];
  const selected = env[PREFER_STORES]?.split(',');
  const overrides = { ...Object.fromEntries(replaced.map((key) => [key, undefined])), config: path, from: selected };
  try {
    const { config, selected: chosen } = loadConfig({ ...input, flags: { ...flags, ...overrides } });
    const clusters = Object.values(config.clusters).filter(({ name }) => chosen.cluster === undefined || name === chosen.cluster);
    const [cluster, another] = clusters;
    if (cluster === undefined || another !== undefined) return preferFlags(path, 'it does not identify the cluster');
    const addresses = valuesOf(flags['from']).filter((text) => !isDirectory(text));
    const buckets = addresses.flatMap((address) => bucketAt(address, flags, config, cluster) ?? []);
    if (buckets.length < addresses.length) return preferFlags(path, 'it has other stores');
    if (buckets.length > 0 && !trustsSameKeys(flags, cluster)) return preferFlags(path, 'it trusts other signing keys');
    const difference = findIdentityDifference(input, cluster);
    if (difference !== undefined) return preferFlags(path, difference);
    // A plan copies parts of the change log into a directory.
    const directories = valuesOf(flags['from']).filter(isDirectory);
    const from = directories.length === 0 ? selected : [...directories, ...cluster.backup.stores];
    return { overrides: { ...overrides, from }, warnings: [], file: { path, buckets } };
  } catch (error) {
    if (error instanceof ConfigError) return preferFlags(path, error.message.replaceAll(/\s+/g, ' '));
    throw error;
  }
}

/** Returns the cluster's store with this address, unless the file names another server for it. */
function bucketAt(text: string, flags: Flags, { stores }: Config, { backup, changes }: ClusterConfig): StoreConfig | undefined {
  const address = parseStoreAddress(text, '/');
  if (address.kind === 'bad') return undefined;
  const candidates = [...backup.stores, ...changes.stores].flatMap((name) => storeAt(address, { [name]: stores[name]! }) ?? []);
  return candidates.find((store) => {
    if (store.type === 'local') return false;
    const endpoint = flags[`${store.type}Endpoint`];
    // Without an endpoint in the file, the flag has that of the profile or the environment.
    return store.endpoint === undefined || store.endpoint === endpoint || (store.type === 'azure' && endpoint === undefined);
  });
}

function trustsSameKeys(flags: Flags, { signing }: ClusterConfig): boolean {
  return valuesOf(flags['signingTrusted']).toSorted().join() === signing.trusted.toSorted().join();
}

/** A host may only encrypt, and get the identity just for this restore. */
function findIdentityDifference(
  { flags = {}, env = process.env, files = realFiles }: LoadInput,
  cluster: ClusterConfig,
): string | undefined {
  const [path] = valuesOf(flags['identityFile']);
  const given = path === undefined ? env[envNameOfFlag('identity')] : orUndefined(() => files.read(path));
  if (given === undefined) return undefined;
  const configured = orUndefined(() => cluster.encryption.identity?.read()) ?? '';
  return configured.includes(given.trim()) ? undefined : 'it lacks the given age identity';
}

function isDirectory(address: string): boolean {
  return parseStoreAddress(address, '/').kind === 'local';
}

function valuesOf(flag: unknown): string[] {
  return [flag].flat().filter((value) => typeof value === 'string');
}
