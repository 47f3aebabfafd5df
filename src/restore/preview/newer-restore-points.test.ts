import { beforeEach, describe, expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO, type ManifestFields } from '../../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { StoredSegment } from '../../changes/segments/segments.ts';
import { newerRestorePoints } from './newer-restore-points.ts';

const day = (time: string): string => `2026-11-22T${time}:00.000Z`;

let store: MemoryStore;
let catalog: Catalog;

function backup(time: string, revision: string, fields: ManifestFields = {}): void {
  seedBackup([store], { time: day(time), compactRevision: '50', revision, marks: [{ time: day(time), revision }], ...fields });
}

beforeEach(async () => {
  store = memoryStore('local');
  for (const [index, revision] of ['100', '200', '300', '400', '500'].entries()) backup(`0${index + 1}:00`, revision);
  catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
});

function segment(first: bigint, last: bigint, time: string): StoredSegment {
  const { generationId } = catalog.backups[0]!;
  return { key: `${first}`, generationId, first, last, encrypted: false, bytes: 1, storedMs: Date.parse(day(time)), stores: ['local'] };
}

function newerThan(index: number, segments: readonly StoredSegment[] = [], revision?: bigint): string[] {
  const { manifest, asOfMs: timeMs } = catalog.backups[index]!;
  const chosen = { timeMs, revision: revision ?? BigInt(manifest.revision), generationId: manifest.lineage };
  return newerRestorePoints(chosen, catalog, segments).map(({ kind, time, args }) =>
    `${kind} ${time.slice(11, 16)} ${args.slice(1).join(' ')}`.trim(),
  );
}

describe('data that is newer than the chosen data', () => {
  test('is listed newest first, limited to three entries', () => {
    expect(newerThan(0)).toEqual(['backup 05:00', 'backup 04:00', 'backup 03:00']);
    expect(newerThan(3)).toEqual(['backup 05:00']);
    expect(newerThan(4)).toEqual([]);
  });

  test('includes the last change in the change log, unless that is the chosen point in time', () => {
    const segments = [segment(501n, 550n, '05:30')];
    expect(newerThan(4, segments)).toEqual(['changes 05:30 --revision 550']);
    expect(newerThan(4, segments, 550n)).toEqual([]);
    // Changes that do not continue a backup cannot be restored.
    expect(newerThan(4, [segment(510n, 550n, '05:30')])).toEqual([]);
  });

  test('can have a lower revision after the cluster was restored', async () => {
    backup('06:00', '90', { lineage: GENERATION_TWO, clusterId: 'abc' });
    catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
    expect(newerThan(4)).toEqual(['backup 06:00']);
  });
});
