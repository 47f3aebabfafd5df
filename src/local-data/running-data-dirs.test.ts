import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { findRunningDataPaths } from './running-data-dirs.ts';

test('the open files of an etcd process reveal its data directory and its WAL directory', () => {
  const proc = temporaryDirectory('proc');
  const processes = {
    10: ['etcd', '/var/lib/etcd/member/snap/db', '/var/lib/etcd/member/wal/0-0.wal'],
    11: ['etcd', '/srv/m2/member/snap/db', '/fast/wal/0-0.wal'],
    12: ['etcd', 'socket:[1]'],
    13: ['other', '/var/lib/other/member/snap/db'],
  };
  for (const [pid, [name = '', ...files]] of Object.entries(processes)) {
    mkdirSync(join(proc, pid, 'fd'), { recursive: true });
    writeFileSync(join(proc, pid, 'comm'), `${name}\n`);
    for (const [number, path] of files.entries()) symlinkSync(path, join(proc, pid, 'fd', String(number)));
  }
  expect(findRunningDataPaths(proc)).toEqual([
    { dataDir: '/var/lib/etcd', walDir: undefined },
    { dataDir: '/srv/m2', walDir: '/fast/wal' },
  ]);
  expect(findRunningDataPaths(join(proc, 'none'))).toEqual([]);
  removeDirectory(proc);
});
