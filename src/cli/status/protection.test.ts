import { expect, test } from 'vitest';
import { keyOfData, seedBackup } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import { render } from '../output/text.ts';
import { protectionJson, protectionText } from './protection.ts';

test.each([
  [['10'], 'the only backup is damaged'],
  [['10', '11'], 'none of the 2 backups counts: 2 damaged'],
])('backups that were cut are called damaged: %s', async (hours, expected) => {
  const store = memoryStore('disk');
  for (const hour of hours) {
    const manifest = seedBackup([store], { time: `2026-11-22T${hour}:00:00.000Z`, stores: ['disk'] });
    store.objects.set(keyOfData(manifest), { body: Buffer.alloc(1), modified: new Date(0) });
  }
  const catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  const options = { nowMs: 0, findings: [], isVerbose: false, firstSinceMs: undefined, state: 'protected' } as const;
  expect(render(protectionText(protectionJson(catalog), catalog, options), Infinity)).toContain(expected);
});

test('a newest backup that a restore would not take is labelled', async () => {
  const store = memoryStore('local');
  const textOf = async (): Promise<string> => {
    const catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
    const options = { nowMs: 0, findings: [], isVerbose: false, firstSinceMs: undefined, state: 'protected' } as const;
    return render(protectionText(protectionJson(catalog), catalog, options), Infinity);
  };
  seedBackup([store]);
  expect(await textOf()).not.toContain('restore --latest');
  const { id } = seedBackup([store], { time: '2026-11-22T11:00:00.000Z', lineage: GENERATION_TWO, empty: true });
  expect(await textOf()).toMatch(new RegExp(`newest verified backup: ${id}.*\n +not used by a restore: .*would refuse`));
});

test('a cluster is protected since its first own backup, not since the oldest import', async () => {
  const store = memoryStore('local');
  seedBackup([store], { time: '2025-01-01T00:00:00.000Z', lineage: '0'.repeat(16) });
  seedBackup([store], { time: '2026-11-22T10:00:00.000Z' });
  const catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  const options = { nowMs: 0, findings: [], isVerbose: false, firstSinceMs: undefined, state: 'protected' } as const;
  expect(render(protectionText(protectionJson(catalog), catalog, options), Infinity)).toContain(
    'protected since 2026-11-22T10:00:00.000Z: 2 backups, 0 incomplete, 0 suspect, 1 imported',
  );
});

test("a drill on etcd's disk is suggested only while nothing is wrong", async () => {
  const store = memoryStore('local');
  seedBackup([store]);
  const catalog = await readCatalog([store], 'prod', { signal: new AbortController().signal });
  const options = { nowMs: 0, findings: [], isVerbose: false, firstSinceMs: undefined, state: 'protected' } as const;
  const textOf = (hasFaults: boolean): string =>
    render(protectionText(protectionJson(catalog), catalog, { ...options, drillObstacle: 'shared-disk', hasFaults }), Infinity);
  expect(textOf(false)).toContain('--drill-shared-disk');
  expect(textOf(true)).toContain('none; run one after the repair');
});
