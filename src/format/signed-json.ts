/**
 * Signs stored JSON. The signature covers the object's bytes without the one line that holds the
 * signature, so `grep -v` and `ssh-keygen -Y verify` can check it (docs/reference/formats.md).
 */
import { createHash } from 'node:crypto';
import { signedBy, type Signer } from './sshsig.ts';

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
