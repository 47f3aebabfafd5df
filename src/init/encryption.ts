/** Sets up the age keys. */
import { readFile } from 'node:fs/promises';
import { createHeader, openHeader, parseIdentities } from '../archive/age/age.ts';
import { credentialStorePath } from '../config/load/secret.ts';
import { usageError } from '../errors.ts';
import type { Draft } from './draft.ts';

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
