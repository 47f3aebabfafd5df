/**
 * Finds out whether the identity of this host decrypts the backups. After half a key rotation it does not, although they
 * are intact. No manifest says so, because another host may have the key.
 */
import { createHeader, loadIdentities, openHeader } from '../archive/age/age.ts';
import { canDecryptObject } from '../archive/open.ts';
import { newestFor } from '../catalog/choice.ts';
import { sourcesOf } from '../catalog/copies.ts';
import { isEncrypted } from '../catalog/safeguards.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError, WardenError } from '../errors.ts';
import { dataKey } from '../format/object-keys.ts';
import { withStores } from '../store/stores.ts';
import type { Store } from '../store/types.ts';
import { clusterText } from '../util/names.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { succeeds } from '../util/waiting.ts';

type Encryption = Pick<ClusterConfig, 'encryption'>;

/** `unknown`: no copy could be read, as in an archive tier. */
export type Readability = 'readable' | 'other-key' | 'unknown';

const HEADER_TIMEOUT_MS = 15_000;

const REMEDY =
  'add the identity of a recipient to this identity, or its public key to encryption.recipients. If only other hosts should decrypt, remove the identity from this host';

/** Whether this host is expected to decrypt the backups of the cluster. A borrowed identity is meant for other stores. */
export function hasOwnIdentity({ encryption }: Encryption): boolean {
  return encryption.identity !== undefined && encryption.identityOrigin !== 'borrowed';
}

/** @returns why the identity cannot decrypt the backups that this configuration takes, or undefined if it can or there is none */
export async function findRecipientMismatch(cluster: Encryption): Promise<string | undefined> {
  const { recipients, identity } = cluster.encryption;
  if (!hasOwnIdentity(cluster) || recipients.length === 0) return undefined;
  const { header } = await createHeader(recipients);
  const decrypt = async (): Promise<unknown> => openHeader(header, (await loadIdentities(cluster))!);
  if (await succeeds(decrypt())) return undefined;
  return `the age identity (${identity!.origin}) belongs to none of the recipients, so this host cannot decrypt new backups`;
}

/** @throws WardenError `config-invalid` */
export async function requireMatchingIdentities({ clusters }: Config): Promise<void> {
  for (const cluster of Object.values(clusters)) {
    const mismatch = await findRecipientMismatch(cluster);
    if (mismatch !== undefined) throw new WardenError('config-invalid', `${clusterText(cluster.name)}: ${mismatch}`, { hint: REMEDY });
  }
}

/** Returns the warning for a backup that this configuration has just taken. */
export async function findIdentityWarnings(
  cluster: Encryption,
): Promise<{ readonly code: 'identity-mismatch'; readonly message: string }[]> {
  const mismatch = await findRecipientMismatch(cluster);
  return mismatch === undefined ? [] : [{ code: 'identity-mismatch', message: `${mismatch}: ${REMEDY}` }];
}

/** Returns the finding if this host cannot decrypt the newest backup. If no copy can be read, the configuration decides. */
export async function reviewIdentity(
  { backups }: Catalog,
  cluster: ClusterConfig,
  { config, logger, signal }: Pick<JobContext, 'config' | 'logger' | 'signal'>,
): Promise<{ readonly code: 'identity-mismatch'; readonly message: string }[]> {
  const newest = newestFor('intact', backups);
  const isWatched = !Object.hasOwn(config.clusters, cluster.name);
  if (isWatched || !hasOwnIdentity(cluster) || newest === undefined || !isEncrypted(newest)) return [];
  const readability = await withStores(config, sourcesOf(newest), logger, async (stores) =>
    probeReadability(newest, stores, (await loadIdentities(cluster))!, signal),
  ).catch((error: unknown): Readability => {
    signal.throwIfAborted();
    logger.debug({ error: asError(error) }, 'cannot test the age identity on the newest backup');
    return 'unknown';
  });
  if (readability === 'unknown') return findIdentityWarnings(cluster);
  if (readability === 'readable') return [];
  const message = `the age identity (${cluster.encryption.identity!.origin}) cannot decrypt the newest backup ${newest.id}: ${REMEDY}`;
  return [{ code: 'identity-mismatch', message }];
}

/** A manifest does not name the recipients, so this reads the header of one copy. */
export async function probeReadability(
  backup: Backup,
  stores: readonly Store[],
  identities: readonly string[],
  signal: AbortSignal,
): Promise<Readability> {
  if (!isEncrypted(backup)) return 'readable';
  const key = dataKey(backup.cluster, backup.id, 'age');
  const sources = sourcesOf(backup);
  for (const store of stores.filter(({ name }) => sources.includes(name))) {
    try {
      const decrypts = await raceTimeout(HEADER_TIMEOUT_MS, signal, (limited) =>
        canDecryptObject(store, key, backup.manifest.stored.bytes, { signal: limited, identities }),
      );
      return decrypts ? 'readable' : 'other-key';
    } catch {
      // Another copy may be readable. Verification reports the fault of this one.
      signal.throwIfAborted();
    }
  }
  return 'unknown';
}
