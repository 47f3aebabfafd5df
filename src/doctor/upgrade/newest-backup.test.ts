import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups.ts';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../../test/support/memory-store.ts';
import { seen, sightOf } from '../../../test/support/membership.ts';
import { readCatalog } from '../../catalog/read.ts';
import type { JobContext } from '../../context.ts';
import { upgrade } from '../checks/upgrade.ts';
import type { Scene } from '../types.ts';

const { signal } = new AbortController();

function sceneWith(version: string, part: Partial<Scene> = {}) {
  const asked = { stores: 0 };
  const store = memoryStore('a');
  const manifest = seedBackup([store], { clusterId: 'c1' });
  const scene = {
    cluster: clusterConfig(),
    view: sightOf([seen(1n, { version })]),
    by: 'schedule',
    newestBackup: manifest.id,
    memory: { learned: {} },
    context: { signal } as JobContext,
    stored: {
      async read() {
        asked.stores += 1;
        return { stores: [store], catalog: await readCatalog([store], 'prod', { signal }) };
      },
    },
    ...part,
  } as Scene;
  return { scene, asked };
}

test('an encrypted backup without a private key raises no alarm, and is opened once', async () => {
  const store = memoryStore('a');
  const sample = seedBackup([memoryStore('b')]);
  const { id } = seedBackup([store], { clusterId: 'c1', stored: { ...sample.stored, encryption: 'age' } });
  let asked = 0;
  const read = async () => {
    asked += 1;
    return { stores: [store], catalog: await readCatalog([store], 'prod', { signal }) };
  };
  const { scene } = sceneWith('3.5.20', { newestBackup: id, stored: { read, close: () => Promise.resolve() } });
  const first = await upgrade.run(scene);
  expect(first).toMatchObject({ verdict: 'unknown', findings: [], gaps: [expect.stringContaining('no private key is configured')] });
  const before = asked;
  expect(await upgrade.run(scene)).toEqual(first);
  expect(asked).toBe(before);
});

test.each(['3.4.45', '3.5.26', '3.6.0', '3.7.3'])('etcd %s passes without reading the backups', async (version) => {
  const { scene, asked } = sceneWith(version);
  expect(await upgrade.run(scene)).toMatchObject({ verdict: 'ok', measured: `the member runs etcd ${version}` });
  expect(asked.stores).toBe(0);
});

test('an unreadable backup and cached state of a different shape are gaps at most', async () => {
  const learned = { upgrade: { backup: 'x', value: { returning: 'all', live: 7 } } };
  const { scene } = sceneWith('3.5.20', { memory: { learned } });
  expect(await upgrade.run(scene)).toMatchObject({
    verdict: 'unknown',
    gaps: [expect.stringContaining('the newest backup cannot be read')],
  });
});
