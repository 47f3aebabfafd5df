import { expect, onTestFinished, test } from 'vitest';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { silentLogger as logger } from '../../telemetry/logger.ts';
import { Leases } from './leases.ts';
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
