/** Sets up the age keys, and compares them with the encrypted backups that the stores already have. */
import { readFile } from 'node:fs/promises';
import { createHeader, openHeader, parseIdentities } from '../archive/age/age.ts';
import { probeReadability } from '../backup/identity-check.ts';
import { loadCatalog } from '../catalog/load.ts';
import { isEncrypted } from '../catalog/safeguards.ts';
import type { Backup } from '../catalog/types.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import type { JobContext } from '../context.ts';
import { refused, usageError } from '../errors.ts';
import type { Store } from '../store/types.ts';
import { clusterText } from '../util/names.ts';
import type { Draft } from './draft.ts';
import { findInExistingStores } from './stores.ts';

export const IDENTITY = 'age-identity';

/** `generated` and `kept`: this host has the identity. `elsewhere`: it has only recipients. */
export type IdentitySource = 'generated' | 'kept' | 'elsewhere';

/**
 * Uses the given keys, else the identity of an earlier run, else a new one. The identity stays on this host, because
 * drills need it and the host has the unencrypted data anyway.
 * @throws WardenError `usage` if the identity belongs to none of the recipients
 */
export async function addEncryption(draft: Draft, recipients: readonly string[]): Promise<IdentitySource> {
  const { generateIdentity, identityToRecipient } = await import('age-encryption');
  const path = credentialStorePath(draft.credential(IDENTITY));
  const given = draft.secrets.get(draft.credential(IDENTITY));
  if (given === undefined && recipients.length > 0) return 'elsewhere';
  const kept = given ?? (await readFile(path, 'utf8').catch(() => undefined));
  const text = kept ?? `${await generateIdentity()}\n`;
  const identities = await parseIdentities(text, given === undefined ? path : '--identity-file');
  draft.setSecret(draft.option('encryption.identity'), IDENTITY, text);
  if (recipients.length === 0) draft.set(draft.option('encryption.recipients'), await Promise.all(identities.map(identityToRecipient)));
  else
    await openHeader((await createHeader(recipients)).header, identities).catch(() => {
      throw usageError('the identity belongs to none of the --recipients', 'omit --recipients: init derives them from the identity');
    });
  return kept === undefined ? 'generated' : 'kept';
}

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
