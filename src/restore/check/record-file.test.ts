import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { removeFolder, temporaryFolder } from '../../../test/support/watchdog.ts';
import { recordFileAt } from './record-file.ts';

test('finds the restore record behind a symlink and inside the data directory', async () => {
  const folder = temporaryFolder('record-file');
  const at = (...names: string[]): string => join(folder, ...names);
  mkdirSync(at('disk/data'), { recursive: true });
  symlinkSync(at('disk/data'), at('etcd'));
  expect(await recordFileAt(at('etcd.restore.json'))).toBe(at('etcd.restore.json'));
  writeFileSync(at('disk/data.restore.json'), '{}');
  expect(await recordFileAt(at('etcd.restore.json'))).toBe(at('disk/data.restore.json'));
  renameSync(at('disk/data.restore.json'), at('disk/data/data.restore.json'));
  expect(await recordFileAt(at('etcd.restore.json'))).toBe(at('disk/data/data.restore.json'));
  rmSync(at('etcd'));
  expect(await recordFileAt(at('disk/data.restore.json'))).toBe(at('disk/data/data.restore.json'));
  expect(await recordFileAt(at('other.json'))).toBe(at('other.json'));
  removeFolder(folder);
});
