/** Collects what can go wrong with the Kubernetes objects of a put. It keeps no decrypted value. */
import { isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import type { ServerKeys } from '../encryption/configurations.ts';
import { type Owner, ownersOf, secretPlaceOf } from '../objects/owners.ts';
import { readabilityOf } from './encryption-check.ts';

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
