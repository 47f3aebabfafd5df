/** Keeps an encrypted snapshot encrypted when it is imported without recipients. */
import { isAge, MAX_HEADER_LENGTH, openHeader } from '../../archive/age/age.ts';
import { withFile } from '../../archive/file-access.ts';
import { succeeds } from '../../util/waiting.ts';

/**
 * Returns the recipients of the identities that decrypt the file, so that no other identity gains access. An age header
 * does not name its recipients. The result is empty for a file that is not encrypted.
 */
export async function findRecipientsOfFile(path: string, identities: readonly string[] = []): Promise<string[]> {
  const start = await withFile(path, (file) => file.read(0, Math.min(MAX_HEADER_LENGTH, file.size)));
  if (!isAge(start)) return [];
  const { identityToRecipient } = await import('age-encryption');
  const recipients: string[] = [];
  for (const identity of new Set(identities)) {
    const decrypts = await succeeds(openHeader(start, [identity]));
    if (decrypts) recipients.push(await identityToRecipient(identity));
  }
  return recipients;
}
