/**
 * Signs stored JSON in the format of `ssh-keygen -Y sign`. The signature covers the object's bytes without the one line that
 * holds the signature, so `grep -v` and `ssh-keygen -Y verify` can check it (docs/reference/formats.md).
 */
import { createHash, createPublicKey, type KeyObject, sign, verify } from 'node:crypto';
import { ED25519, publicKeyLine, RAW_KEY_LENGTH, SPKI_PREFIX, sshNumber, sshStrings } from '../util/ssh-fields.ts';

/** Only this exact line may be excluded. Anything else on the line would be unsigned content. */
const SIGNATURE_LINE = /^ {2}"signature": "([A-Za-z0-9+/=]+)",?\n/m;

/** The placeholder has the length of a signature, so signing does not change the size of the object. */
const PLACEHOLDER = 'A'.repeat(244);

/** @param encode serializes the object with this signature */
export function signJson(encode: (signature: string) => Buffer, signer: Signer): Buffer {
  // Latin-1 preserves every byte.
  const draft = encode(PLACEHOLDER).toString('latin1');
  return Buffer.from(draft.replace(`"${PLACEHOLDER}"`, `"${signer.sign(digestOf(draft))}"`), 'latin1');
}

/** @returns the public key that signed the object; undefined if it has no valid signature */
export function signerOfJson(bytes: Buffer): string | undefined {
  const text = bytes.toString('latin1');
  const signature = SIGNATURE_LINE.exec(text)?.[1];
  return signature === undefined ? undefined : signedBy(signature, digestOf(text));
}

function digestOf(text: string): Buffer {
  return createHash('sha512').update(text.replace(SIGNATURE_LINE, ''), 'latin1').digest();
}

// Signatures in the format of `ssh-keygen -Y sign` (OpenSSH's PROTOCOL.sshsig), always with ed25519 and
// SHA-512. The base64 text without its armor fits on one line of JSON.

/** Distinguishes these signatures from signatures that the same key makes for other purposes. */
export const NAMESPACE = 'etcd-warden';

const HASH = 'sha512';
const MAGIC = Buffer.from('SSHSIG');
const VERSION = 1;
const VALUE_LENGTH = 64;
/** The offset of the raw public key, after the magic, the version, and the lengths of the key and its type. */
const RAW_KEY_OFFSET = MAGIC.length + 3 * 4 + ED25519.length + 4;

export interface Signer {
  /** The public key in the form `ssh-ed25519 AAAA…`. */
  readonly publicKey: string;
  /** @param digest SHA-512 of the message */
  sign(digest: Buffer): string;
}

/** @param key a private ed25519 key */
export function createSigner(key: KeyObject): Signer {
  const raw = createPublicKey(key).export({ type: 'spki', format: 'der' }).subarray(-RAW_KEY_LENGTH);
  return {
    publicKey: publicKeyLine(raw),
    sign: (digest) => encode(raw, sign(null, signedBytes(digest), key)).toString('base64'),
  };
}

/** Returns the public key that a signature names, without verifying it. */
export function namedSignerOf(signature: string): string {
  return publicKeyLine(Buffer.from(signature, 'base64').subarray(RAW_KEY_OFFSET, RAW_KEY_OFFSET + RAW_KEY_LENGTH));
}

let last: { readonly line: string; readonly key: KeyObject } | undefined;

/**
 * @param digest SHA-512 of the message
 * @returns the public key that made the signature; undefined if the signature does not match or is malformed
 */
export function signedBy(signature: string, digest: Buffer): string | undefined {
  const bytes = Buffer.from(signature, 'base64');
  const raw = bytes.subarray(RAW_KEY_OFFSET, RAW_KEY_OFFSET + RAW_KEY_LENGTH);
  const value = bytes.subarray(-VALUE_LENGTH);
  // All other bytes are the same in every signature of this kind.
  if (raw.length !== RAW_KEY_LENGTH || !encode(raw, value).equals(bytes)) return undefined;
  const line = publicKeyLine(raw);
  // The last key is cached, because a store has thousands of signatures by the same key.
  if (last?.line !== line) last = { line, key: createPublicKey({ key: Buffer.concat([SPKI_PREFIX, raw]), format: 'der', type: 'spki' }) };
  return verify(null, signedBytes(digest), last.key, value) ? line : undefined;
}

function encode(raw: Buffer, value: Buffer): Buffer {
  const parts = [sshStrings(ED25519, raw), NAMESPACE, '', HASH, sshStrings(ED25519, value)];
  return Buffer.concat([MAGIC, sshNumber(VERSION), sshStrings(...parts)]);
}

function signedBytes(digest: Buffer): Buffer {
  return Buffer.concat([MAGIC, sshStrings(NAMESPACE, '', HASH, digest)]);
}
