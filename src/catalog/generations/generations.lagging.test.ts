import { describe, expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO, type ManifestFields } from '../../../test/support/backups/manifests.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import type { HistoryRelation } from '../../format/types.ts';
import { findBackup } from '../find.ts';
import { readCatalog } from '../load.ts';
import { retentionView } from '../retention-view.ts';

const at = (revision: number, relation: HistoryRelation) => ({
  revision: String(revision),
  history: { relation, raftIndex: '50', records: [] },
});

/** Stores one backup for each hour from 10:00 on. */
function hourly(...backups: Partial<ManifestFields>[]) {
  const store = memoryStore('local');
  const ids = backups.map((fields, index) => seedBackup([store], { time: `2026-11-22T1${index}:00:00.000Z`, ...fields }).id);
  return { store, ids, read: () => readCatalog([store], 'prod', { signal: new AbortController().signal }) };
}

describe('backups of a lagging survivor', () => {
  test('are found by their ID, but not as latest or by time', async () => {
    const { ids, read } = hourly(at(11, 'first'), at(5, 'unknown'), at(5, 'unknown'), at(9, 'same'));
    const catalog = await read();
    expect(catalog.backups.map(({ behind }) => behind)).toEqual([undefined, ids[0], ids[0], ids[0]]);
    expect(['latest', '2026-11-22T11:30', ids[1]!].map((reference) => findBackup(catalog, reference).id)).toEqual([ids[0], ids[0], ids[1]]);
  });

  test('do not push out the backup with the newer data, even when they are accepted', async () => {
    const { store, ids, read } = hourly(at(11, 'first'), at(5, 'unknown'));
    seedAcceptance([store], { lineage: GENERATION_ONE, backup: ids[1]! });
    expect(retentionView(await read(), 'local').pins).toMatchObject([{ id: ids[0] }]);
  });

  test('stop mattering when the majority returns', async () => {
    const { ids, read } = hourly(at(11, 'first'), at(5, 'unknown'), at(11, 'same'));
    const catalog = await read();
    expect(findBackup(catalog, 'latest').id).toBe(ids[2]);
    expect(retentionView(catalog, 'local').pins).toEqual([]);
  });

  test('count if the earlier backup cannot be trusted', async () => {
    const { ids, read } = hourly({ ...at(11, 'first'), suspect: 'the CORRUPT alarm is active' }, at(5, 'unknown'));
    expect(findBackup(await read(), 'latest').id).toBe(ids[1]);
  });

  test('are not confused with the backups of a restored cluster', async () => {
    const { ids, read } = hourly(
      at(11, 'first'),
      { ...at(5, 'other'), lineage: GENERATION_TWO },
      { ...at(6, 'unknown'), lineage: GENERATION_TWO },
    );
    expect(findBackup(await read(), 'latest').id).toBe(ids[2]);
  });
});
