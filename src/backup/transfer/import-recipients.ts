/** Keeps an encrypted snapshot encrypted when it is imported without recipients. */
import { isAge, MAX_HEADER_LENGTH } from '../../archive/age/age.ts';
import { withFile } from '../../archive/file-access.ts';
import { deriveRecipients, findIdentitiesOfHeader } from '../../catalog/encryption-gate.ts';

/**
 * Returns the recipients of the identities that decrypt the file, so that no other identity gains access. An age header
 * does not name its recipients. The result is empty for a file that is not encrypted.
 */
export async function findRecipientsOfFile(path: string, identities: readonly string[] = []): Promise<string[]> {
  const start = await withFile(path, (file) => file.read(0, Math.min(MAX_HEADER_LENGTH, file.size)));
  if (!isAge(start)) return [];
  return deriveRecipients(await findIdentitiesOfHeader(start, identities));
}
