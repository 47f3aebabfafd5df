/**
 * Checks that this host's file reaches a bucket as the flags of a plan do. The file alone does not show that: a profile
 * or the environment may provide the endpoint and the keys.
 */
import { realFiles } from '../config/load/file-access.ts';
import { loadConfig, type LoadInput } from '../config/load/load.ts';
import { type Preference, preferFlags, readPreference } from '../config/load/preferred-file.ts';
import { storeAddressOf } from '../config/store-locations.ts';
import { FROM_ENVIRONMENT, secretsOf } from '../config/store-secrets.ts';
import type { Secret, StoreConfig } from '../config/types.ts';
import { orUndefined } from '../util/values.ts';
import { command } from '../util/quote.ts';

interface ExportedKeys {
  readonly variables: readonly string[];
  readonly keys: readonly string[];
}

export async function choosePreference(input: LoadInput): Promise<Preference> {
  const preference = readPreference(input);
  const { file } = preference;
  if (file === undefined || file.buckets.length === 0) return preference;
  // The flags may name key files that this host lacks. Its own file is then the only way.
  const printedStores = Object.values(orUndefined(() => loadConfig(input).config.stores) ?? {});
  for (const own of file.buckets) {
    const printed = printedStores.find((store) => storeAddressOf(store) === storeAddressOf(own));
    const difference = printed && (await findDifference(own, printed, input));
    if (difference !== undefined) return preferFlags(file.path, difference);
  }
  return preference;
}

async function findDifference(own: StoreConfig, printed: StoreConfig, input: LoadInput): Promise<string | undefined> {
  const { env = process.env } = input;
  const printedEndpoint = await readEndpoint(printed, env);
  const isOtherServer = printedEndpoint !== undefined && printedEndpoint !== (await readEndpoint(own, env));
  if (isOtherServer) return `on this host, it leads to another endpoint for ${storeAddressOf(own)}`;
  const exported = readExportedKeys(printed, input);
  const configured = await readConfiguredKeys(own, env);
  // A plan may name one part of a login as a file, and have the other exported.
  const given = [...exported.keys, ...(await readConfiguredKeys(printed, env))];
  const namesOtherKeys = exported.keys.length > 0 && configured.some((key) => key === undefined || !given.includes(key));
  if (!namesOtherKeys) return undefined;
  // The shell may have keys that have nothing to do with the plan.
  const unset = command('unset', ...exported.variables);
  return `it names other keys for ${storeAddressOf(own)} than the exported ones. To use the file, run \`${unset}\``;
}

/** @returns an empty string for the provider's own endpoint, and undefined if the settings are incomplete */
async function readEndpoint(store: StoreConfig, env: NodeJS.ProcessEnv): Promise<string | undefined> {
  if (store.type === 'local') return undefined;
  if (store.type === 'azure') {
    const { resolveAccess } = await import('../store/azure/credentials.ts');
    return orUndefined(() => normalized(resolveAccess(store, env).endpoint));
  }
  if (store.type === 'gs' || store.endpoint !== undefined) return normalized(store.endpoint);
  const { readSharedSettings } = await import('../store/s3/shared-settings.ts');
  return normalized((await readSharedSettings(store.profile, env)).endpoint);
}

function normalized(endpoint = ''): string {
  return (URL.parse(endpoint)?.href ?? endpoint).replace(/\/+$/, '');
}

/** Key files and a profile in the flags take precedence over exported keys. They do not count: they may be left over on this host. */
function readExportedKeys(printed: StoreConfig, { env = process.env, files = realFiles }: LoadInput): ExportedKeys {
  const logins = loginsOf(printed);
  if (logins.length > 0) {
    const exported = logins.filter(({ variable }) => variable !== undefined);
    const keys = exported.flatMap((secret) => orUndefined(() => comparable(secret.read())) ?? []);
    return { variables: exported.flatMap(({ variable }) => variable ?? []), keys };
  }
  if (printed.type === 's3' && printed.profile !== undefined) return { variables: [], keys: [] };
  const variables = Object.values(FROM_ENVIRONMENT[printed.type]).filter((variable) => env[variable]);
  const values = variables.map((variable) => env[variable]!);
  // Google's environment variable is the path of the key.
  const keys = printed.type === 'gs' ? values.flatMap((path) => orUndefined(() => files.read(path)) ?? []) : values;
  return { variables, keys: keys.map(comparable) };
}

function loginsOf(store: StoreConfig): Secret[] {
  return secretsOf(store).flatMap(({ credential, secret }) => (credential in FROM_ENVIRONMENT[store.type] ? [secret] : []));
}

/** An unreadable key is undefined. */
async function readConfiguredKeys(store: StoreConfig, env: NodeJS.ProcessEnv): Promise<(string | undefined)[]> {
  const logins = loginsOf(store);
  if (logins.length === 0 && store.type === 's3' && store.profile !== undefined) return readProfileKeys(store.profile, env);
  return logins.map((secret) => orUndefined(() => comparable(secret.read())));
}

/** A named profile takes precedence over exported keys, even if it does not exist. One with a role or a session has no keys. */
async function readProfileKeys(profile: string, env: NodeJS.ProcessEnv): Promise<(string | undefined)[]> {
  const { readSharedSettings } = await import('../store/s3/shared-settings.ts');
  const { section } = await readSharedSettings(profile, env);
  if (section === undefined) return [undefined];
  return ['aws_access_key_id', 'aws_secret_access_key'].flatMap((name) => section[name] ?? []).map(comparable);
}

function comparable(key: string): string {
  return key.replaceAll(/\s/g, '');
}
