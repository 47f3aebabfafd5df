import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { detectPlatformDataDir } from './find-newest.ts';

let root: string;
beforeEach(() => (root = temporaryDirectory('root')));
afterEach(() => removeDirectory(root));

test('the local data directory comes from the systemd unit, and without a unit is the package default', async () => {
  const { signal } = new AbortController();
  expect(await detectPlatformDataDir(signal, root)).toBe('/var/lib/etcd');
  mkdirSync(join(root, 'etc/systemd/system'), { recursive: true });
  writeFileSync(join(root, 'etc/systemd/system/etcd.service'), '[Service]\nExecStart=/usr/bin/etcd --data-dir=/srv/etcd\n');
  expect(await detectPlatformDataDir(signal, root)).toBe('/srv/etcd');
});
