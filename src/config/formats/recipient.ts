/**
 * Validates age public keys (recipients). They are bech32 (BIP 173) without its limit of 90 characters, as in C2SP's
 * age.md. Checking only the encoding avoids loading the cryptographic library at the start of every command.
 */
import { bech32 } from '@scure/base';
import { orUndefined } from '../../util/values.ts';

/** Key length by prefix: X25519, and the hybrid of ML-KEM-768 and X25519. */
const KEY_LENGTHS: ReadonlyMap<string, number> = new Map([
  ['age', 32],
  ['age1pq', 1216],
]);

export function isRecipient(text: string): boolean {
  // bech32 allows upper case, but age does not.
  if (text !== text.toLowerCase()) return false;
  const decoded = orUndefined(() => bech32.decodeToBytes(text, false));
  return decoded !== undefined && decoded.bytes.length === KEY_LENGTHS.get(decoded.prefix);
}
