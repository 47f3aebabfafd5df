import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { findDeviceVolumeRefusal } from './checks.ts';

test('data or a WAL on a volume is refused only if that volume has a device', async () => {
  const root = temporaryDirectory('docker');
  onTestFinished(() => removeDirectory(root));
  const volume = join(root, 'volumes/etcd');
  mkdirSync(volume, { recursive: true });
  const hintFor = async (dataDir: string, walDir?: string): Promise<string | undefined> =>
    (await findDeviceVolumeRefusal([{ dataDir, walDir }], false))?.hint;

  expect(await hintFor(`${volume}/_data`)).toBeUndefined();
  writeFileSync(join(volume, 'opts.json'), JSON.stringify({ MountDevice: '', Quota: { Size: 1 } }));
  expect(await hintFor(`${volume}/_data`)).toBeUndefined();
  writeFileSync(join(volume, 'opts.json'), JSON.stringify({ MountType: 'nfs', MountDevice: ':/etcd' }));
  expect(await hintFor(`${volume}/_data`)).toContain('tutorials/compose.md');
  expect(await hintFor('/srv/etcd', `${volume}/_data/wal`)).toContain('tutorials/compose.md');
});
