import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { seedBackup } from '../../test/support/backups/backups.ts';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { clusterConfig, daemonConfig } from '../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readCatalog } from '../catalog/load.ts';
import { findDrillObstacle } from './requirements.ts';

test.each([
  ["on etcd's disk", { sharedDisk: false }, 'none', 'shared-disk'],
  ["on etcd's disk, where that is allowed", { sharedDisk: true }, 'none', undefined],
  ['on another disk', { sharedDisk: false, folder: '/dev/shm' }, 'none', undefined],
  ['of an encrypted backup without the identity', { sharedDisk: true }, 'age', 'no-identity'],
] as const)('what stops a drill is known before it is suggested: %s', async (_, drill, encryption, obstacle) => {
  const directory = mkdtempSync(join(tmpdir(), 'drill-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const store = memoryStore('disk');
  seedBackup([store], { stored: { ...sampleManifest().stored, encryption } });
  const catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  const defaults = clusterConfig();
  const cluster = { ...defaults, dataDir: directory, drill: { ...defaults.drill, folder: undefined, ...drill } };
  expect(await findDrillObstacle(cluster, daemonConfig(directory, [cluster]), catalog)).toBe(obstacle);
});
