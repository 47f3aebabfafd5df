import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { JobContext } from '../../context.ts';
import { upgrade } from '../checks/upgrade.ts';
import type { CheckContext } from '../types.ts';

const { signal } = new AbortController();

function checkContextWith(version: string, part: Partial<CheckContext> = {}) {
  const reads = { stores: 0 };
  const store = memoryStore('a');
  const manifest = seedBackup([store], { clusterId: 'c1' });
  const checkContext = {
    cluster: clusterConfig(),
    view: clusterViewOf([memberView(1n, { version })]),
    by: 'schedule',
    newestBackup: manifest.id,
    state: { learned: {} },
    context: { signal } as JobContext,
    stored: {
      async read() {
        reads.stores += 1;
        return { stores: [store], catalog: await readCatalog([store], 'prod', { signal }) };
      },
    },
    ...part,
  } as CheckContext;
  return { checkContext, reads };
}

test('an encrypted backup without a private key raises no alarm, and is opened once', async () => {
  const store = memoryStore('a');
  const sample = seedBackup([memoryStore('b')]);
  const { id } = seedBackup([store], { clusterId: 'c1', stored: { ...sample.stored, encryption: 'age' } });
  let reads = 0;
  const read = async () => {
    reads += 1;
    return { stores: [store], catalog: await readCatalog([store], 'prod', { signal }) };
  };
  const { checkContext } = checkContextWith('3.5.20', { newestBackup: id, stored: { read, close: () => Promise.resolve() } });
  const first = await upgrade.run(checkContext);
  expect(first).toMatchObject({ verdict: 'unknown', findings: [], gaps: [expect.stringContaining('no private key is configured')] });
  const before = reads;
  expect(await upgrade.run(checkContext)).toEqual(first);
  expect(reads).toBe(before);
});

test.each(['3.4.45', '3.5.26', '3.6.0', '3.7.3'])('etcd %s passes without reading the backups', async (version) => {
  const { checkContext, reads } = checkContextWith(version);
  expect(await upgrade.run(checkContext)).toMatchObject({ verdict: 'ok', measured: `the member runs etcd ${version}` });
  expect(reads.stores).toBe(0);
});

test('an unreadable backup and cached state of a different shape are gaps at most', async () => {
  const learned = { upgrade: { backup: 'x', value: { returning: 'all', live: 7 } } };
  const { checkContext } = checkContextWith('3.5.20', { state: { learned } });
  expect(await upgrade.run(checkContext)).toMatchObject({
    verdict: 'unknown',
    gaps: [expect.stringContaining('the newest backup cannot be read')],
  });
});

test('with backups off, the check does not wait for a backup', async () => {
  const cluster = clusterConfig({ backup: { enabled: false } });
  const { checkContext } = checkContextWith('3.5.20', { cluster, newestBackup: undefined });
  expect(await upgrade.run(checkContext)).toMatchObject({ gaps: [] });
});
