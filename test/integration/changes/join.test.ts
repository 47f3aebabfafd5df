// @programs etcd-3.6 versitygw
import { PutBucketVersioningCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { askSoleOwner } from '../../support/backups/clearance.ts';
import { encodeRecordStart } from '../../../src/changes/segments/frames.ts';
import { joinChanges } from '../../../src/changes/join/join.ts';
import { checkDeletedObjects } from '../../../src/doctor/backups/deleted-objects.ts';
import { encodeKeyValue } from '../../../src/mvcc/key-value.ts';
import { encodeRevision } from '../../../src/mvcc/revision.ts';
import { startGateway } from '../../support/stores/s3-gateway.ts';
import { GENERATION_ONE } from '../../support/backups/manifests.ts';
import { product } from '../../support/product.ts';
import { writeSegment } from '../../support/backups/change-log.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const SEGMENTS = 12;
const BUCKETS = ['plain', 'versioned', 'locked'] as const;

function recordAt(main: bigint): Buffer[] {
  const revisions = { createRevision: main, modRevision: main, version: 1n, lease: 0n };
  const record = encodeKeyValue({ ...revisions, key: Buffer.from(`k${main}`), value: Buffer.alloc(0), unknown: [] });
  return [encodeRecordStart(encodeRevision({ main, sub: 0n, tombstone: false }), record.length), record];
}

test('small segments are joined, except in a bucket that retains deleted objects', async () => {
  const directory = temporaryDirectory('join-buckets');
  const gateway = await startGateway({ versioning: true });
  try {
    await Promise.all(BUCKETS.map((bucket) => gateway.createBucket(bucket, { objectLock: bucket === 'locked' })));
    await gateway.client.send(new PutBucketVersioningCommand({ Bucket: 'versioned', VersioningConfiguration: { Status: 'Enabled' } }));
    const outcomes: Record<string, unknown> = {};
    for (const bucket of BUCKETS) {
      for (let revision = 1n; revision <= SEGMENTS; revision += 1n) {
        const range = { cluster: 'main', lineage: GENERATION_ONE, first: revision, last: revision };
        const { key, body } = writeSegment({ ...range, entries: recordAt(revision), records: 1 });
        await gateway.client.send(new PutObjectCommand({ Bucket: bucket, Key: key, Body: body }));
      }
      const { config, context } = product({
        directory: join(directory, bucket),
        cluster: { endpoints: ['http://127.0.0.1:1'] },
        noDisk: true,
        s3: { gateway, bucket },
        clusterOptions: { changes: { keep: '1d' } },
      });
      const later = { now: () => new Date(Date.now() + 12 * 3_600_000) };
      outcomes[bucket] = await joinChanges(config.clusters['main']!, checkDeletedObjects, askSoleOwner, context(later));
    }
    expect(outcomes).toEqual({ plain: [{ store: 's3', written: 1, removed: SEGMENTS, unreadable: 0 }], versioned: [], locked: [] });
  } finally {
    await gateway.stop();
    removeDirectory(directory);
  }
});
