/** Compares the key of this host with the encrypted backups that the stores already have. */
import { parseIdentities } from '../archive/age/age.ts';
import { probeReadability } from '../backup/identity-check.ts';
import { loadCatalog } from '../catalog/load.ts';
import { isEncrypted } from '../catalog/safeguards.ts';
import type { Backup } from '../catalog/types.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import type { JobContext } from '../context.ts';
import { refused } from '../errors.ts';
import type { Store } from '../store/types.ts';
import { clusterText } from '../util/names.ts';
import type { Draft } from './draft.ts';
import { IDENTITY, type IdentitySource } from './encryption.ts';
import { findInExistingStores } from './stores.ts';

/**
 * A kept or given identity that differs only gets a warning, because it may be a rotation.
 * @returns that warning
 * @throws WardenError `refused` if this host would add backups with a generated key, or none, to encrypted ones
 */
export async function checkExistingKey(draft: Draft, source: IdentitySource | undefined, given: JobContext): Promise<string | undefined> {
  const { cluster } = draft;
  const identity = source === 'kept' ? given.config.clusters[cluster]!.encryption.identity?.read() : undefined;
  const found = await findInExistingStores(given, async (stores, context) => {
    if (source === 'elsewhere') return undefined;
    const newest = (await loadCatalog(stores, cluster, context)).backups.findLast(isEncrypted);
    if (newest === undefined) return undefined;
    const hasOtherKey = identity === undefined || (await needsOtherKey(newest, stores, identity, context.signal));
    return hasOtherKey ? newest : undefined;
  });
  if (found === undefined) return undefined;
  const path = credentialStorePath(draft.credential(IDENTITY));
  if (source === 'kept')
    return `the age identity of this host cannot decrypt ${found.id}, the newest encrypted backup of ${clusterText(cluster)}. Keep the identity of that backup too. Unless you are rotating the key, give all hosts the same one (docs/guides/install.md#several-hosts)`;
  throw refused(
    `the store has encrypted backups of ${clusterText(cluster)}, such as ${found.id}, and new ones need the same key`,
    `add --identity-file with ${path} of the host that took them. For another cluster, add --cluster NAME`,
  );
}

/** A copy that cannot be read, such as an archived or damaged one, says nothing about its key. */
async function needsOtherKey(backup: Backup, stores: readonly Store[], identity: string, signal: AbortSignal): Promise<boolean> {
  const identities = await parseIdentities(identity, credentialStorePath(IDENTITY));
  return (await probeReadability(backup, stores, identities, signal)) === 'other-key';
}
