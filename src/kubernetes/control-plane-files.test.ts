import { generateKeyPairSync, sign, type KeyObject } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import { isSignedBy, publicKeysIn, sharesCa } from './control-plane-files.ts';

const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
const other = generateKeyPairSync('rsa', { modulusLength: 2048 });
const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' });

function token(alg: string, key: KeyObject): string {
  const parts = [{ alg, kid: 'x' }, { sub: 'system:serviceaccount:default:default' }].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  );
  const signature = sign('sha256', Buffer.from(parts.join('.')), { key, dsaEncoding: 'ieee-p1363' });
  return [...parts, signature.toString('base64url')].join('.');
}

describe('service account tokens', () => {
  test('match the private or public key that signed them', () => {
    const files = [
      rsa.privateKey.export({ type: 'pkcs1', format: 'pem' }),
      rsa.publicKey.export({ type: 'spki', format: 'pem' }),
      `${String(other.publicKey.export({ type: 'spki', format: 'pem' }))}${String(rsa.publicKey.export({ type: 'spki', format: 'pem' }))}`,
    ];
    for (const file of files) expect(isSignedBy(token('RS256', rsa.privateKey), publicKeysIn(String(file)))).toBe(true);
    expect(isSignedBy(token('ES256', ec.privateKey), [rsa.publicKey, ec.publicKey])).toBe(true);
  });

  test('do not match other keys', () => {
    expect(isSignedBy(token('RS256', other.privateKey), [rsa.publicKey])).toBe(false);
    expect(isSignedBy(token('ES256', ec.privateKey), [rsa.publicKey])).toBe(false);
  });

  test.each(['', 'x.y.z', 'bm90IGpzb24.e30.AAAA'])('prove nothing if they are malformed: %j', (text) => {
    expect(isSignedBy(text, [rsa.publicKey])).toBeUndefined();
  });
});

test('files without a certificate are not compared', () => {
  expect(sharesCa('', '')).toBeUndefined();
  expect(publicKeysIn('-----BEGIN PUBLIC KEY-----\nAAAA\n-----END PUBLIC KEY-----')).toEqual([]);
});
