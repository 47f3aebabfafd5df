/**
 * Tries an API server's encryption keys on the values that it encrypted, and counts which resource needs which key. A
 * key name proves nothing, because after a careless rotation a different key can have the same name.
 */
import type { NeededKey } from '../../format/types.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import { BYTES, readBytes, readFields, skipValue } from '../../mvcc/protobuf.ts';
import { getOrCreate, startsWith } from '../../util/values.ts';
import { OPENSHIFT_KUBERNETES, REGISTRY, resourceOfDefaultKey, resourceOfKey, RESOURCES } from '../resources.ts';
import type { Resource } from '../types.ts';
import { type EncryptionConfiguration, encrypts, type Provider, providersFor } from './configuration.ts';
import { ciphertextPrefixOf, decrypt, isApiObject } from './decrypt.ts';

/** More groups of encrypted values than any cluster has. Values beyond this limit are only counted. */
const MAX_GROUPS = 1000;
/** Limits the cached prefixes per resource, because a damaged value can start with any bytes. */
const MAX_PREFIXES_PER_RESOURCE = 20;
/** Enough bytes to hold the prefix of a value. */
const HEAD_BYTES = 512;
/** The field number of the key ID in a KMS v2 value (EncryptedObject in pkg/storage/value/encrypt/envelope/kmsv2/v2/api.proto). */
const KEY_ID = 2;

type KeyProvider = Extract<Provider, { key: Buffer }>;

/** The values of one resource that have the same encryption key name. */
class Group {
  values = 0;
  tried = 0;
  unreadable = 0;
  /** The positions in `keys` of the keys that decrypted at least one value. */
  readonly readBy = new Set<number>();
  readonly sampler = new Sampler();
  readonly what: Pick<NeededKey, 'resource' | 'provider' | 'key' | 'keyId'>;
  /** The keys with this name, in the order in which the API server tries them. */
  readonly keys: readonly KeyProvider[];
  readonly current: Provider | undefined;
  /** The KMS plugin, which alone can decrypt these values. */
  readonly plugin: Provider | undefined;
  readonly canTry: boolean;

  constructor({ what, keys = [], current, plugin, canTry = false }: GroupFields) {
    this.what = what;
    this.plugin = plugin;
    this.keys = keys;
    this.current = current;
    this.canTry = canTry;
  }

  read(key: Buffer, sealed: Buffer): Buffer | undefined {
    this.tried += 1;
    for (const [index, provider] of this.keys.entries()) {
      const plain = decrypt(provider, key, sealed);
      if (plain === undefined) continue;
      this.readBy.add(index);
      return plain;
    }
    this.unreadable += 1;
    return undefined;
  }

  end(): NeededKey {
    for (const { key, value } of this.sampler.newest()) this.read(key, value);
    const { what, values, tried, unreadable, keys, current, plugin } = this;
    const used = [...this.readBy].toSorted((a, b) => a - b);
    return {
      ...what,
      values,
      ...(tried === 0 ? {} : { tried }),
      ...(unreadable === 0 ? {} : { unreadable, fault: keys.length === 0 ? 'missing' : 'wrong' }),
      ...([...used.map((index) => keys[index]), plugin].some((each) => each !== undefined && each !== current) ? { old: true } : {}),
      ...(keys.length > 1 && used.length > 0 ? { places: used.map((index) => index + 1) } : {}),
    };
  }
}

/** A value prefix, and the providers that the configuration has for it. */
interface KeyReference extends Pick<Group, 'keys' | 'current' | 'plugin'> {
  readonly prefix: Buffer;
  readonly provider: string;
  readonly name: string;
  /** The most recent group with this prefix. */
  group: Group | undefined;
}

interface GroupFields extends Pick<Group, 'what'> {
  readonly keys?: readonly KeyProvider[];
  readonly current?: Provider | undefined;
  readonly plugin?: Provider | undefined;
  readonly canTry?: boolean;
}

export class KeyTrial {
  readonly #configuration: EncryptionConfiguration | undefined;
  readonly #names = new ResourceNames();
  readonly #groups = new Map<string, Group>();
  readonly #references = new Map<string, readonly KeyReference[]>();
  /** Whether the configuration encrypts anything. Only then do unencrypted values matter. */
  readonly #encrypts: boolean;

  /** @param configuration if undefined, encrypted values are only counted */
  constructor(configuration: EncryptionConfiguration | undefined) {
    this.#configuration = configuration;
    this.#encrypts = configuration !== undefined && encrypts(configuration);
  }

