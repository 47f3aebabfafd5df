import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { failHandles } from '../../../test/support/failing-handle.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { silentLogger as logger } from '../../telemetry/logger.ts';
import { SEGMENT_SCHEMA } from '../segments/frames.ts';
import { Leases } from './leases.ts';
import { LocalSegment } from './local-segment.ts';
import { SegmentSpool } from './segment-spool.ts';
import { Uploads } from './uploads.ts';
import { fixedGate } from '../../../test/support/backups/fixed-gate.ts';

test('no bytes are waiting once every segment has left the directory', async () => {
  const directory = temporaryDirectory('spool');
  onTestFinished(() => removeDirectory(directory));
  const { signal } = new AbortController();
  const uploads = new Uploads({ cluster: 'main', directory, stores: [memoryStore('bucket')], gate: fixedGate(), logger, signal });
  const spool = new SegmentSpool({
    cluster: 'main',
    clusterId: '1',
    generationId: '20261122T100000000Z-aaaaaa',
    last: 1n,
    directory,
    uploads,
    leases: new Leases(async () => ({ left: 60n, granted: 60n }), Date.now, signal),
    everyMs: 60_000,
    sizeBytes: 1,
    logger,
    now: () => new Date(),
    limit: signal,
    syncedMs: () => undefined,
    earlier: () => [],
  });
  for (const revision of [2n, 3n, 4n]) await spool.take([], [revision], revision);
  expect(spool.bytes).toBeGreaterThan(0);
  await spool.close();
  await uploads.send();
  expect([spool.failure, spool.bytes]).toEqual([undefined, 0]);
});

test('a segment whose first write finds the disk full closes its file', async () => {
  const directory = temporaryDirectory('spool');
  onTestFinished(() => removeDirectory(directory));
  const header = { schema: SEGMENT_SCHEMA, tool: 'test', cluster: 'main', clusterId: '1', lineage: '0123456789abcdef', first: '2' };
  const segment = new LocalSegment(join(directory, 'full.tape'), header);
  const areOpen = await failHandles('write', 'ENOSPC');
  void segment.append([], 2n, 1);
  await expect(segment.close()).rejects.toMatchObject({ code: 'disk-full' });
  expect(areOpen()).toEqual([false]);
});
