import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { findForeignEntry } from './own-store.ts';

const BACKUP = 'default/20261222T100003120Z-k3f9qa';

let store: string;
beforeEach(() => {
  store = temporaryDirectory('own-store');
  for (const directory of ['.tmp', 'lost+found', 'default/checks']) mkdirSync(join(store, directory), { recursive: true });
  writeFileSync(join(store, `${BACKUP}.db.zst`), '');
  return () => removeDirectory(store);
});

test('a store with only backups has no foreign entry', async () => {
  expect(await findForeignEntry(store)).toBeUndefined();
});

test.each<[string, string, (path: string) => void]>([
  ['a file among the backups', 'default/dump.sql', (path) => writeFileSync(path, '')],
  ['an empty directory', 'mysql', (path) => mkdirSync(path)],
  ['a link with the name of an object', `${BACKUP}.r1.json`, (path) => symlinkSync('elsewhere', path)],
])('%s is foreign', async (_, name, create) => {
  create(join(store, name));
  expect(await findForeignEntry(store)).toBe(name);
});
