import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO, type ManifestFields } from '../../../test/support/backups/manifests.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { chooseBackup } from '../../restore/choose-backup.ts';
import { guardsAgainst } from '../../retention/apply.ts';
import { findBackup } from '../find.ts';
import { readCatalog } from '../load.ts';
import { retentionView } from '../retention-view.ts';
import type { Catalog } from '../types.ts';

async function catalogOf(...manifests: readonly ManifestFields[]): Promise<Catalog> {
  const store = memoryStore('local');
  for (const fields of manifests) seedBackup([store], fields);
  return readCatalog([store], 'prod', { signal: new AbortController().signal });
}

const revisions = ({ backups }: Catalog): string[] => backups.map(({ manifest }) => manifest.revision);

test('a backup that a wrong clock dated an hour ahead is not the latest', async () => {
  const catalog = await catalogOf(
    { time: '2026-11-22T11:00:00.000Z', revision: '35' },
    { time: '2026-11-22T10:10:00.000Z', revision: '37' },
    { time: '2026-11-22T10:20:00.000Z', revision: '39' },
  );
  expect(revisions(catalog)).toEqual(['35', '37', '39']);
  expect(findBackup(catalog, 'latest').manifest.revision).toBe('39');
  // Retention also uses the corrected time.
  expect(catalog.backups.map(({ asOfMs }) => new Date(asOfMs).toISOString())).toEqual([
    '2026-11-22T10:09:59.999Z',
    '2026-11-22T10:10:00.000Z',
    '2026-11-22T10:20:00.000Z',
  ]);
});

test('backups of the same revision are ordered by time', async () => {
  const catalog = await catalogOf(
    { time: '2026-11-22T10:10:00.000Z', revision: '35' },
    { time: '2026-11-22T10:20:00.000Z', revision: '35' },
  );
  expect(catalog.backups.map(({ timeMs, asOfMs }) => timeMs === asOfMs)).toEqual([true, true]);
});

test('backups of a restored cluster are newer, although their revision is lower', async () => {
  const catalog = await catalogOf(
    { time: '2026-11-22T10:00:00.000Z', revision: '900' },
    { time: '2026-11-22T11:00:00.000Z', revision: '20', lineage: GENERATION_TWO, clusterId: 'b' },
  );
  expect(revisions(catalog)).toEqual(['900', '20']);
});

test('the revision of a suspect backup does not change the order', async () => {
  const catalog = await catalogOf(
    { time: '2026-11-22T09:00:00.000Z', revision: '999999999', suspect: 'damaged' },
    { time: '2026-11-22T10:00:00.000Z', revision: '40' },
  );
  expect(revisions(catalog)).toEqual(['999999999', '40']);
});

test('revisions before and after a discontinuity are not compared', async () => {
  const catalog = await catalogOf(
    { time: '2026-11-22T09:00:00.000Z', revision: '100' },
    { time: '2026-11-22T10:00:00.000Z', revision: '90', history: { relation: 'unknown', raftIndex: '95', records: [] } },
  );
  expect(revisions(catalog)).toEqual(['100', '90']);
});

test('one backup from a clock that is a week behind does not change the age of the others', async () => {
  const days = ['17', '18', '19', '20', '21'].map((day, index) => ({ time: `2026-11-${day}T10:00:00.000Z`, revision: String(10 + index) }));
  const { backups } = await catalogOf(...days, { time: '2026-11-15T10:00:00.000Z', revision: '20' });
  expect(backups.map(({ manifest }) => manifest.revision)).toEqual(['10', '11', '12', '13', '14', '20']);
  expect(backups.map(({ timeMs, asOfMs }) => timeMs === asOfMs)).toEqual([true, true, true, true, true, false]);
  expect(backups.at(-1)!.doubt).toEqual({ afterMs: Date.parse('2026-11-21T10:00:00.000Z'), beforeMs: undefined });
});

test('the raft index orders backups between which clients wrote nothing', async () => {
  const history = (raftIndex: string) => ({ revision: '7', history: { relation: 'same', raftIndex, records: [] } }) as const;
  const { backups } = await catalogOf(
    { time: '2026-11-20T10:00:00.000Z', ...history('100') },
    { time: '2026-11-21T10:00:00.000Z', ...history('200') },
    { time: '2026-11-15T10:00:00.000Z', ...history('300') },
  );
  expect(backups.at(-1)!.manifest.history!.raftIndex).toBe('300');
});

test('a restored cluster is newer than the old cluster if its manifests record that, even if its clock is behind', async () => {
  const restored = { revision: '3', lineage: GENERATION_TWO, clusterId: 'b' };
  const old = { time: '2026-11-20T10:00:00.000Z', revision: '900' };
  const known = await catalogOf(old, { time: '2026-11-10T10:00:00.000Z', ...restored, follows: [GENERATION_ONE] });
  expect(revisions(known)).toEqual(['900', '3']);
  expect(findBackup(known, 'latest').manifest.revision).toBe('3');
  expect(known.generations.map(({ id, isOrderKnown }) => [id, isOrderKnown])).toEqual([
    [GENERATION_ONE, true],
    [GENERATION_TWO, true],
  ]);
});

test('without that record, the order of histories is unknown if one of their timestamps is uncertain', async () => {
  const { generations } = await catalogOf(
    { time: '2026-11-20T10:00:00.000Z', revision: '900' },
    { time: '2026-11-19T10:00:00.000Z', revision: '901' },
    { time: '2026-11-21T10:00:00.000Z', revision: '3', lineage: GENERATION_TWO, clusterId: 'b' },
  );
  expect(generations.map(({ isOrderKnown }) => isOrderKnown)).toEqual([false, true]);
});

test('a time selects only backups that were definitely taken by then', async () => {
  const catalog = await catalogOf(
    { time: '2026-11-20T10:00:00.000Z', revision: '10' },
    { time: '2026-11-21T10:00:00.000Z', revision: '11' },
    { time: '2026-11-22T10:00:00.000Z', revision: '12' },
    { time: '2026-11-14T10:00:00.000Z', revision: '13' },
  );
  expect(chooseBackup(catalog, { at: '2026-11-21T12:00' }, new Date('2026-11-23T10:00:00.000Z')).backup.manifest.revision).toBe('11');
  expect(chooseBackup(catalog, { at: '2026-11-23' }, new Date('2026-11-23T10:00:00.000Z')).backup.manifest.revision).toBe('13');
});

test('a future-dated backup can be deleted after two backups with a correct clock', async () => {
  const dates = ['2026-11-22T09:00', '2026-11-22T10:00', '2036-01-01T00:00', '2026-11-22T11:00', '2026-11-22T12:00'];
  const manifests = dates.map((date, index) => ({ time: `${date}:00.000Z`, revision: String(10 + index) }));
  const guardsAt = async (count: number): Promise<readonly string[]> => {
    const catalog = await catalogOf(...manifests.slice(0, count));
    const { id } = catalog.backups.find(({ manifest }) => manifest.time.startsWith('2036'))!;
    return guardsAgainst({ ...retentionView(catalog, 'local'), nowMs: Date.parse('2026-11-22T12:30:00Z') }, id).guards;
  };
  expect(await guardsAt(3)).not.toEqual([]);
  expect(await guardsAt(4)).not.toEqual([]);
  expect(await guardsAt(5)).toEqual([]);
});