  /**
   * Must be called with the values of all live keys, oldest first.
   * @returns the plaintext, or undefined if the value was not decrypted
   */
  take(key: Buffer, value: Buffer): Buffer | undefined {
    if (isEncryptedAtRest(value)) return this.#takeEncrypted(key, value);
    if (this.#encrypts && isApiObject(value)) this.#takePlain(key, value);
    return value;
  }

  /** Returns the needed keys: those with unreadable values first, then the most frequent. */
  end(): NeededKey[] {
    const needed = [...this.#groups.values()].map((group) => group.end());
    return needed.toSorted((a, b) => Number(b.fault !== undefined) - Number(a.fault !== undefined) || b.values - a.values);
  }

  #takePlain(key: Buffer, value: Buffer): void {
    // A JSON value may belong to another application.
    const resource = this.#names.of(key, value[0] !== 0x7b);
    const providers = resource === undefined ? [] : this.#providersFor(resource);
    if (resource === undefined || providers.every(({ kind }) => kind === 'identity')) return;
    const group = this.#groupOf(`${resource}\n`, () => ({ what: { resource, provider: 'identity' } }));
    group.values += 1;
    group.tried += 1;
    if (!providers.some(({ kind }) => kind === 'identity')) group.unreadable += 1;
  }

  #takeEncrypted(key: Buffer, value: Buffer): Buffer | undefined {
    const resource = this.#names.of(key, true) ?? 'others';
    const reference = this.#referenceOf(resource, value);
    const sealed = value.subarray(reference.prefix.length);
    const keyId = reference.provider === 'kms v2' ? keyIdOf(sealed) : undefined;
    const group = keyId === undefined && reference.group !== undefined ? reference.group : this.#groupNamed(resource, reference, keyId);
    reference.group = group;
    group.values += 1;
    return group.canTry && group.sampler.chooses(key, sealed) ? group.read(key, sealed) : undefined;
  }

  /** Identifies the encryption key that a value names. Nearly all values of a resource have the same prefix. */
  #referenceOf(resource: string, value: Buffer): KeyReference {
    const known = this.#references.get(resource) ?? [];
    let reference = known.find(({ prefix }) => startsWith(value, prefix));
    if (reference === undefined) {
      reference = this.#parseReference(value.toString('utf8', 0, HEAD_BYTES), this.#providersFor(resource));
      // The prefix of a damaged value could match other values, so it is not cached.
      if (reference.name !== '') this.#references.set(resource, [reference, ...known.slice(0, MAX_PREFIXES_PER_RESOURCE)]);
    }
    return reference;
  }

  #parseReference(head: string, providers: readonly Provider[]): KeyReference {
    const matching = providers.find((provider) => provider.kind !== 'identity' && head.startsWith(ciphertextPrefixOf(provider)));
    // A key name can contain colons, so the configuration determines where the name ends.
    const text = matching === undefined || matching.kind === 'identity' ? /^(?:[^:]*:){1,5}/.exec(head)![0] : ciphertextPrefixOf(matching);
    const [, , kind = '', version = '', ...name] = text.slice(0, -1).split(':');
    return {
      prefix: Buffer.from(text),
      provider: kind === 'kms' ? `kms ${version}` : kind,
      name: name.join(':'),
      keys: providers.filter((each): each is KeyProvider => 'key' in each && ciphertextPrefixOf(each) === text),
      current: providers[0],
      plugin: matching?.kind === 'kms' ? matching : undefined,
      group: undefined,
    };
  }

  #groupNamed(resource: string, { prefix, provider, name, ...fields }: KeyReference, keyId: string | undefined): Group {
    return this.#groupOf([resource, String(prefix), keyId].join('\n'), () => ({
      ...fields,
      what: { resource, provider, key: name, ...(keyId === undefined ? {} : { keyId }) },
      canTry: this.#configuration !== undefined && fields.plugin === undefined,
    }));
  }

  #providersFor(resource: string): readonly Provider[] {
    return this.#configuration === undefined ? [] : providersFor(resource, this.#configuration);
  }

  #groupOf(identity: string, describe: () => GroupFields): Group {
    const isFull = this.#groups.size >= MAX_GROUPS && !this.#groups.has(identity);
    const name = isFull ? 'others' : identity;
    return getOrCreate(this.#groups, name, () => new Group(isFull ? { what: { resource: 'others', provider: 'several' } } : describe()));
  }
}

function keyIdOf(message: Buffer): string | undefined {
  let id: string | undefined;
  try {
    readFields({ bytes: message, at: 0, what: 'an encrypted object' }, (field, tag, cursor) => {
      if (field === KEY_ID && (tag & 7) === BYTES) id = readBytes(cursor).toString();
      else skipValue(cursor, tag);
    });
  } catch {
    // Only the plugin could determine whether the value is damaged.
  }
  return id;
}

