import { describe, expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO, type ManifestFields } from '../../../test/support/backups/manifests.ts';
import { type MemoryStore, memoryStore } from '../../../test/support/stores/memory-store.ts';
import type { HistoryRelation } from '../../format/types.ts';
import { readCatalog } from '../load.ts';
import type { Catalog } from '../types.ts';

const read = (store: MemoryStore): Promise<Catalog> => readCatalog([store], 'prod', { signal: new AbortController().signal });
const history = (relation: HistoryRelation, ...records: string[]) => ({ relation, raftIndex: '50', records });

describe('a discontinuity', () => {
  const seeded = (): { store: MemoryStore; ids: string[] } => {
    const store = memoryStore('local');
    const backups: ManifestFields[] = [
      { time: '2026-11-22T09:00:00.000Z', history: history('first') },
      { time: '2026-11-22T10:00:00.000Z', history: history('unknown') },
      { time: '2026-11-22T11:00:00.000Z', history: history('same') },
    ];
    return { store, ids: backups.map((fields) => seedBackup([store], fields).id) };
  };

  test('is accepted with its backup or a later one', async () => {
    const { store, ids } = seeded();
    expect((await read(store)).discontinuities).toMatchObject([{ id: ids[1], generationId: GENERATION_ONE, accepted: false }]);
    seedAcceptance([store], { lineage: GENERATION_ONE, backup: ids[0]! });
    expect((await read(store)).discontinuities).toMatchObject([{ accepted: false }]);
    seedAcceptance([store], { lineage: GENERATION_ONE, backup: ids[2]! });
    expect((await read(store)).discontinuities).toMatchObject([{ accepted: true }]);
  });

  test('is accepted with a later generation, but not by a restore', async () => {
    const { store, ids } = seeded();
    seedBackup([store], { time: '2026-11-22T12:00:00.000Z', lineage: GENERATION_TWO, clusterId: 'b' });
    seedAcceptance([store], { kind: 'restore', lineage: GENERATION_ONE, clusterId: 'b', time: '2026-11-22T11:30:00.000Z' });
    expect((await read(store)).discontinuities).toMatchObject([{ id: ids[1], accepted: false }]);
    seedAcceptance([store], { kind: 'accept', lineage: GENERATION_TWO, clusterId: 'b' });
    expect((await read(store)).discontinuities).toMatchObject([{ id: ids[1], accepted: true }]);
  });
});

describe('two concurrent first backups', () => {
  const two = async (...records: readonly string[]): Promise<Catalog> => {
    const store = memoryStore('local');
    seedBackup([store], { time: '2026-11-22T09:00:00.000Z', history: history('first', '8.0:aaaa', '7.0:bbbb') });
    seedBackup([store], { time: '2026-11-22T09:00:00.400Z', lineage: GENERATION_TWO, history: history('first', ...records) });
    return read(store);
  };

  test('form one generation if their records are equal', async () => {
    const { generations, backups } = await two('9.0:cccc', '8.0:aaaa');
    expect(generations).toMatchObject([{ id: GENERATION_ONE, state: 'active' }]);
    expect(backups.map(({ generationId }) => generationId)).toEqual([GENERATION_ONE, GENERATION_ONE]);
  });

  test('form two generations if records differ, or none can be compared', async () => {
    expect((await two('9.0:cccc', '8.0:abab')).generations).toHaveLength(2);
    expect((await two('9.0:cccc')).generations).toHaveLength(2);
  });
});
