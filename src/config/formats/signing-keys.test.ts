import { createPublicKey, generateKeyPairSync } from 'node:crypto';
import { describe, expect, test } from 'vitest';
import {
  ECDSA_KEY,
  ENCRYPTED_OPENSSH_KEY,
  ENCRYPTED_PEM_KEY,
  OPENSSH_KEY,
  OPENSSH_PUBLIC,
  trustedSigner,
  PEM_KEY,
  PEM_PUBLIC,
  untrustedSigner,
  X25519_KEY,
} from '../../../test/support/backups/signing-keys.ts';
import { parsePrivateKey, parsePublicKeys } from './signing-keys.ts';

describe('a private key', () => {
  test('from ssh-keygen or openssl matches its public key', () => {
    expect(trustedSigner.publicKey).toBe(OPENSSH_PUBLIC);
    expect(createPublicKey(parsePrivateKey(PEM_KEY)).export({ type: 'spki', format: 'pem' })).toBe(PEM_PUBLIC);
  });

  test('may have lost its line breaks in an environment variable', () => {
    for (const text of [OPENSSH_KEY, PEM_KEY])
      for (const spelled of [text.replaceAll('\n', ' '), text.replaceAll('\n', '\\n'), text.replaceAll('\n', '\r\n'), `note\n${text}`])
        expect(parsePrivateKey(spelled).equals(parsePrivateKey(text))).toBe(true);
  });

  test.each([
    ['with a passphrase', ENCRYPTED_OPENSSH_KEY, 'without a passphrase'],
    ['in encrypted PEM', ENCRYPTED_PEM_KEY, 'without a passphrase'],
    ['of a different type from ssh-keygen', ECDSA_KEY, 'not ecdsa-sha2-nistp256'],
    ['for key exchange', X25519_KEY, 'not x25519'],
    [
      'of type RSA',
      generateKeyPairSync('rsa', { modulusLength: 1024 }).privateKey.export({ type: 'pkcs1', format: 'pem' }).toString(),
      'not RSA',
    ],
    ['that is truncated', OPENSSH_KEY.replace(/\n.{70}\n/, '\n').replace('-----\n', '-----\nb3BlbnNzaC1rZXktdjEA\n'), 'complete'],
    ['that is public', OPENSSH_PUBLIC, 'not the public one'],
    ['that is public, in PEM', PEM_PUBLIC, 'not the public one'],
    ['that is not a key', 'hunter2', 'ssh-keygen -t ed25519'],
  ])('%s is refused with the cause, and not shown', (_, text, cause) => {
    const secret = text.split('\n')[1] ?? text;
    expect(() => parsePrivateKey(text)).toThrow(cause);
    expect(() => parsePrivateKey(text)).not.toThrow(secret);
  });
});

describe('public keys', () => {
  test('come from the files of ssh-keygen, ssh and openssl', () => {
    const file = `# backups\n${OPENSSH_PUBLIC} backups\n\n${PEM_PUBLIC}backup@host ${OPENSSH_PUBLIC}\r\n`;
    expect(new Set(parsePublicKeys(file))).toEqual(new Set([trustedSigner.publicKey, untrustedSigner.publicKey]));
  });

  test.each([
    ['a private key', OPENSSH_KEY, 'not a private one'],
    ['a different key type', 'ssh-rsa AAAAB3NzaC1yc2E= x', 'not ssh-rsa'],
    ['a key with a typo', OPENSSH_PUBLIC.replace('NTE5', 'NTE4'), 'typos'],
    ['a truncated key', OPENSSH_PUBLIC.slice(0, -3), 'typos'],
    ['a key with options that would be ignored', `x valid-before="20260101" ${OPENSSH_PUBLIC}`, 'lines such as'],
    ['nothing', '# no key\n', 'lines such as'],
  ])('cannot be %s', (_, text, cause) => {
    expect(() => parsePublicKeys(text)).toThrow(cause);
  });
});