/**
 * Chooses which values of a long series to decrypt: the oldest, a sample, and the newest. The length of the series is
 * not known in advance, and only a few values are buffered in memory.
 */
const OLDEST_COUNT = 10_000;
/** The sampling interval after the oldest values. It doubles each time the series doubles in length. */
const STRIDE = 16;
const NEWEST_COUNT = 100;
const NEWEST_BYTES = 2 ** 20;

export interface SampledValue {
  readonly key: Buffer;
  readonly value: Buffer;
}

class Sampler {
  #seen = 0;
  readonly #newest: SampledValue[] = [];
  #bytes = 0;

  /** Whether to decrypt the next value now. If not, it is buffered as one of the newest. */
  chooses(key: Buffer, value: Buffer): boolean {
    this.#seen += 1;
    if (this.#seen <= OLDEST_COUNT) return true;
    if (this.#seen % (STRIDE * 2 ** Math.floor(Math.log2(this.#seen / OLDEST_COUNT))) === 0) return true;
    this.#newest.push({ key: Buffer.from(key), value: Buffer.from(value) });
    this.#bytes += value.length;
    while (this.#newest.length > NEWEST_COUNT || (this.#bytes > NEWEST_BYTES && this.#newest.length > 1))
      this.#bytes -= this.#newest.shift()!.value.length;
    return false;
  }

  /** Returns the newest values that were not already chosen. */
  newest(): readonly SampledValue[] {
    return this.#newest;
  }
}

// Maps an etcd key to its resource, as an EncryptionConfiguration names it: `secrets`, `deployments.apps`. API servers
// store objects under `/registry`, or under any other prefix with `--etcd-prefix`.

/** Results are cached because most key prefixes recur: one per resource and namespace. */
const MAX_CACHED_PREFIXES = 10_000;
const SLASH = 0x2f;

class ResourceNames {
  readonly #cache = new Map<string, string | undefined>();
  readonly #registries = new Set([REGISTRY, OPENSHIFT_KUBERNETES]);

  /**
   * @param isOfApiServer whether the value shows that an API server wrote it. Other applications can have similar keys.
   * @returns undefined for keys that are not API objects, such as IP address ranges
   */
  of(key: Buffer, isOfApiServer: boolean): string | undefined {
    const parentPrefix = key.toString('latin1', 0, Math.max(0, key.lastIndexOf(SLASH)));
    if (this.#cache.has(parentPrefix)) return this.#cache.get(parentPrefix);
    const parts = key.toString().split('/');
    const found =
      nameOf(resourceOfDefaultKey(key)?.resource) ??
      this.#underKnownPrefix(key, parts) ??
      (isOfApiServer ? this.#search(key, parts) : undefined);
    if (this.#cache.size >= MAX_CACHED_PREFIXES) this.#cache.clear();
    if (found !== undefined || isOfApiServer) this.#cache.set(parentPrefix, found);
    return found;
  }

  /**
   * Finds a resource under any prefix, and records the prefix. A custom resource can have the plural name of a built-in
   * kind, so the group before that name is not part of the prefix.
   */
  #search(key: Buffer, parts: readonly string[]): string | undefined {
    for (let length = 1; length < parts.length - 1; length += 1) {
      const registry = parts.slice(0, length).join('/');
      const name = nameOf(resourceOfKey(key, RESOURCES, registry)?.resource);
      if (name === undefined) continue;
      const last = parts[length - 1]!;
      if (length > 2 && last.includes('.')) return `${parts[length]}.${last}`;
      this.#registries.add(registry);
      return name;
    }
    return undefined;
  }

  /** The key of a custom resource contains the group, which always has a dot, and the plural name. */
  #underKnownPrefix(key: Buffer, parts: readonly string[]): string | undefined {
    for (const registry of this.#registries) {
      const above = registry.split('/');
      if (above.some((part, index) => part !== parts[index])) continue;
      // The keys of some built-in kinds contain their group too.
      const builtIn = nameOf(resourceOfKey(key, RESOURCES, registry)?.resource);
      if (builtIn !== undefined) return builtIn;
      const [group = '', plural, ...rest] = parts.slice(above.length);
      if (group.includes('.') && plural !== undefined && (rest.length === 1 || rest.length === 2)) return `${plural}.${group}`;
    }
    return undefined;
  }
}

function nameOf(resource: Resource | undefined): string | undefined {
  if (resource === undefined) return undefined;
  return resource.group === '' ? resource.plural : `${resource.plural}.${resource.group}`;
}
