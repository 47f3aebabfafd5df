import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { validKey, validPrefix, compareKeys, normalizePrefix } from './keys.ts';

describe('object keys', () => {
  test.each(['a', 'prod/20261122T100000123Z-k3f9qa.db.zst', 'a b/ü+%#?&=/🦊', '..a/b..', '.hidden', 'a/.tmp/b'])(
    '%j is a valid key',
    (key) => {
      expect(validKey(key)).toBe(key);
    },
  );

  test.each([
    '',
    '/a',
    'a/',
    'a//b',
    '.',
    '..',
    'a/../b',
    '../../etc/passwd',
    'a/./b',
    'a\0b',
    'a\nb',
    'a\\b',
    '.tmp/x',
    '.tmp',
    '\ud800',
    'x'.repeat(256),
    `${'x/'.repeat(600)}x`,
  ])('%j is refused', (key) => {
    expect(() => validKey(key)).toThrow(expect.objectContaining({ code: 'refused' }));
  });

  test('a prefix may end anywhere, but must not escape the store', () => {
    for (const prefix of ['', 'prod', 'prod/', 'prod/2026']) expect(validPrefix(prefix)).toBe(prefix);
    for (const prefix of ['/', '../', 'a//', '.tmp/'])
      expect(() => validPrefix(prefix)).toThrow(expect.objectContaining({ code: 'refused' }));
  });

  test('the prefix of a bucket may have spaces and Unicode, but no `..`', () => {
    expect(normalizePrefix('/etcd backups/größe//x/')).toBe('etcd backups/größe/x');
    expect(normalizePrefix('/')).toBe('');
    expect(() => normalizePrefix('a/../b')).toThrow(expect.objectContaining({ code: 'config-invalid' }));
  });

  test('keys are sorted by their UTF-8 bytes', () => {
    fc.assert(
      fc.property(fc.string({ unit: 'grapheme', maxLength: 6 }), fc.string({ unit: 'grapheme', maxLength: 6 }), (a, b) => {
        expect(Math.sign(compareKeys(a, b))).toBe(Buffer.compare(Buffer.from(a), Buffer.from(b)));
      }),
      { numRuns: 2000 },
    );
    expect(compareKeys('\uffee', '\u{1f98a}')).toBeLessThan(0);
  });
});
