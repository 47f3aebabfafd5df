/** Parses the encryption configuration of an API server, and finds the keys that it lacks for a backup. */
import { createHmac } from 'node:crypto';
import { asError } from '../../errors.ts';
import type { NeededKey } from '../../format/types.ts';
import { readYamlDocuments } from '../read-yaml.ts';

// Parses the file that an API server's `--encryption-provider-config` names (apiserver.config.k8s.io/v1
// EncryptionConfiguration). No error message contains an encryption key.

/** A provider with one key. The API server tries a provider's keys in order. */
export type Provider =
  | { readonly kind: 'aesgcm' | 'aescbc' | 'secretbox'; readonly name: string; readonly key: Buffer }
  | { readonly kind: 'kms'; readonly version: string; readonly name: string }
  /** Reads values that are not encrypted. */
  | { readonly kind: 'identity' };

/**
 * The providers by resource (`secrets`, `deployments.apps`, `*.apps` or `*.*`). The first provider encrypts new values,
 * and all of them decrypt.
 */
export type EncryptionConfiguration = ReadonlyMap<string, readonly Provider[]>;

/** `EncryptionConfig` was used up to Kubernetes 1.12. */
const KINDS = ['EncryptionConfiguration', 'EncryptionConfig'];

/** The valid key lengths in bytes. */
const KEY_LENGTHS = { aesgcm: [16, 24, 32], aescbc: [16, 24, 32], secretbox: [32] } as const;

export function mayBeConfiguration(text: string): boolean {
  return /["']?kind["']?\s*:\s*["']?Encryption(?:Configuration|Config)\b/.test(text);
}

/** @throws Error for the first mistake, because the API server would reject the entire file */
export function parseConfiguration(text: string): EncryptionConfiguration {
  let documents: unknown[];
  try {
    documents = readYamlDocuments(text, '1.2');
  } catch (cause) {
    throw new Error(`it ${asError(cause).message}`, { cause });
  }
  const found = documents.find((document) => KINDS.includes(String(fieldOf(document, 'kind'))));
  if (found === undefined) throw new Error('it has no object of kind EncryptionConfiguration');
  const configuration = new Map<string, readonly Provider[]>();
  for (const [index, rule] of listOf(found, 'resources', 'resources').entries()) {
    const path = `resources[${index}]`;
    const providers = listOf(rule, 'providers', `${path}.providers`).flatMap((provider, at) =>
      providersOf(provider, `${path}.providers[${at}]`),
    );
    for (const resource of listOf(rule, 'resources', `${path}.resources`)) {
      if (typeof resource !== 'string') throw new Error(`${path}.resources has an entry that is not a resource name`);
      const name = normalName(resource);
      configuration.set(name, [...(configuration.get(name) ?? []), ...providers]);
    }
  }
  if (configuration.size === 0) throw new Error('it names no resources');
  return configuration;
}

export function encrypts(configuration: EncryptionConfiguration): boolean {
  return [...configuration.values()].some((providers) => providers.some(({ kind }) => kind !== 'identity'));
}

/** Finds the providers of a resource as the API server does. Without any provider, it reads only unencrypted values. */
export function providersFor(resource: string, configuration: EncryptionConfiguration): readonly Provider[] {
  const dot = resource.indexOf('.');
  const group = dot === -1 ? '' : resource.slice(dot + 1);
  return configuration.get(resource) ?? configuration.get(`*.${group}`) ?? configuration.get('*.*') ?? [{ kind: 'identity' }];
}

/** In the core group, `secrets.` is the same as `secrets`. */
function normalName(resource: string): string {
  return resource.startsWith('*') ? resource : resource.replace(/\.$/, '');
}

function providersOf(provider: unknown, path: string): Provider[] {
  const [[kind, settings] = [], ...others] = Object.entries(Object(provider) as Readonly<Record<string, unknown>>);
  if (kind === undefined || others.length > 0) throw new Error(`${path} must have exactly one provider`);
  if (kind === 'identity') return [{ kind }];
  if (kind === 'kms') {
    const name = fieldOf(settings, 'name');
    if (typeof name !== 'string') throw new Error(`${path}.kms has no name`);
    return [{ kind, name, version: fieldOf(settings, 'apiVersion') === 'v2' ? 'v2' : 'v1' }];
  }
  if (kind !== 'aesgcm' && kind !== 'aescbc' && kind !== 'secretbox') throw new Error(`${path} has an unknown provider`);
  return listOf(settings, 'keys', `${path}.${kind}.keys`).map((entry, index) => {
    const at = `${path}.${kind}.keys[${index}]`;
    const [name, secret] = [fieldOf(entry, 'name'), fieldOf(entry, 'secret')];
    if ((typeof name !== 'string' && typeof name !== 'number') || name === '') throw new Error(`${at} has no name`);
    if (typeof secret !== 'string' || !/^[A-Za-z0-9+/\s]+={0,2}\s*$/.test(secret)) throw new Error(`the secret of ${at} is not base64`);
    const key = Buffer.from(secret, 'base64');
    const lengths: readonly number[] = KEY_LENGTHS[kind];
    if (!lengths.includes(key.length)) throw new Error(`the secret of ${at} has ${key.length} bytes, expected ${lengths.join(', ')}`);
    return { kind, name: String(name), key };
  });
}

function fieldOf(value: unknown, name: string): unknown {
  const record = Object(value) as Readonly<Record<string, unknown>>;
  return Object.hasOwn(record, name) ? record[name] : undefined;
}

function listOf(value: unknown, name: string, path: string): readonly unknown[] {
  const list = fieldOf(value, name);
  if (!Array.isArray(list) || list.length === 0) throw new Error(`${path} must be a list with at least one entry`);
  return list;
}

// Compares the keys that a backup needs with the encryption configuration of a later time, without reading the backup.

/** Three bytes, like the usual key check values: enough to notice a different key, and too few to identify one. */
const CHECK_VALUE_DIGITS = 6;

/** Records which keys decrypted the values, because a later key can have the same name. */
export function withCheckValues(needed: NeededKey, configuration: EncryptionConfiguration | undefined): NeededKey {
  if (configuration === undefined || needed.fault !== undefined) return needed;
  const all = checkValuesOf(providersNamed(needed, configuration));
  const used = (needed.places ?? [1]).flatMap((place) => all[place - 1] ?? []);
  return used.length === 0 ? needed : { ...needed, keyId: used.join(',') };
}

/** Whether an API server with this configuration could not read the values. Without check values, only names are compared. */
export function isLacking(needed: NeededKey, configuration: EncryptionConfiguration): boolean {
  if (needed.provider === 'several') return false;
  const providers = providersNamed(needed, configuration);
  if (providers.length === 0) return true;
  const present = checkValuesOf(providers);
  return present.length > 0 && needed.keyId?.split(',').some((value) => !present.includes(value)) === true;
}

function providersNamed({ resource, provider, key }: NeededKey, configuration: EncryptionConfiguration): Provider[] {
  // An entry that was merged from several resources does not name them.
  const providers = /^\d+ |^others$/.test(resource) ? [...configuration.values()].flat() : providersFor(resource, configuration);
  return providers.filter((each) =>
    each.kind === 'identity'
      ? provider === 'identity'
      : each.name === key && provider === (each.kind === 'kms' ? `kms ${each.version}` : each.kind),
  );
}

function checkValuesOf(providers: readonly Provider[]): string[] {
  return providers.flatMap((each) =>
    'key' in each ? createHmac('sha256', each.key).update('etcd-warden key check').digest('hex').slice(0, CHECK_VALUE_DIGITS) : [],
  );
}
