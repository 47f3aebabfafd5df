import { expect, test } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import { memoryStore } from '../../../test/support/stores/memory-store.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { readCatalog } from '../load.ts';
import type { Backup } from '../types.ts';

/** Simulates imports by an earlier release, which trusted the modification time of the file. */
async function imported(...files: readonly (readonly [name: string, modified: string, time?: string])[]): Promise<readonly Backup[]> {
  const store = memoryStore('local');
  for (const [index, [name, modified, time = modified]] of files.entries()) {
    const origin = { name, sha256: 'e'.repeat(64), modified, members: 1 };
    seedBackup([store], { time, lineage: IMPORTED_GENERATION, revision: String(10 + index), history: undefined, imported: origin });
  }
  return (await readCatalog([store], 'prod', { signal: new AbortController().signal })).backups;
}

test('imports by earlier releases get the timestamp in their names', async () => {
  const backups = await imported(
    ['snapshot_2026-11-03_020000Z.db', '2026-11-22T10:00:00.000Z'],
    ['snapshot_2026-11-02_020000Z.db', '2026-11-22T10:00:00.001Z'],
  );
  expect(backups.map(({ timeMs, asOfMs }) => [new Date(timeMs).toISOString(), asOfMs === timeMs])).toEqual([
    ['2026-11-02T02:00:00.000Z', true],
    ['2026-11-03T02:00:00.000Z', true],
  ]);
});

test('imports with the same modification time and no timestamp in their names are undated and sorted by revision', async () => {
  const backups = await imported(
    ['b.db', '2026-11-22T10:00:09.000Z'],
    ['a.db', '2026-11-22T10:00:00.000Z'],
    ['c.db', '2026-11-20T10:00:00.000Z'],
  );
  expect(backups.map(({ manifest, undated }) => [manifest.imported!.name, undated])).toEqual([
    ['b.db', true],
    ['a.db', true],
    ['c.db', undefined],
  ]);
});

test('a time that the user specified is kept', async () => {
  const [backup] = await imported(['snapshot_2026-11-03.db', '2026-11-22T10:00:00.000Z', '2026-11-01T10:00:00.000Z']);
  expect(new Date(backup!.timeMs).toISOString()).toBe('2026-11-01T10:00:00.000Z');
});
