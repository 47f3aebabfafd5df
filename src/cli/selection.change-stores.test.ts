import { expect, test } from 'vitest';
import { clusterConfig, daemonConfig, recordingLogger } from '../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readStoredChanges } from '../changes/segments/segments.ts';
import type { LoadedConfig } from '../config/load/load.ts';
import { withChangeStores } from './selection.ts';

test('reading the change log does not wait again for a store that could not be listed', async () => {
  const [disk, bucket] = [memoryStore('disk'), memoryStore('bucket')];
  const { signal } = new AbortController();
  const config = daemonConfig('/x');
  const context = { config, logger: recordingLogger().logger, signal, progress: () => undefined, now: () => new Date() };
  const error = new Error('connect ECONNREFUSED');
  const read = { stores: [disk, bucket], settings: clusterConfig(), catalog: { unreachable: [{ store: 'bucket', error }] } };
  const loaded = { config, selected: { from: [] } } as unknown as LoadedConfig;
  await withChangeStores({ loaded, context }, read, async (stores) => {
    expect(await readStoredChanges(stores, 'prod', signal)).toEqual({ segments: [], unreachable: [{ store: 'bucket', error }] });
    expect([disk.calls.length, bucket.calls.length]).toEqual([1, 0]);
    // The objects in that store can still be read.
    bucket.objects.set('prod/x', { body: Buffer.from('x'), modified: new Date() });
    expect((await stores[1]!.get('prod/x', { signal })).toString()).toBe('x');
  });
});
