import { expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readCatalog } from '../catalog/load.ts';
import { drillsOn, failedDrill, overdueMs } from './drill-summary.ts';
import { protectionJson } from '../cli/status/protection.ts';

const at = (hour: number): string => `2026-11-22T${String(hour).padStart(2, '0')}:00:00.000Z`;

test('the summary has the last drill of each store, the last successful drill and the last failed drill', async () => {
  const stores = [memoryStore('a'), memoryStore('b')];
  const [older, newer] = [seedBackup(stores, { time: at(8) }), seedBackup(stores, { time: at(9) })];
  const drill = { level: 'started', recoveryMs: 1500, revision: '7', keyCount: 3, sampled: 2, etcd: '3.6.16' } as const;
  const recordDrill = (id: string, store: string, hour: number, more: object): string =>
    seedCheck(stores, { kind: 'drill', id, store, time: at(hour), ...more });
  recordDrill(older.id, 'a', 10, { outcome: 'ok', drill });
  recordDrill(newer.id, 'a', 11, { outcome: 'failed', reason: 'HashKV' });
  recordDrill(newer.id, 'a', 12, { outcome: 'inconclusive', reason: 'no identity' });
  recordDrill(older.id, 'b', 10, { outcome: 'failed' });
  recordDrill(newer.id, 'b', 13, { outcome: 'ok', drill: { level: 'offline' } });
  const catalog = await readCatalog(stores, 'prod', { signal: new AbortController().signal });
  expect(catalog.backups.map(({ drills }) => drills.length)).toEqual([2, 3]);
  const a = drillsOn(catalog, 'a');
  expect(a).toMatchObject({
    store: 'a',
    firstMs: Date.parse(at(8)),
    last: { atMs: Date.parse(at(12)), outcome: 'inconclusive', reason: 'no identity' },
    sound: { atMs: Date.parse(at(10)), id: older.id, ...drill },
    failed: { atMs: Date.parse(at(11)), id: newer.id },
  });
  expect(failedDrill(a)).toBe(a.failed);
  const b = drillsOn(catalog, 'b');
  expect(b).toMatchObject({ last: { outcome: 'ok', level: 'offline' }, failed: { id: older.id } });
  expect(failedDrill(b)).toBeUndefined();
  expect(drillsOn(catalog, 'c')).toEqual({ store: 'c', firstMs: undefined, last: undefined, sound: undefined, failed: undefined });
  expect(protectionJson(catalog).drills).toMatchObject([
    { store: 'a', last: { time: at(12) }, success: { time: at(10), recoveryMs: 1500 }, failure: { time: at(11), reason: 'HashKV' } },
    { store: 'b', success: { level: 'offline' }, failure: undefined },
  ]);
});

test('a drill is not overdue if the data must first be restored from the archive tier', async () => {
  const stores = [memoryStore('a')];
  const { id } = seedBackup(stores, { time: at(8) });
  const overdue = async (): Promise<number | undefined> =>
    overdueMs(drillsOn(await readCatalog(stores, 'prod', { signal: new AbortController().signal }), 'a'), 1000, Date.parse(at(20)));
  seedCheck(stores, { kind: 'drill', id, store: 'a', time: at(9), outcome: 'inconclusive', reason: 'no space' });
  expect(await overdue()).toBe(12 * 3_600_000);
  seedCheck(stores, { kind: 'drill', id, store: 'a', time: at(10), outcome: 'inconclusive', reason: 'archived', code: 'object-frozen' });
  expect(await overdue()).toBeUndefined();
});
