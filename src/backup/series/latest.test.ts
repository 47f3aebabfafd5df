import { afterEach, expect, test, vi } from 'vitest';
import { seedBackup } from '../../../test/support/backups/backups.ts';
import type { ManifestFields } from '../../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { readCatalog } from '../../catalog/load.ts';
import type { Trust } from '../../catalog/types.ts';
import { loadConfig } from '../../config/load/load.ts';
import type { Store } from '../../store/types.ts';
import { type ChosenData, dataOfBackup, OtherNames } from './latest.ts';
import { SEARCH_TIMEOUT_MS } from './search.ts';

const { signal } = new AbortController();
const { config } = loadConfig({ flags: { from: ['/backups'], noConfig: true, stateDir: '/nonexistent' }, env: {}, uses: ['stores'] });
const NEWER = { cluster: 'default', time: '2026-11-22T11:00:00.000Z', revision: '60' };

afterEach(() => void vi.useRealTimers());

function seeded(...others: ManifestFields[]): MemoryStore {
  const store = memoryStore('local');
  seedBackup([store]);
  for (const fields of others) seedBackup([store], fields);
  return store;
}

async function openGuard(store: Store, trust?: Trust) {
  const catalog = await readCatalog([store], 'prod', { signal });
  const guard = new OtherNames([store], { ...catalog, trust }, { config, signal }).guard((...source) => source.join(' '));
  return (chosen: Partial<ChosenData> = {}) => guard({ ...dataOfBackup(catalog.backups[0]!), ...chosen });
}

test.each(['default', 'renamed'])('a newer backup under the name %s is refused with both commands', async (cluster) => {
  const guard = await openGuard(seeded({ ...NEWER, cluster }));
  await expect(guard({ revision: 45n })).rejects.toMatchObject({
    code: 'refused',
    hint: expect.stringMatching(
      `\`20261122T11\\S+ --cluster ${cluster} --from /backups\`.*\`20261122T10\\S+ --revision 45 --cluster prod\``,
    ),
  });
});

test('a later backup of another etcd under the same name hides nothing', async () => {
  const stranger = { ...NEWER, time: '2026-11-22T12:00:00.000Z', clusterId: 'ee', clusterIdAtEnd: 'ee', lineage: 'zyxwvtsrqpnmkjhg' };
  const guard = await openGuard(seeded(NEWER, { ...stranger, member: undefined }));
  await expect(guard()).rejects.toThrow('20261122T11');
});

test('a change log or a raft log that reaches beyond the other backup is not refused', async () => {
  const guard = await openGuard(seeded({ ...NEWER, history: { relation: 'first', raftIndex: '70', records: [] } }));
  expect(await guard({ revision: 60n })).toEqual([]);
  expect(await guard({ id: undefined, raftIndex: '70' })).toEqual([]);
  await expect(guard({ id: undefined, raftIndex: '69' })).rejects.toThrow("the member's data");
});

test('a backup that is suspect, or lacks a required signature, is not refused for', async () => {
  expect(await (await openGuard(seeded({ ...NEWER, suspect: 'an alarm' })))()).toEqual([]);
  expect(await (await openGuard(seeded(NEWER), { keys: new Set(['a key']), except: [] }))()).toEqual([]);
});

function hangingAt(store: Store, hungPrefix: string): Store {
  async function* hang() {
    yield await new Promise<never>(() => {});
  }
  return { ...store, list: (prefix, options) => (prefix === hungPrefix ? hang() : store.list(prefix, options)) };
}

async function guardAfterTimeout(store: Store): Promise<unknown> {
  const guard = await openGuard(store);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const outcome = guard().catch((error: unknown) => error);
  // The other name is read from memory, but its cache needs the event loop.
  for (let turn = 0; turn < 200; turn += 1) await new Promise(setImmediate);
  await vi.advanceTimersByTimeAsync(SEARCH_TIMEOUT_MS);
  return outcome;
}

test('a name that cannot be read in time causes only a note', async () => {
  expect(await guardAfterTimeout(hangingAt(seeded(NEWER), 'default/'))).toEqual([expect.stringContaining('within 10s')]);
});

test('default is found although the top level of the store hangs', async () => {
  expect(await guardAfterTimeout(hangingAt(seeded(NEWER), ''))).toMatchObject({ code: 'refused' });
});
