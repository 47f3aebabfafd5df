import { describe, expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE } from '../../../test/support/backups/manifests.ts';
import { sampleSuccession } from '../../../test/support/backups/successions.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { type MemoryStore, memoryStore } from '../../../test/support/stores/memory-store.ts';
import { temporaryDirectory } from '../../../test/support/watchdog.ts';
import { segmentKey } from '../../changes/segments/segments.ts';
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { listSuccessions, publishSuccessions } from './in-stores.ts';
import { watchStoredWrites } from './stored-writes.ts';

const NOW = new Date('2026-11-22T12:00:00.000Z');
const DOWN = new WardenError('store-unavailable', 'connection refused');

function contextOf(part: Partial<JobContext> = {}): JobContext {
  const cluster = clusterConfig();
  const config = daemonConfig(temporaryDirectory('succession'), [{ ...cluster, changes: { ...cluster.changes, stores: [] } }]);
  return { config, logger: silentLogger, signal: new AbortController().signal, progress: () => {}, now: () => NOW, ...part };
}

test('a record reaches each store once, and a store that is down is only reported', async () => {
  const [disk, bucket] = [memoryStore('disk'), memoryStore('bucket')];
  const [record, context] = [sampleSuccession(), contextOf()];
  bucket.fail('list', DOWN);
  for (let round = 0; round < 2; round += 1)
    expect(await publishSuccessions([disk, bucket], record.cluster, [record], context)).toEqual([
      { store: 'disk' },
      { store: 'bucket', error: DOWN },
    ]);
  expect([...disk.objects.keys()].map((key) => key.split('-')[1])).toEqual(['succession']);
  await publishSuccessions([disk], record.cluster, [{ ...record, withdrawn: true }], context);
  await publishSuccessions([disk], record.cluster, [record], context);
  expect(await listSuccessions([disk, bucket], 'prod', context)).toEqual({
    records: [{ ...record, withdrawn: true }],
    unreachable: [{ store: 'bucket', error: DOWN }],
  });
});

describe('the stores show that a cluster still writes', () => {
  const question = { cluster: 'prod', clusterId: 'a', revision: 50n };

  function storeWith(revision: string): MemoryStore {
    const store = memoryStore('local');
    seedBackup([store], { time: '2026-11-22T11:00:00.000Z', clusterId: 'a', clusterIdAtEnd: 'a', revision });
    return store;
  }

  function addSegment({ objects }: MemoryStore, first: bigint): void {
    const key = segmentKey(
      'prod',
      { generationId: GENERATION_ONE, first, last: first + 9n, encrypted: false },
      (length) => new Uint8Array(length),
    );
    objects.set(key, { body: Buffer.alloc(1), modified: NOW });
  }

  test('if a newer segment arrives during the watch', async () => {
    const store = storeWith('60');
    addSegment(store, 61n);
    const context = contextOf({ progress: () => addSegment(store, 71n) });
    expect(await watchStoredWrites([store], question, context)).toMatchObject({ state: 'writing', newest: { revision: 80n } });
  });

  test('not by a newer backup alone, an older one, or a store that is down', async () => {
    const down = storeWith('60');
    down.fail('list', DOWN);
    const results = await Promise.all(
      [[storeWith('60')], [storeWith('40')], [down], []].map((stores) => watchStoredWrites(stores, question, contextOf())),
    );
    expect(results.map(({ state }) => state)).toEqual(['newer', 'quiet', 'unknown', 'unknown']);
  });
});
