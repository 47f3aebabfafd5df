/**
 * The header of an age file (age-encryption.org/v1, C2SP age.md), which determines who can decrypt it. The age-encryption
 * package creates and decrypts headers. It processes payloads at only 100 MB/s; age-payload.ts uses node:crypto and is five
 * times as fast.
 */
import { hkdfSync, randomBytes } from 'node:crypto';
import type { ClusterConfig } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { isImageInPod, secretKeyHint } from '../../util/container.ts';

export const AGE_MAGIC = 'age-encryption.org/v1\n';

/** The payload key is derived from the file key and a random nonce, which follows the header. */
export const PAYLOAD_NONCE_LENGTH = 16;

/** A header takes about 200 bytes per recipient, or 1.7 KiB for post-quantum recipients. */
export const MAX_HEADER_LENGTH = 256 * 2 ** 10;

/**
 * Decrypts one age file. Keep it in memory only: never write it to a log, a manifest or a message.
 */
export interface AgeKey {
  readonly payloadKey: Buffer;
  /** Authenticates the header. */
  readonly macKey: Buffer;
  /** The length of the header and nonce, which precede the first payload chunk. */
  readonly headerLength: number;
}

/**
 * Parses an identity file of age-keygen: one identity per line, with empty lines and `#` comments.
 * @param origin names the file in errors, which never show an identity
 * @throws WardenError `key-missing`
 */
export async function parseIdentities(text: string, origin: string): Promise<string[]> {
  const { Decrypter } = await import('age-encryption');
  const identities: string[] = [];
  for (const [index, raw] of text.split('\n').entries()) {
    const line = raw.trim();
    if (line === '' || line.startsWith('#')) continue;
    try {
      new Decrypter().addIdentity(line);
    } catch {
      throw new WardenError('key-missing', `line ${index + 1} of ${origin} is not an age identity`, {
        hint: 'an identity is a line that starts with AGE-SECRET-KEY-1; SSH keys and encrypted identity files are not supported',
      });
    }
    identities.push(line);
  }
  if (identities.length === 0)
    throw new WardenError('key-missing', `${origin} contains no age identity`, { hint: 'create one with `age-keygen -o FILE`' });
  return identities;
}

/** The type of the stanza that holds the checksum of a self-checking archive. Readers ignore stanzas of unknown types. */
export const CHECKSUM_STANZA = 'etcd-warden-sha256';
const CHECKSUM_LENGTH = 32;

/**
 * @param reservesChecksum ends the header with a stanza that src/archive/self-checking.ts fills in
 * @throws WardenError `config-invalid` for the first string that is not a recipient (`age1...`)
 */
export async function createHeader(
  recipients: readonly string[],
  reservesChecksum = false,
): Promise<{ readonly header: Buffer; readonly key: AgeKey }> {
  const { Encrypter, Stanza } = await import('age-encryption');
  const encrypter = new Encrypter();
  for (const [index, recipient] of recipients.entries()) {
    try {
      encrypter.addRecipient(recipient);
    } catch {
      // The value may be a secret key, so the error includes neither the value nor the package's error, which can quote it.
      throw new WardenError('config-invalid', `entry ${index + 1} of the recipient list is not an age recipient`, {
        hint: /AGE-SECRET-KEY/i.test(recipient)
          ? 'this is a secret key: `age-keygen -y` prints its recipient'
          : 'a recipient is the public key that age-keygen prints, starting with age1',
      });
    }
  }
  let fileKey: Buffer | undefined;
  encrypter.addRecipient({
    wrapFileKey(key) {
      fileKey = Buffer.from(key);
      // This recipient wraps nothing; it only reads the key.
      return reservesChecksum ? [new Stanza([CHECKSUM_STANZA], new Uint8Array(CHECKSUM_LENGTH))] : [];
    },
  });
  const empty = Buffer.from(await encrypter.encrypt(new Uint8Array(0)));
  const text = empty.subarray(0, headerEnd(empty));
  // Use a fresh nonce: the package has already used its own for an empty payload with the same file key.
  const nonce = randomBytes(PAYLOAD_NONCE_LENGTH);
  const header = Buffer.concat([text, nonce]);
  return { header, key: deriveKeys(fileKey!, nonce, header.length) };
}

export function missingIdentityHint(): string {
  if (isImageInPod())
    return `${secretKeyHint('age-identity')}, with the AGE-SECRET-KEY-1 line of a recipient. To keep it outside the cluster, pipe that line into \`kubectl exec -i\`, and add --identity-file /dev/stdin`;
  return 'add --identity-file with a file that has the AGE-SECRET-KEY-1 line of a recipient, or set encryption.identityFile of the cluster. init keeps its identity in /etc/credstore/etcd-warden.age-identity, which only root can read';
}

/**
 * Decrypts a header with the first matching identity.
 * @param start the first {@link MAX_HEADER_LENGTH} bytes of the file, or the entire file if it is shorter
 * @throws WardenError `key-missing` when no identity is given or none matches, `verification-failed` when the header is
 *   damaged
 */
export async function openHeader(start: Buffer, identities: readonly string[]): Promise<AgeKey> {
  if (identities.length === 0) {
    throw new WardenError('key-missing', 'the object is encrypted with age, and no identity is configured', {
      hint: missingIdentityHint(),
    });
  }
  const end = headerEnd(start);
  if (end === undefined || start.length < end + PAYLOAD_NONCE_LENGTH) throw headerDamaged('it is truncated');
  const { Decrypter } = await import('age-encryption');
  const decrypter = new Decrypter();
  for (const identity of identities) decrypter.addIdentity(identity);
  let fileKey: Uint8Array;
  try {
    fileKey = await decrypter.decryptHeader(start.subarray(0, end));
  } catch (error) {
    if (asError(error).message.startsWith('no identity matched')) {
      throw new WardenError('key-missing', `none of the configured age identities (${identities.length}) can decrypt the object`, {
        hint: 'the object was encrypted for different recipients, perhaps before a key rotation: add the old identities to the identity file',
        cause: error,
      });
    }
    throw headerDamaged(asError(error).message, error);
  }
  return deriveKeys(fileKey, start.subarray(end, end + PAYLOAD_NONCE_LENGTH), end + PAYLOAD_NONCE_LENGTH);
}

export function isAge(start: Buffer): boolean {
  return start.toString('latin1', 0, AGE_MAGIC.length) === AGE_MAGIC;
}

/** The header ends after the line that starts with `---` and carries the MAC. */
export function headerEnd(start: Buffer): number | undefined {
  const footer = start.indexOf('\n--- ');
  const end = footer === -1 ? -1 : start.indexOf('\n', footer + 1);
  return end === -1 ? undefined : end + 1;
}

/** age.md, "Payload" and "Header MAC": both keys are an HKDF-SHA-256 of the file key. */
function deriveKeys(fileKey: Uint8Array, nonce: Buffer, headerLength: number): AgeKey {
  return {
    payloadKey: Buffer.from(hkdfSync('sha256', fileKey, nonce, 'payload', 32)),
    macKey: Buffer.from(hkdfSync('sha256', fileKey, '', 'header', 32)),
    headerLength,
  };
}

function headerDamaged(reason: string, cause?: unknown): WardenError {
  return new WardenError('verification-failed', `the age header is damaged: ${reason}`, { cause });
}

/** Returns the age identities configured for a cluster, or undefined if it has only recipients. */
export async function loadIdentities(cluster: Pick<ClusterConfig, 'encryption'> | undefined): Promise<readonly string[] | undefined> {
  const secret = cluster?.encryption.identity;
  return secret === undefined ? undefined : parseIdentities(secret.read(), secret.origin);
}
