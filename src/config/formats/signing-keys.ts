/** Parses ed25519 signing keys in the formats of openssl and ssh-keygen. */
import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto';
import { ED25519, publicKeyLine, RAW_KEY_LENGTH, rawPublicKey, SshFields } from '../../util/ssh-fields.ts';
import { orUndefined } from '../../util/values.ts';

/** The message says what was expected instead. It never contains any part of a private key. */
export class UnusableKey extends Error {}

const KEYGEN_HINT = 'generate one with `ssh-keygen -t ed25519 -N "" -f signing-key`';
const EXPECTED = `an ed25519 private key in PEM format; ${KEYGEN_HINT}`;
const ENCRYPTED =
  'a private key without a passphrase, because the daemon cannot prompt for one (`ssh-keygen -p -N "" -f COPY` removes it from a copy)';

/** The DER encoding of an ed25519 private key up to its 32 key bytes (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');
const OPENSSH_MAGIC = Buffer.from('openssh-key-v1\0');

/** Whether an item of `signing.trusted` is a key, and not the name of a file. */
export function isKeyText(item: string): boolean {
  return /^-----BEGIN|(?:^|\s)(?:sk-)?(?:ssh|ecdsa)-\S+\s/.test(item);
}

/** @throws UnusableKey */
export function parsePrivateKey(text: string): KeyObject {
  const [, label, body = ''] = /-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----/s.exec(text) ?? [];
  if (label === undefined) {
    const isPublic = /^\s*ssh-/.test(text);
    throw new UnusableKey(isPublic ? 'the private key, not the public one (the file without .pub)' : EXPECTED);
  }
  if (label.endsWith('PUBLIC KEY')) throw new UnusableKey('the private key, not the public one');
  if (label === 'ENCRYPTED PRIVATE KEY' || body.includes('ENCRYPTED')) throw new UnusableKey(ENCRYPTED);
  // Environment variables and YAML can turn line breaks into spaces or `\n`.
  const der = Buffer.from(body.replaceAll(/\\[rn]|\s/g, ''), 'base64');
  if (label === 'OPENSSH PRIVATE KEY') return keyFromSeed(parseOpenssh(der));
  if (label !== 'PRIVATE KEY') throw new UnusableKey(`an ed25519 key, not ${label.replace(' PRIVATE KEY', '')}; ${KEYGEN_HINT}`);
  // OpenSSL errors give no cause that would help a user, so they are dropped.
  const key = orUndefined(() => createPrivateKey({ key: der, format: 'der', type: 'pkcs8' }));
  if (key === undefined) throw new UnusableKey(`a complete private key; ${KEYGEN_HINT}`);
  return requireEd25519(key);
}

function keyFromSeed(seed: Buffer): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, seed]), format: 'der', type: 'pkcs8' });
}

/**
 * Parses the format of OpenSSH's PROTOCOL.key, which node:crypto does not support.
 * @returns the seed of the key
 */
function parseOpenssh(bytes: Buffer): Buffer {
  const incomplete = `a complete private key; ${KEYGEN_HINT}`;
  if (!bytes.subarray(0, OPENSSH_MAGIC.length).equals(OPENSSH_MAGIC)) throw new UnusableKey(incomplete);
  const outer = new SshFields(bytes.subarray(OPENSSH_MAGIC.length));
  const [cipher, , , count] = [outer.string()?.toString(), outer.string(), outer.string(), outer.number()];
  if (cipher !== undefined && cipher !== 'none') throw new UnusableKey(ENCRYPTED);
  outer.string();
  // Two equal random numbers come first. They only serve to detect a wrong passphrase.
  const inner = new SshFields(outer.string()?.subarray(8) ?? Buffer.alloc(0));
  const [type, , secret] = [inner.string()?.toString(), inner.string(), inner.string()];
  if (type !== undefined && type !== ED25519) throw new UnusableKey(`an ed25519 key, not ${type}; ${KEYGEN_HINT}`);
  if (count !== 1 || secret?.length !== 2 * RAW_KEY_LENGTH) throw new UnusableKey(incomplete);
  return secret.subarray(0, RAW_KEY_LENGTH);
}

const PUBLIC = 'ed25519 public keys: lines such as `ssh-ed25519 AAAA…`, PEM, or files that contain them';

/**
 * All public keys in a text: PEM, or lines as in `id_ed25519.pub`, `authorized_keys` and `allowed_signers`.
 * @returns each as `ssh-ed25519 AAAA…`, without its comment
 * @throws UnusableKey
 */
export function parsePublicKeys(text: string): string[] {
  if (/PRIVATE KEY-----|^\s*AGE-SECRET-KEY/m.test(text)) throw new UnusableKey('public keys, not a private one');
  const keys: string[] = [];
  const lines = text.replaceAll(/-----BEGIN PUBLIC KEY-----(.*?)-----END PUBLIC KEY-----/gs, (_, body: string) => {
    const der = Buffer.from(body.replaceAll(/\\[rn]|\s/g, ''), 'base64');
    const key = orUndefined(() => createPublicKey({ key: der, format: 'der', type: 'spki' }));
    if (key === undefined) throw new UnusableKey('a complete public key in PEM format');
    keys.push(publicKeyLine(requireEd25519(key).export({ type: 'spki', format: 'der' }).subarray(-RAW_KEY_LENGTH)));
    return '\n';
  });
  for (const line of lines.split(/\r?\n|\\n/).map((each) => each.trim()))
    if (line !== '' && !line.startsWith('#')) keys.push(parseLine(line));
  if (keys.length === 0) throw new UnusableKey(PUBLIC);
  return keys;
}

function parseLine(line: string): string {
  // The name of a signer may come first. Options such as `valid-before` would be ignored, so they are refused.
  const [, before, body = ''] = /^(?:([^\s=]+)\s+)?ssh-ed25519\s+([A-Za-z0-9+/=]+)(?:\s.*)?$/.exec(line) ?? [];
  if (body === '' || before === 'cert-authority') {
    const other = /(?:^|\s)((?:sk-)?(?:ssh|ecdsa)-[a-z0-9@.-]+)\s/.exec(line)?.[1];
    throw new UnusableKey(other === undefined || other === 'ssh-ed25519' ? PUBLIC : `ed25519 keys, not ${other}`);
  }
  const raw = rawPublicKey(Buffer.from(body, 'base64'));
  if (raw === undefined) throw new UnusableKey('complete public keys without typos');
  return publicKeyLine(raw);
}

function requireEd25519(key: KeyObject): KeyObject {
  if (key.asymmetricKeyType === 'ed25519') return key;
  throw new UnusableKey(`an ed25519 key, not ${key.asymmetricKeyType ?? 'another kind'}; ${KEYGEN_HINT}`);
}
