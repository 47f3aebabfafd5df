import { describe, expect, test } from 'vitest';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { trustedSigner } from '../../test/support/backups/signing-keys.ts';
import { decodeManifest, encodeManifest, MANIFEST_MAX_BYTES } from './manifest.ts';
import { signerOfJson } from './signatures.ts';

const manifest = sampleManifest({ label: 'before the upgrade – größer', suspect: 'x' });
const signed = encodeManifest(manifest, trustedSigner);

describe('a signed manifest', () => {
  test('is the manifest with one more line', () => {
    expect(signerOfJson(signed)).toBe(trustedSigner.publicKey);
    expect(decodeManifest(signed)).toMatchObject({ kind: 'manifest', manifest });
    const lines = signed.toString().split('\n');
    expect(lines.filter((line) => line.startsWith('  "signature": "'))).toHaveLength(1);
    expect(signerOfJson(encodeManifest(manifest))).toBeUndefined();
  });

  test('stays signed when it is decoded and encoded again', () => {
    const read = decodeManifest(signed);
    if (read.kind !== 'manifest') throw new Error('unreadable');
    expect(encodeManifest(read.manifest)).toEqual(signed);
  });

  test('has space for its signature, however long its warnings are', () => {
    const warnings = Array.from({ length: 16 }, (_, index) => ({ code: `code-${index}`, message: 'ü'.repeat(390) }));
    const long = encodeManifest({ ...manifest, warnings }, trustedSigner);
    expect(long.length).toBeLessThanOrEqual(MANIFEST_MAX_BYTES);
    expect(signerOfJson(long)).toBe(trustedSigner.publicKey);
  });

  test('is invalidated by any change, including a change to the signature line', () => {
    const text = signed.toString();
    const edits: [string | RegExp, string][] = [
      ['"cluster": "prod"', '"cluster": "test"'],
      [manifest.id, sampleManifest({ time: '2026-11-23T10:00:00.123Z' }).id],
      [manifest.plain.sha256, 'f'.repeat(64)],
      [manifest.stored.sha256, 'f'.repeat(64)],
      ['  "suspect": "x",\n', ''],
      [/("signature": "[^"]*")\n/, '$1, "lineage": "zyxwvtsrqpnmkjhg"\n'],
      [/( {2}"signature": "[^"]*")\n/, '$1,\n$1\n'],
    ];
    for (const [from, to] of edits) {
      const changed = text.replace(from, to);
      expect(changed).not.toBe(text);
      expect(signerOfJson(Buffer.from(changed)), String(from)).toBeUndefined();
    }
  });
});
