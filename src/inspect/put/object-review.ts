/** Collects what can go wrong with the Kubernetes objects of a put. It keeps no decrypted value. */
import { providersFor } from '../../kubernetes/encryption/configuration.ts';
import { decryptValue, isApiObject } from '../../kubernetes/encryption/decrypt.ts';
import { locationOfKey } from '../../kubernetes/resources.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import type { ServerKeys } from '../encryption-configurations.ts';
import { keyFaultText } from '../keyring.ts';
import { type Owner, ownersOf, secretPlaceOf } from '../objects/owners.ts';

const MAX_OWNED_SECRETS = 20;

export class ObjectReview {
  /** The values that the API server provably cannot read, and the first of them. */
  unreadable: { count: number; readonly key: Buffer; readonly reason: string; readonly isEncrypted: boolean } | undefined;
  /** The number of encrypted values that could not be tested. */
  untested = 0;
  /** The first Secrets that have owners. */
  readonly owned: { readonly key: Buffer; readonly owners: readonly Owner[] }[] = [];
  /** The first Secret whose owners cannot be read. */
  opaqueSecret: Buffer | undefined;
  readonly #servers: readonly ServerKeys[];

  constructor(servers: readonly ServerKeys[]) {
    this.#servers = servers;
  }

  add(key: Buffer, value: Buffer): void {
    const readability = readabilityOf(this.#servers, key, value);
    const isEncrypted = isEncryptedAtRest(value);
    if (readability.kind === 'unreadable') {
      this.unreadable ??= { count: 0, key, reason: readability.reason, isEncrypted };
      this.unreadable.count += 1;
    }
    if (readability.kind === 'unknown' && isEncrypted) this.untested += 1;
    if (secretPlaceOf(key) === undefined || this.owned.length === MAX_OWNED_SECRETS) return;
    const owners = ownersOf(readability.kind === 'readable' ? readability.plain : value);
    if (owners === undefined && isEncrypted) this.opaqueSecret ??= key;
    if (owners !== undefined && owners.length > 0) this.owned.push({ key, owners });
  }
}

// Checks whether the API server could read the values that are put back. One that it cannot read breaks every list of its kind.

export type Readability =
  | { readonly kind: 'readable'; readonly plain: Buffer }
  | { readonly kind: 'unreadable'; readonly reason: string }
  /** The value needs KMS, no configuration is readable, or the API servers differ. */
  | { readonly kind: 'unknown' };

const UNKNOWN: Readability = { kind: 'unknown' };

export function readabilityOf(servers: readonly ServerKeys[], key: Buffer, value: Buffer): Readability {
  const [first = UNKNOWN, ...others] = servers.flatMap((server) => {
    const resource = locationOfKey(key, server.registry)?.kind;
    return resource === undefined ? [] : readabilityFor(server, resource, key, value);
  });
  return others.every(({ kind }) => kind === first.kind) ? first : UNKNOWN;
}

function readabilityFor({ source, configuration }: ServerKeys, resource: string, key: Buffer, value: Buffer): Readability {
  if (configuration === undefined) return UNKNOWN;
  const providers = providersFor(resource, configuration);
  if (isEncryptedAtRest(value)) {
    const { plain, fault } = decryptValue(providers, key, value);
    if (plain !== undefined) return { kind: 'readable', plain };
    return fault === 'kms' ? UNKNOWN : { kind: 'unreadable', reason: keyFaultText(fault, value, source) };
  }
  if (!isApiObject(value)) return UNKNOWN;
  if (providers.some(({ kind }) => kind === 'identity')) return { kind: 'readable', plain: value };
  return { kind: 'unreadable', reason: `the value is not encrypted, and ${source} has no identity provider for ${resource}` };
}
