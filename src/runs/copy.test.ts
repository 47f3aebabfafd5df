import { expect, test } from 'vitest';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { copyRecord } from './copy.ts';
import { batchKey, bundleKey, encodeBatch, encodeBundle } from './format.ts';
import { readRecord } from './read-record.ts';

const { signal } = new AbortController();
const nameAt = (hour: number, suffix: string): string => `20261122T${hour}0000000Z-${suffix}`;

/** Each store has a batch with a name of its own for the same run. */
function batchAt(hour: number, suffix = 'aaaaaa') {
  const run = { kind: 'stop', id: nameAt(hour, 'rrrrrr'), time: `2026-11-22T${hour}:00:00.000Z`, host: 'h1' } as const;
  return { name: nameAt(hour, suffix), text: encodeBatch('prod', [run], undefined).toString() };
}

function storeWith(name: string, batches: ReturnType<typeof batchAt>[], bundled: typeof batches = []): MemoryStore {
  const store = memoryStore(name);
  const put = (key: string, body: Buffer) => store.objects.set(key, { body, modified: new Date() });
  for (const batch of batches) put(batchKey('prod', batch.name), Buffer.from(batch.text));
  if (bundled.length > 0) put(bundleKey('prod', bundled.at(-1)!.name, 'bbbbbb'), encodeBundle('prod', bundled, undefined));
  return store;
}

const readRuns = async (store: MemoryStore) =>
  (await readRecord([store], 'prod', { sinceMs: 0, untilMs: Date.now(), trust: undefined, signal })).runs;

test('a new store gets every object as it is, and a second copy finds nothing', async () => {
  const [from, to] = [storeWith('old', [batchAt(12)], [batchAt(10), batchAt(11)]), memoryStore('new')];
  expect(await copyRecord('prod', from, to, signal)).toMatchObject({ objects: 2 });
  for (const [key, { body }] of from.objects) expect(to.objects.get(key)?.body).toEqual(body);
  expect(await copyRecord('prod', from, to, signal)).toEqual({ objects: 0, bytes: 0 });
});

test('a store gets no run twice, although its objects have other names', async () => {
  const from = storeWith('old', [batchAt(12)], [batchAt(10), batchAt(11)]);
  const to = storeWith('new', [batchAt(11, 'cccccc'), batchAt(12, 'cccccc')]);
  expect(await copyRecord('prod', from, to, signal)).toMatchObject({ objects: 1 });
  expect(to.objects.has(batchKey('prod', batchAt(10).name))).toBe(true);
  expect(await readRuns(to)).toEqual(await readRuns(from));
  expect(await copyRecord('prod', from, to, signal)).toMatchObject({ objects: 0 });
});

test('an archive gets the bundle of the batches that it has, so that later copies read nothing of that day', async () => {
  const [from, to] = [storeWith('old', [], [batchAt(10), batchAt(11)]), storeWith('archive', [batchAt(10)])];
  await copyRecord('prod', from, to, signal);
  from.calls.length = 0;
  await copyRecord('prod', from, to, signal);
  expect(from.calls.filter((call) => !call.startsWith('list'))).toEqual([]);
  expect(await readRuns(to)).toHaveLength(2);
});
