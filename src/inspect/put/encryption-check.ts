/** Checks whether the API server could read the values that are put back. One that it cannot read breaks every list of its kind. */
import { providersFor } from '../../kubernetes/encryption/configuration.ts';
import { decryptValue, isApiObject } from '../../kubernetes/encryption/decrypt.ts';
import { locationOfKey } from '../../kubernetes/resources.ts';
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import type { ServerKeys } from '../encryption/configurations.ts';
import { keyFaultText } from '../encryption/keyring.ts';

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
