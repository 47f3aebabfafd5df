/** Loads the API server's encryption configurations: those that this host has, or one that the user names. */
import { hostname } from 'node:os';
import type { Backup } from '../catalog/types.ts';
import { asError, usageError } from '../errors.ts';
import type { KubernetesNeeds } from '../format/types.ts';
import { type EncryptionConfiguration, parseConfiguration } from '../kubernetes/encryption/configuration.ts';
import { decryptValue } from '../kubernetes/encryption/decrypt.ts';
import { REGISTRY } from '../kubernetes/resources.ts';
import { findApiServerFiles, type PresentKeys, readHostFile } from '../platform/encryption-config.ts';
import { isMissing } from '../platform/instances/files.ts';
import { orUndefined } from '../util/values.ts';
import { registryOf } from './objects/registry.ts';
import type { ReadingKeys } from './keyring.ts';

export interface HostQuery {
  /** The client URLs of the cluster. */
  readonly urls: readonly string[];
  /** The value of `kubernetes.encryptionConfig`. */
  readonly configured: string | undefined;
  /** The file that a backup has last tested on this host. */
  readonly tested: KubernetesNeeds['configuration'];
}

export interface ServerKeys {
  /** The prefix of its objects, without a trailing slash. */
  readonly registry: string;
  /** The file, for messages. */
  readonly source: string;
  /** Undefined if the file cannot be read. */
  readonly configuration: EncryptionConfiguration | undefined;
}

/** The API server of k3s is no process of its own, but its file has a fixed path. */
const K3S_FILE = '/var/lib/rancher/k3s/server/cred/encryption-config.json';

export function testedFileOf(backups: readonly Backup[]): HostQuery['tested'] {
  return backups.map(({ manifest }) => manifest.kubernetes?.configuration).findLast((tested) => tested?.host === hostname());
}

/** The file that an API server of this host names takes precedence, because a configured file may be an old copy. */
export async function findLiveKeys(query: HostQuery, signal: AbortSignal): Promise<ServerKeys[]> {
  const servers = await readServerKeys(query, signal);
  const [first, ...others] = servers;
  if (first?.configuration !== undefined || others.length > 0) return servers;
  // Any other tested file may be an old copy that `backup --encryption-config` has named.
  const isTestedFileLive = first === undefined && query.tested?.path === K3S_FILE;
  const named = await readNamedFile(isTestedFileLive ? query : { ...query, tested: undefined });
  return named.map((keys) => ({ ...keys, registry: first?.registry ?? REGISTRY }));
}

/** Returns every configuration that may decrypt a value, whether or not it is in use. */
export async function findReadingKeys(query: HostQuery, signal: AbortSignal): Promise<ReadingKeys> {
  const found = [...(await readServerKeys(query, signal)), ...(await readNamedFile(query))];
  return readingKeysOf(found.flatMap(({ source, configuration }) => (configuration === undefined ? [] : { source, configuration })));
}

/**
 * @param path absolute
 * @throws WardenError `usage`
 */
export async function readGivenKeys(path: string): Promise<ReadingKeys> {
  const hint = "give the path of the API server's EncryptionConfiguration, or of an older copy";
  const text = await readHostFile(path);
  if (text === undefined) {
    const problem = (await isMissing(path)) ? 'does not exist' : 'is not a regular file of at most 1 MiB that this user may read';
    throw usageError(`--encryption-config: ${path} ${problem}`, hint);
  }
  try {
    return readingKeysOf([{ source: path, configuration: parseConfiguration(text) }]);
  } catch (error) {
    throw usageError(`${path} is not a valid encryption configuration: ${asError(error).message}`, hint);
  }
}

/** For reading, a key counts whichever kinds it is configured for. */
function readingKeysOf(files: readonly PresentKeys[]): ReadingKeys {
  const providers = files.flatMap(({ configuration }) => [...configuration.values()].flat());
  return { sources: [...new Set(files.map(({ source }) => source))], decrypt: (key, value) => decryptValue(providers, key, value) };
}

async function readServerKeys({ urls }: HostQuery, signal: AbortSignal): Promise<ServerKeys[]> {
  return (await findApiServerFiles(urls, signal)).map(({ path, text, etcdPrefix }) => ({
    registry: registryOf(etcdPrefix || REGISTRY),
    source: path ?? 'the API server',
    configuration: path === undefined ? new Map() : configurationOf(text),
  }));
}

async function readNamedFile({ configured, tested }: HostQuery): Promise<PresentKeys[]> {
  const source = configured ?? tested?.path;
  const configuration = configurationOf(await readHostFile(source));
  return source === undefined || configuration === undefined ? [] : [{ source, configuration }];
}

/** The next backup reports a mistake in the file. */
function configurationOf(text: string | undefined): EncryptionConfiguration | undefined {
  return text === undefined ? undefined : orUndefined(() => parseConfiguration(text));
}
