import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { dataKey, manifestKey } from '../format/object-keys.ts';
import type { ObjectVersion, Versions } from '../store/types.ts';
import { orAbort } from '../util/waiting.ts';
import { searchHiddenDuring } from './hidden-backups.ts';
import type { Catalog } from './types.ts';

const ID = '20261122T120000000Z-725hyn';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => void vi.useRealTimers());

const sleep = (ms: number) => new Promise((resolve) => void setTimeout(resolve, ms));

function versionsOf(id: string, state: ObjectVersion['state']): ObjectVersion[] {
  const keys = [dataKey('prod', id, 'none'), manifestKey('prod', id, '1')];
  return keys.map((key) => ({ key, size: 1, modified: new Date(0), version: '1', state, digest: undefined }));
}

async function findIds(reading: Promise<Pick<Catalog, 'unreachable'>>, versions: Versions): Promise<string[]> {
  const result = searchHiddenDuring(reading, [{ ...memoryStore('far'), versions }], 'prod', new AbortController().signal);
  await vi.runAllTimersAsync();
  return (await result).hidden.flatMap(({ ids }) => ids);
}

async function search(catalogMs: number, versionsMs: number, unreachable: Catalog['unreachable'] = []) {
  const events: string[] = [];
  const versions: Versions = {
    isLocked: async () => false,
    async *list(_prefix, { signal }) {
      events.push('start');
      await orAbort(sleep(versionsMs), signal);
      events.push('end');
      yield* versionsOf(ID, 'old');
    },
  };
  const reading = sleep(catalogMs).then(() => {
    events.push('catalog');
    return { unreachable };
  });
  return { events, ids: await findIds(reading, versions) };
}

test.each([
  { what: 'runs beside the catalog', catalogMs: 20_000, versionsMs: 1_000, events: ['start', 'end', 'catalog'] },
  { what: 'continues after a quick catalog', catalogMs: 1_000, versionsMs: 9_000, events: ['start', 'catalog', 'end'] },
  { what: 'is repeated afterwards on a thin link', catalogMs: 20_000, versionsMs: 9_000, events: ['start', 'catalog', 'start', 'end'] },
])('the search $what, and finds a deleted backup', async ({ catalogMs, versionsMs, events }) => {
  expect(await search(catalogMs, versionsMs)).toEqual({ events, ids: [ID] });
});

test('nothing waits for a store that the catalog could not list', async () => {
  expect(await search(1_000, 9_000, [{ store: 'far', error: new Error('down') }])).toEqual({ events: ['start', 'catalog'], ids: [] });
});

test('a search that is stopped while it reads the locks is repeated, and misses no locked backup', async () => {
  const [visible, locked] = ['20261121T120000000Z-725hyn', '20261120T120000000Z-725hyn'];
  const versions: Versions = {
    isLocked: (_version, { signal }) => orAbort(sleep(9_000), signal).then(() => true),
    async *list() {
      yield* [...versionsOf(locked, 'old'), ...versionsOf(visible, 'current'), ...versionsOf(ID, 'old')];
    },
  };
  const reading = sleep(20_000).then(() => ({ unreachable: [] }));
  expect(await findIds(reading, versions)).toEqual([ID, locked]);
});
