import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { ClusterChanges } from '../../changes/cluster-changes.ts';
import { WardenError } from '../../errors.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { type DeletionRequest, findTarget, planDeletion } from './delete.ts';

const NOW = Date.parse('2026-11-22T12:00:00Z');
const disk = memoryStore('disk');
const bucket = memoryStore('bucket');
const older = seedBackup([disk, bucket], { time: '2026-11-22T10:00:00.000Z' });
const newer = seedBackup([disk], { time: '2026-11-22T11:00:00.000Z' });
const catalog = await readCatalog([disk, bucket], 'prod', { signal: new AbortController().signal });
const request = { id: older.id, from: [disk], catalog };
const unreachable = [{ store: 'nfs', error: new WardenError('store-unavailable', 'no route') }];
const plan = (asked: DeletionRequest, changes?: ClusterChanges) => planDeletion(findTarget(asked), asked.catalog, changes, NOW);

test('a copy may go if its store has a newer verified backup', () => {
  expect(plan(request)).toEqual([{ store: disk, newer: newer.id }]);
});

test.each([
  ['one of the stores has no other backup', { from: [disk, bucket] }, 'from bucket: the last verified backup'],
  ['the backup is held', { catalog: { ...catalog, backups: catalog.backups.map((each) => ({ ...each, held: 'audit' })) } }, 'audit'],
  ['a store was not listed', { catalog: { ...catalog, unreachable } }, 'store nfs could not be listed'],
  ['the named store lacks the backup', { id: newer.id, from: [bucket] }, 'is not on bucket'],
])('no copy goes if %s', (_, fields, message) => {
  expect(() => plan({ ...request, ...fields })).toThrow(message);
});

test('no copy goes while a part of the change log is unknown', () => {
  const changes = { keepMs: 3_600_000, segments: [], unreachable } as unknown as ClusterChanges;
  expect(() => plan(request, changes)).toThrow('cannot list the change log on nfs');
});

test('the refusal for the newest imported backup names the release that allows it', async () => {
  const store = memoryStore('disk');
  const imported = seedBackup([store], { time: '2026-11-01T10:00:00.000Z', lineage: IMPORTED_GENERATION });
  seedBackup([store], { time: '2026-11-22T10:00:00.000Z' });
  const withImport = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  expect(() => plan({ id: imported.id, from: [store], catalog: withImport })).toThrow(
    expect.objectContaining({ hint: expect.stringContaining(`run \`etcd-warden release ${imported.id}\``) }),
  );
});
