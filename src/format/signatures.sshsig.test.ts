import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { FILE_SIGNATURE, OPENSSH_PUBLIC, trustedSigner, SIGNATURE } from '../../test/support/backups/signing-keys.ts';
import { signedBy } from './signatures.ts';

const digest = createHash('sha512').update('hello\n').digest();

test('a signature is byte-identical to that of ssh-keygen', () => {
  expect(trustedSigner.sign(digest)).toBe(SIGNATURE);
  expect(signedBy(SIGNATURE, digest)).toBe(OPENSSH_PUBLIC);
});

test('a signature is rejected if it is damaged, or is for a different namespace or message', () => {
  expect(signedBy(FILE_SIGNATURE, digest)).toBeUndefined();
  expect(signedBy(SIGNATURE, createHash('sha512').update('hallo\n').digest())).toBeUndefined();
  const bytes = Buffer.from(SIGNATURE, 'base64');
  for (let at = 0; at < bytes.length; at += 1) {
    const changed = Buffer.from(bytes);
    changed[at]! ^= 1;
    expect(signedBy(changed.toString('base64'), digest)).toBeUndefined();
    expect(signedBy(bytes.subarray(0, at).toString('base64'), digest)).toBeUndefined();
  }
  expect(signedBy(Buffer.concat([bytes, Buffer.alloc(4)]).toString('base64'), digest)).toBeUndefined();
});
