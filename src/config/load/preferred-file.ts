/**
 * Lets one printed command work on hosts with and without a configuration. Its flags describe the stores and the keys,
 * and a variable names the file that they stand for. The file has more: a profile, a proxy, a signing key, other stores.
 */
import { orUndefined } from '../../util/fallback.ts';
import { parseStoreAddress } from '../formats/store-address.ts';
import { flagOptions } from '../options/flags.ts';
import { envNameOfFlag } from '../options/option.ts';
import type { ClusterConfig, Config } from '../types.ts';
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
}

/** Uses either the file or the flags. A mixture could send the file's credentials to an address in a flag. */
export function readPreference(input: LoadInput): Preference {
  const { flags = {}, env = process.env, files = realFiles } = input;
  const path = env[PREFER_CONFIG] ?? '';
  if (path === '' || flags['config'] !== undefined || files.stat(path) === undefined) return { overrides: {}, warnings: [] };
  const keepFlags = (reason: string): Preference => ({ overrides: {}, warnings: [`using the flags instead of ${path}: ${reason}`] });

  const replaced = [...flagOptions('store').map(({ key }) => key), 'identityFile', 'signingTrusted'];
  const selected = env[PREFER_STORES]?.split(',');
  const overrides = { ...Object.fromEntries(replaced.map((key) => [key, undefined])), config: path, from: selected };
  try {
    const { config, selected: chosen } = loadConfig({ ...input, flags: { ...flags, ...overrides } });
    const clusters = Object.values(config.clusters).filter(({ name }) => chosen.cluster === undefined || name === chosen.cluster);
    const [cluster, another] = clusters;
    if (cluster === undefined || another !== undefined) return keepFlags('it does not identify the cluster');
    const difference = storeDifferenceOf(flags, config, cluster) ?? findIdentityDifference(input, cluster);
    if (difference !== undefined) return keepFlags(difference);
    // A plan copies parts of the change log into a directory.
    const directories = valuesOf(flags['from']).filter(isDirectory);
    const from = directories.length === 0 ? selected : [...directories, ...cluster.backup.stores];
    return { overrides: { ...overrides, from }, warnings: [] };
  } catch (error) {
    if (error instanceof ConfigError) return keepFlags(error.message.replaceAll(/\s+/g, ' '));
    throw error;
  }
}

/** @returns why the file may lead to other backups than the flags, or trust other ones */
function storeDifferenceOf(flags: Flags, { stores }: Config, { backup, changes, signing }: ClusterConfig): string | undefined {
  const addresses = valuesOf(flags['from']).filter((text) => !isDirectory(text));
  if (addresses.length === 0) return undefined;
  for (const text of addresses) {
    const address = parseStoreAddress(text, '/');
    // Two servers may have a bucket of the same name.
    const isConfigured = [...backup.stores, ...changes.stores].some((name) => {
      const store = address.kind === 'bad' ? undefined : storeAt(address, { [name]: stores[name]! });
      if (store === undefined || store.type === 'local') return false;
      const endpoint = flags[`${store.type}Endpoint`];
      // Without an endpoint in the file, the flag has that of the profile or the environment.
      return store.endpoint === undefined || store.endpoint === endpoint || (store.type === 'azure' && endpoint === undefined);
    });
    if (!isConfigured) return 'it has other stores';
  }
  const trusted = valuesOf(flags['signingTrusted']);
  return trusted.toSorted().join() === signing.trusted.toSorted().join() ? undefined : 'it trusts other signing keys';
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
