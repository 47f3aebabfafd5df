import { expect, test } from 'vitest';
import { seedBackup } from '../../test/support/backups/backups.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readCatalog } from '../catalog/load.ts';
import type { StoredSegment } from '../changes/segments/segments.ts';
import { randomRecoveryPoint } from './random-point.ts';

const { signal } = new AbortController();

test('every revision in the change log after a backup can be chosen, and no other revision', async () => {
  const stores = [memoryStore('local')];
  const { lineage } = seedBackup(stores, { time: '2026-11-22T08:00:00.000Z', compactRevision: '1', revision: '100' });
  seedBackup(stores, { time: '2026-11-22T10:00:00.000Z', compactRevision: '1', revision: '104' });
  const catalog = await readCatalog(stores, 'prod', { signal });
  const segment = (first: bigint, last: bigint): StoredSegment => ({
    key: `${first}`,
    generationId: lineage,
    first,
    last,
    encrypted: false,
    bytes: 1,
    storedMs: 0,
    stores: ['local'],
  });
  // Revisions 103 and 107 are lost.
  const segments = [segment(99n, 102n), segment(104n, 106n), segment(108n, 109n)];
  const points = Array.from({ length: 100 }, (_, index) => randomRecoveryPoint(catalog, segments, index / 100));
  expect(new Set(points.map((point) => point?.revision))).toEqual(new Set([101n, 102n, 105n, 106n]));
  for (const { backup, revision } of points.flatMap((point) => point ?? []))
    expect(backup.manifest.revision).toBe(revision < 104n ? '100' : '104');
  expect(randomRecoveryPoint(catalog, [], 0.5)).toBeUndefined();
});
