import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { batchKey, bundleKey } from '../runs/format.ts';
import { findForeignEntry } from './directories.ts';

const BACKUP = 'default/20261222T100003120Z-k3f9qa';

let store: string;
beforeEach(() => {
  store = temporaryDirectory('own-store');
  for (const directory of ['.tmp', 'lost+found', 'default/checks', '_runs/default']) mkdirSync(join(store, directory), { recursive: true });
  writeFileSync(join(store, `${BACKUP}.db.zst`), '');
  return () => removeDirectory(store);
});

test('a store with only backups has no foreign entry', async () => {
  expect(await findForeignEntry(store)).toBeUndefined();
});

test('the record of runs is not foreign', async () => {
  const batch = '20261222T100004000Z-qxpkdp';
  for (const key of [batchKey('default', batch), bundleKey('default', batch, 'k3f9qa')]) {
    mkdirSync(dirname(join(store, key)));
    writeFileSync(join(store, key), '');
  }
  expect(await findForeignEntry(store)).toBeUndefined();
});

test.each<[string, string, (path: string) => void]>([
  ['a file among the backups', 'default/dump.sql', (path) => writeFileSync(path, '')],
  ['a file in the record of runs', '_runs/default/notes.txt', (path) => writeFileSync(path, '')],
  ['an empty directory', 'mysql', (path) => mkdirSync(path)],
  ['a link with the name of an object', `${BACKUP}.r1.json`, (path) => symlinkSync('elsewhere', path)],
])('%s is foreign', async (_, name, create) => {
  create(join(store, name));
  expect(await findForeignEntry(store)).toBe(name);
});
