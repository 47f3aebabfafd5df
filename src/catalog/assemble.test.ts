import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readStoredManifest } from '../backup/transfer/copy.ts';
import { readCatalog } from './load.ts';

const STORE = join(import.meta.dirname, '../../test/fixtures/before-0.1.0/store');
const { signal } = new AbortController();

async function readSaved(cluster: string) {
  const store = memoryStore('local');
  for (const key of globSync(`${cluster}/*.*`, { cwd: STORE })) await store.put(key, readFileSync(join(STORE, key)), { signal });
  const { backups, anomalies } = await readCatalog([store], cluster, { signal });
  expect(anomalies).toEqual([]);
  return { store, backups };
}

test("a backup that was stored as suspect is good if it has the majority's data, and has the host of its files", async () => {
  const { backups } = await readSaved('main');
  expect(backups).toMatchObject([
    { suspect: undefined, difference: { wrong: [{ name: 'm3' }] }, host: 'db1', copies: [{ verified: true }] },
  ]);
});

test('imports that were stored with the time of their files get the time in their names, or none', async () => {
  const { backups } = await readSaved('imported');
  const times = backups.map(({ manifest, undated, timeMs }) => [
    manifest.imported?.name,
    undated ? 'unknown' : new Date(timeMs).toISOString(),
  ]);
  expect(Object.fromEntries(times)).toEqual({
    'snapshot_2026-11-02_020000Z.db': '2026-11-02T02:00:00.000Z',
    'a.db': 'unknown',
    'b.db': 'unknown',
  });
});

test.each(['main', 'imported'])('the manifests of %s stay as they were stored, also in a copy', async (cluster) => {
  const { store, backups } = await readSaved(cluster);
  for (const { id, manifest } of backups) {
    const stored = readFileSync(globSync(join(STORE, cluster, `${id}.*.json`))[0]!);
    expect(manifest).toEqual(JSON.parse(stored.toString()));
    expect(await readStoredManifest(manifest, store, signal)).toEqual(stored);
  }
});
