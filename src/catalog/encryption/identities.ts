/** Finds the identities that fit the backups of a cluster. An age header does not name its recipients, so each is tried. */
import { MAX_HEADER_LENGTH, openHeader } from '../../archive/age/age.ts';
import { loadIdentities } from '../../archive/age/identity.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { dataKey } from '../../format/object-keys.ts';
import type { Store } from '../../store/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { succeeds } from '../../util/waiting.ts';
import { sourcesOf } from '../copies.ts';
import { SLOW_STORE_TIMEOUT_MS } from '../load.ts';
import { isEncrypted } from '../safeguards.ts';
import type { Backup, Catalog } from '../types.ts';

/** @param start the first bytes of an encrypted file */
export async function findIdentitiesOfHeader(start: Buffer, identities: readonly string[]): Promise<string[]> {
  const fitting: string[] = [];
  for (const identity of new Set(identities)) {
    const decrypts = await succeeds(openHeader(start, [identity]));
    if (decrypts) fitting.push(identity);
  }
  return fitting;
}

/** Returns the identities that decrypt the newest encrypted backup. Empty if there is none, or no copy of it can be read. */
export async function findIdentitiesOfNewest(
  { backups }: Pick<Catalog, 'backups'>,
  stores: readonly Store[],
  identities: readonly string[],
  signal: AbortSignal,
): Promise<string[]> {
  const newest = backups.findLast((backup) => isEncrypted(backup) && sourcesOf(backup).length > 0);
  if (newest === undefined || identities.length === 0) return [];
  for (const store of stores.filter(({ name }) => sourcesOf(newest).includes(name))) {
    const start = await readStart(newest, store, signal).catch(() => signal.throwIfAborted());
    const fitting = start === undefined ? [] : await findIdentitiesOfHeader(start, identities);
    if (fitting.length > 0) return fitting;
  }
  return [];
}

/** A borrowed identity that does not fit is no mistake of the operator, so the backups are verified as without a key. */
export async function loadIdentitiesToVerify(
  settings: Pick<ClusterConfig, 'encryption'> | undefined,
  catalog: Pick<Catalog, 'backups'>,
  stores: readonly Store[],
  signal: AbortSignal,
): Promise<readonly string[] | undefined> {
  const identities = await loadIdentities(settings);
  if (identities === undefined || settings?.encryption.identityOrigin !== 'borrowed') return identities;
  const fitting = await findIdentitiesOfNewest(catalog, stores, identities, signal);
  return fitting.length > 0 ? identities : undefined;
}

function readStart({ cluster, id, manifest }: Backup, store: Store, signal: AbortSignal): Promise<Buffer> {
  const range = { offset: 0, length: Math.min(MAX_HEADER_LENGTH, manifest.stored.bytes) };
  return store.get(dataKey(cluster, id, 'age'), { range, signal: abortAfter(SLOW_STORE_TIMEOUT_MS, signal) });
}

export async function deriveRecipients(identities: readonly string[]): Promise<string[]> {
  if (identities.length === 0) return [];
  const { identityToRecipient } = await import('age-encryption');
  return Promise.all([...new Set(identities)].map((identity) => identityToRecipient(identity)));
}
