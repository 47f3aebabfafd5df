/**
 * Decrypts values as the API server does (k8s.io/apiserver, pkg/storage/value/encrypt). The plaintext never leaves the memory of this
 * process.
 */
import { createDecipheriv } from 'node:crypto';
import { xsalsa20poly1305 } from '@noble/ciphers/salsa.js';
import { orUndefined, startsWith, tryParseJson } from '../../util/values.ts';
import type { Provider } from './configuration.ts';

const [GCM_NONCE, GCM_TAG, CBC_IV, SECRETBOX_NONCE, SECRETBOX_TAG] = [12, 16, 16, 24, 16];
/** The protobuf magic prefix and the self-described CBOR tag. */
const OBJECT_PREFIXES = [Buffer.from('k8s\0'), Buffer.from([0xd9, 0xd9, 0xf7])];
const BRACE = 0x7b;
/** The API server stores JSON without white space. A brace alone would match random bytes once in 256 attempts. */
const STRICT_PREFIXES = [...OBJECT_PREFIXES, Buffer.from('{"')];

/** Whether the API server could have written this plaintext. */
export function isApiObject(plain: Buffer): boolean {
  return plain[0] === BRACE || OBJECT_PREFIXES.some((prefix) => startsWith(plain, prefix));
}

export function ciphertextPrefixOf(provider: Exclude<Provider, { kind: 'identity' }>): string {
  return `k8s:enc:${provider.kind}:${provider.kind === 'kms' ? provider.version : 'v1'}:${provider.name}:`;
}

/**
 * @param key the full etcd key, which aesgcm authenticates
 * @param sealed the value without the provider's prefix
 * @returns undefined unless the value is an API server object that was encrypted with this provider's key
 */
export function decrypt(provider: Extract<Provider, { key: Buffer }>, key: Buffer, sealed: Buffer): Buffer | undefined {
  const plain = orUndefined(() => OPEN[provider.kind](provider.key, sealed, key));
  if (plain === undefined) return undefined;
  // aescbc authenticates nothing, and a wrong key yields valid padding once in 256 attempts.
  const isGenuine = provider.kind === 'aescbc' ? STRICT_PREFIXES.some((prefix) => startsWith(plain, prefix)) : isApiObject(plain);
  return isGenuine ? plain : undefined;
}

/** `kms`: only the plugin has the key. `missing`: no key has the name in the value. `wrong`: no key with that name decrypts it. */
export type DecryptFault = 'kms' | 'missing' | 'wrong';

export type Decrypted =
  | { readonly plain: Buffer; readonly fault?: undefined }
  | { readonly plain?: undefined; readonly fault: DecryptFault };

/** Tries each provider that an encrypted value names. */
export function decryptValue(providers: readonly Provider[], key: Buffer, value: Buffer): Decrypted {
  let fault: DecryptFault = 'missing';
  for (const provider of providers) {
    if (provider.kind === 'identity') continue;
    const prefix = Buffer.from(ciphertextPrefixOf(provider));
    if (!startsWith(value, prefix)) continue;
    if (provider.kind === 'kms') return { fault: 'kms' };
    const plain = decrypt(provider, key, value.subarray(prefix.length));
    // Among millions of values, a wrong aescbc key can yield the two bytes with which JSON starts.
    const isNoise = plain?.[0] === BRACE && tryParseJson(plain.toString()) === undefined;
    if (plain !== undefined && !isNoise) return { plain };
    fault = 'wrong';
  }
  return { fault };
}

const OPEN: Readonly<Record<'aesgcm' | 'aescbc' | 'secretbox', (secret: Buffer, sealed: Buffer, key: Buffer) => Buffer>> = {
  aesgcm(secret, sealed, key) {
    const end = sealed.length - GCM_TAG;
    const cipher = createDecipheriv(`aes-${(secret.length * 8) as 128 | 192 | 256}-gcm`, secret, sealed.subarray(0, GCM_NONCE), {
      authTagLength: GCM_TAG,
    });
    cipher.setAAD(key).setAuthTag(sealed.subarray(end));
    return Buffer.concat([cipher.update(sealed.subarray(GCM_NONCE, end)), cipher.final()]);
  },
  aescbc(secret, sealed) {
    const cipher = createDecipheriv(`aes-${secret.length * 8}-cbc`, secret, sealed.subarray(0, CBC_IV));
    return Buffer.concat([cipher.update(sealed.subarray(CBC_IV)), cipher.final()]);
  },
  secretbox(secret, sealed) {
    if (sealed.length < SECRETBOX_NONCE + SECRETBOX_TAG) throw new Error('too short');
    return Buffer.from(xsalsa20poly1305(secret, sealed.subarray(0, SECRETBOX_NONCE)).decrypt(sealed.subarray(SECRETBOX_NONCE)));
  },
};
