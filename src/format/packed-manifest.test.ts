import { expect, test } from 'vitest';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { encodeManifest } from './manifest.ts';
import { packManifest, unpackManifest } from './packed-manifest.ts';

test('a packed manifest unpacks to the same bytes', () => {
  const bytes = encodeManifest(sampleManifest({ label: 'before the upgrade' }));
  expect(unpackManifest(packManifest(bytes)!).bytes).toEqual(bytes);
});

test('a string that is not a packed manifest is rejected with a clear error', () => {
  for (const text of ['eJw=', '', 'x'.repeat(100)])
    expect(() => unpackManifest(text)).toThrow(expect.objectContaining({ code: 'manifest-invalid' }));
});
