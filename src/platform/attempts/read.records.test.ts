import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { findRecordFile } from './read.ts';

test('finds the restore record behind a symlink and inside the data directory', async () => {
  const directory = temporaryDirectory('record-file');
  const at = (...names: string[]): string => join(directory, ...names);
  mkdirSync(at('disk/data'), { recursive: true });
  symlinkSync(at('disk/data'), at('etcd'));
  expect(await findRecordFile(at('etcd.restore.json'))).toBe(at('etcd.restore.json'));
  writeFileSync(at('disk/data.restore.json'), '{}');
  expect(await findRecordFile(at('etcd.restore.json'))).toBe(at('disk/data.restore.json'));
  renameSync(at('disk/data.restore.json'), at('disk/data/data.restore.json'));
  expect(await findRecordFile(at('etcd.restore.json'))).toBe(at('disk/data/data.restore.json'));
  rmSync(at('etcd'));
  expect(await findRecordFile(at('disk/data.restore.json'))).toBe(at('disk/data/data.restore.json'));
  expect(await findRecordFile(at('other.json'))).toBe(at('other.json'));
  removeDirectory(directory);
});
