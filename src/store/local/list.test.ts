import { lstatSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { compareKeys } from '../keys.ts';
import { walk, walkInBatches } from './list.ts';

const { signal } = new AbortController();
const root = mkdtempSync(join(tmpdir(), 'local-list-'));
afterAll(() => rmSync(root, { recursive: true }));

const numbered = (start: string, count: number): string[] => Array.from({ length: count }, (_, index) => `${start}${index}`);
const keys = [
  ...numbered('big/f', 1_600),
  ...numbered('big/large/', 70),
  'big/m-1',
  'big/m.1',
  'big/m/b',
  'big/m/a',
  'big/m0',
  'big/nested/deeper/a',
  'big/nested/z',
  'big/\u{1f600}',
  'big/\uff5e',
  'other',
].sort(compareKeys);
for (const key of [...keys, 'big/m/.etcd-warden-tmp', 'big/.etcd-warden-tmp/x', '.tmp/x']) {
  mkdirSync(dirname(join(root, key)), { recursive: true });
  writeFileSync(join(root, key), key);
}
symlinkSync('f1', join(root, 'big/link'));
symlinkSync('m', join(root, 'big/linked-directory'));

test.each([
  ['', ''],
  ['big/', 'big/f1000'],
  ['big/m', ''],
  ['big/', 'big/m/a'],
])('a large directory is listed like a small one, with the prefix %j after %j', async (prefix, startAfter) => {
  const expected = keys
    .filter((key) => key.startsWith(prefix) && compareKeys(key, startAfter) > 0)
    .map((key) => {
      const { size, mtime, ctimeMs } = lstatSync(join(root, key));
      return { key, size, modified: mtime, etag: Math.trunc(ctimeMs) };
    });
  expect(await Array.fromAsync(walk(root, { prefix, startAfter, signal }))).toEqual(expected);
});

test('a large directory is read in batches', async () => {
  const batches = await Array.fromAsync(walkInBatches(root, { prefix: 'big/f', startAfter: '', signal }));
  expect(batches.flat()).toHaveLength(1_600);
  expect(batches.length).toBeLessThan(100);
});
