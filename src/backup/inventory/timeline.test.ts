import { expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import { timelineOf } from './timeline.ts';

const signal = new AbortController().signal;

test('the timeline counts the backups and proofs of each day, and shows the worst drill', async () => {
  const [a, b] = [memoryStore('a'), memoryStore('b')];
  const proof = { revision: '41', compactRevision: '12', hash: 7, members: ['m2'] };
  seedBackup([a, b], { time: '2026-07-01T08:00:00.000Z' });
  const first = seedBackup([a, b], { time: '2026-11-20T08:00:00.000Z', proof });
  seedBackup([a], { time: '2026-11-20T23:59:00.000Z', stores: ['a', 'b'] });
  seedBackup([a, b], { time: '2026-11-22T08:00:00.000Z' });
  const drill = { id: first.id, kind: 'drill', store: 'a' } as const;
  seedCheck([a, b], { ...drill, time: '2026-11-21T03:00:00.000Z', outcome: 'ok' });
  seedCheck([a, b], { ...drill, time: '2026-11-22T03:00:00.000Z', outcome: 'failed' });
  seedCheck([a, b], { ...drill, time: '2026-11-22T04:00:00.000Z', outcome: 'ok' });
  const catalog = await readCatalog([a, b], 'prod', { signal });
  expect(timelineOf(catalog, Date.parse('2026-11-22T12:00:00.000Z'))).toEqual([
    { startMs: Date.parse('2026-11-20'), backups: 2, faulty: 1, proved: 1, drill: undefined },
    { startMs: Date.parse('2026-11-21'), backups: 0, faulty: 0, proved: 0, drill: 'ok' },
    { startMs: Date.parse('2026-11-22'), backups: 1, faulty: 0, proved: 0, drill: 'failed' },
  ]);
  // Every copy has since been damaged, so the proof no longer counts.
  const damaged = { id: first.id, kind: 'verify', level: 'stored', outcome: 'failed', time: '2026-11-22T05:00:00.000Z' } as const;
  for (const store of [a, b]) seedCheck([store], { ...damaged, store: store.name });
  const [day] = timelineOf(await readCatalog([a, b], 'prod', { signal }), Date.parse('2026-11-22T12:00:00.000Z'));
  expect(day).toMatchObject({ backups: 2, faulty: 2, proved: 0 });
});

test('the timeline shows imported backups, and does not call a backup partial for a store that cannot be listed', async () => {
  const a = memoryStore('a');
  seedBackup([a], { time: '2026-11-20T08:00:00.000Z', lineage: '0'.repeat(16) });
  seedBackup([a], { time: '2026-11-22T08:00:00.000Z', stores: ['a', 'b'] });
  const down = {
    ...memoryStore('b'),
    list: () => {
      throw new Error('down');
    },
  };
  expect(timelineOf(await readCatalog([a, down], 'prod', { signal }), Date.parse('2026-11-22T12:00:00.000Z'))).toMatchObject([
    { startMs: Date.parse('2026-11-20'), backups: 1, faulty: 0 },
    { startMs: Date.parse('2026-11-22'), backups: 1, faulty: 0 },
  ]);
});
